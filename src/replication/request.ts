/** A request to a bucket, as the servers for clients pass it to the group that answers it. */

import type { CommandDefinition } from '../commands/definition.js';
import { ErrorReply, type Reply } from '../keyspace/reply.js';
import { admitUnpacked } from '../keyspace/reply-admission.js';
import type { BucketDescription, RequestId } from '../keyspace/types.js';
import type { ReadPosition } from './read-position.js';

/** Receives the reply to a request. */
export interface Completion {
  /** Called exactly once, possibly during `submit`. Errors are `ErrorReply`. A read of a log's state has its position, if known. */
  complete(reply: Reply, position?: ReadPosition): void;
}

/** A read from the local replica, if that shows everything that was acknowledged `maxStalenessMs` ago. */
export interface BoundedStaleness {
  readonly maxStalenessMs: number;
}

/**
 * How recent the result of a read must be. `linearizable`: read at the leader. `follower`: also linearizable, but served by the
 * local replica after a read-index from the leader. `stale`: the current state of the local replica. `BoundedStaleness` is
 * between these.
 */
export type ReadConsistency = 'linearizable' | 'follower' | 'stale' | BoundedStaleness;

/** The quorums that a request or a connection demands in an eventual bucket. If absent, those of the bucket apply. */
export interface QuorumChoice {
  readonly r?: number | undefined;
  readonly w?: number | undefined;
}

/**
 * A request that is held waits in its route, with all later ones, until the next tick. A write that is cancelled gets its reply if
 * it has run, and otherwise `CANCELLED`. An error completes a request at once, so its outcome may stay unknown.
 */
export type SendVerdict = 'send' | 'hold' | 'cancel' | ErrorReply;

/** The reply to a write that has not run, and never will. */
export const CANCELLED = ErrorReply.of('TIMEOUT', 'the write was cancelled; nothing was written');
/** The reply to a write that the log has not answered. */
export const UNANSWERED = ErrorReply.of('OUTCOME_UNKNOWN', 'no answer in time; the write may have happened');

/** The reply to a request that needs a map which this node cannot store (`KnownMap.blocked`). */
export const MAP_NOT_STORED = ErrorReply.of(
  'STARTING',
  'the disk of this node hangs, so it cannot follow a change of the cluster; use another node',
);

/** Decides before each attempt whether a client's request may still go to a log. */
export interface SendGate {
  /** Whether the gate cancels every write that its client may have given up during a stall of this node. */
  readonly stopsLateWrites: boolean;
  check(request: Request, logNumber: number, submittedAtMs: number, nowMs: number): SendVerdict;
}

export interface RequestClient {
  readonly gate?: SendGate;
  /** Whether the client has closed its side of the connection. It may still read replies, as `nc` does. */
  readonly hasLeft?: boolean;
}

/** A connection with a command that has to wait before it is submitted. */
export interface PausedClient {
  unpause(): void;
}

/** One command in progress. It has plain fields and no closures, so that each operation needs only one object. */
export interface Request {
  readonly definition: CommandDefinition;
  readonly bucket: BucketDescription;
  /**
   * The arguments after the command name. The bytes must not change before the request is complete, because a retry sends them
   * again.
   */
  readonly args: readonly Buffer[];
  readonly completion: Completion;
  readonly consistency: ReadConsistency;
  /**
   * True when the same client still waits for an earlier write, after which this request must take effect (pipelining).
   * Otherwise, requests of one client to one group keep their order only among writes, and among reads of the same key.
   */
  readonly ordered: boolean;
  /**
   * Identifies the client, whose requests must not overtake its earlier large ones (`node/routing`). If absent, only
   * writes to the same key keep their order relative to large ones.
   */
  readonly client?: RequestClient | undefined;
  /** Tells whether the client has left, for a request without `client`. It has no effect on the order of requests. */
  readonly caller?: RequestClient | undefined;
  /** The client's own session. Without one, the node's session is used, which makes the node's own retries exactly-once. */
  readonly session: RequestId | undefined;
  /** Number of replicas that must answer or have the write, instead of the bucket's own. Only for buckets with quorum replication. */
  readonly quorum?: QuorumChoice | undefined;
  /** Whether the request only prepares a write. It fails if a stall outlasts its timeout, so that the write does not follow late. */
  readonly isPreparation?: boolean | undefined;
  /** Whether the completion understands `PackedReply`, at any depth. */
  readonly takesPackedReply?: boolean | undefined;
  /** For a part of a command on all groups, the slots that the group must own, as returned by `tagOfSlots`. */
  readonly slotsTag?: number | undefined;
  /** Restricts a command on many keys (scopes `cursor` and `all-groups`) to the keys of these groups. */
  readonly groups?: ReadonlySet<number> | undefined;
}

/** Completes a request with the reply of a state machine, in a form that it understands. */
export function completeRequest(
  { definition, completion, takesPackedReply }: Request,
  reply: Reply,
  position?: ReadPosition,
): void {
  // The router reads the replies that it merges.
  const staysPacked =
    takesPackedReply === true && definition.scope === 'keys' && definition.split === undefined;
  completion.complete(staysPacked ? reply : admitUnpacked(reply, definition.isWrite), position);
}

/** The overhead that is counted for each argument, so that a request with very many short ones counts as large. */
const LENGTH_BYTES = 4;

export function sizeOfArguments(args: readonly Buffer[]): number {
  let sizeBytes = 0;
  for (let i = 0; i < args.length; i++) sizeBytes += args[i]!.length + LENGTH_BYTES;
  return sizeBytes;
}

/** Sends requests to one group, for buckets with one kind of replication. */
export interface Route {
  submit(request: Request): void;
}
