/** The errors with which a route ends a request. Each says whether the request may have happened. */
import { ErrorReply } from '../../../keyspace/reply.js';
import { MAP_NOT_STORED, UNANSWERED } from '../../request.js';
import type { Rejection } from '../replica/pending.js';
import type { RoutedRequest } from './routed-request.js';

export const SILENCED_LEADERS = ErrorReply.of(
  'OUTCOME_UNKNOWN',
  'two leaders fell silent while they had this script; it may have run',
);

/** The rejections after which a request is not sent again. */
const FINAL_REJECTIONS: Partial<Record<Rejection, { readonly error: ErrorReply; readonly cause: string }>> = {
  overloaded: {
    error: ErrorReply.of('OVERLOADED', 'the group has too many requests in progress'),
    cause: 'the group is overloaded',
  },
  'no-room': {
    error: ErrorReply.of('NO_DISK_SPACE', 'the disks of too many nodes are full'),
    cause: 'the disks are full',
  },
  'no-replicas': {
    error: ErrorReply.of('TOO_FEW_REPLICAS', 'Not enough good replicas to write.'),
    cause: 'too few replicas can be reached',
  },
};

/** Returns undefined if the request is sent again. */
export function toRejectionError(routed: RoutedRequest, rejection: Rejection): ErrorReply | undefined {
  const final = FINAL_REJECTIONS[rejection];
  if (final === undefined || !routed.mayHaveHappened) return final?.error;
  return ErrorReply.of('OUTCOME_UNKNOWN', `${final.cause}; an earlier attempt may have happened`);
}

export function toTimeoutError(routed: RoutedRequest, hasLeader: boolean): ErrorReply {
  if (routed.outcomeUnknown) return UNANSWERED;
  return hasLeader
    ? ErrorReply.of('TIMEOUT', 'no answer in time')
    : ErrorReply.of('NO_LEADER', 'no leader for the slot within the time-out');
}

export function toDroppedBucketError(routed: RoutedRequest): ErrorReply {
  const { name } = routed.request.bucket;
  return routed.mayHaveHappened
    ? ErrorReply.of('OUTCOME_UNKNOWN', `bucket '${name}' was dropped; the write may have happened before`)
    : ErrorReply.of('UNKNOWN_BUCKET', `bucket '${name}' was dropped`);
}

export function toUnroutableError(routed: RoutedRequest): ErrorReply {
  return routed.outcomeUnknown
    ? ErrorReply.of('OUTCOME_UNKNOWN', 'the disk of this node hangs; an earlier attempt may have happened')
    : MAP_NOT_STORED;
}

export function toStoppingError(routed: RoutedRequest): ErrorReply {
  return routed.outcomeUnknown
    ? ErrorReply.of('OUTCOME_UNKNOWN', 'the node is stopping; the write may have happened')
    : ErrorReply.of('SHUTTING_DOWN', 'the node is stopping');
}
