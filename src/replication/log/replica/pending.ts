/**
 * A request that a replica holds until its reply is known. Each operation needs one plain object, whether it comes from this
 * node or from a peer.
 */

import type { CommandDefinition, TranslatedCommand } from '../../../commands/definition.js';
import type { ErrorReply, Reply } from '../../../keyspace/reply.js';
import type { RequestId } from '../../../keyspace/types.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { ReadPosition } from '../../read-position.js';

/**
 * Why a replica rejects a request. None of these is itself a reply to the client. The route turns `overloaded`, `no-room` and
 * `no-replicas` into errors. Otherwise it retries with the same session and sequence number, so that the request takes effect
 * once. `not-leader`: this replica does not lead, and nothing was done. `leadership-lost`: the request was proposed, and may
 * still happen. `behind`: this replica does not know the bucket yet. `overloaded`: its queues are full. `moved`: the slot belongs
 * to another group, is moving there, or is temporarily missing here, and nothing was done. `missing`: the slot is missing here,
 * and the write is in the log. `no-room`: too many disks are full. `no-replicas`: fewer replicas can be reached than the bucket
 * demands, and nothing was done.
 */
export type Rejection =
  | 'not-leader'
  | 'leadership-lost'
  | 'behind'
  | 'overloaded'
  | 'moved'
  | 'missing'
  | 'no-room'
  | 'no-replicas';

export interface PendingRequest {
  readonly definition: CommandDefinition;
  readonly bucketId: number;
  readonly args: readonly Buffer[];
  readonly requestId: RequestId;
  /**
   * How far cluster time is ahead of the clock with which the client specifies absolute times; 0 if they agree, or if the request
   * contains none.
   */
  readonly clientBehindMs?: number;
  /** Whether the request goes through the log: a write, or a read that must follow its client's earlier writes. */
  readonly throughLog: boolean;
  /** For a command on all groups, the slots that the group must own (`tagOfSlots`), so that all groups together see each key once. */
  readonly slotsTag?: number | undefined;
  /** The node that has forwarded the request. */
  readonly sender?: NodeId | undefined;
  /** For a read, the term in which the sender's replica followed this one after the read began (`PairReads`). */
  readonly followedTerm?: number | undefined;
  /** True once no client waits for the outcome, as far as this node knows. */
  readonly done?: boolean;
  /** Whether an earlier command of its pipeline was rejected while both waited here, and may come again (`predecessors.ts`). */
  readonly isOvertaking?: boolean;
  /** Called before `respond` with an error that is not in the log, so that a retry could succeed. */
  noteNotLogged?(): void;
  /** Exactly one of `respond` and `refuse` is called, once. */
  respond(reply: Reply, position?: ReadPosition): void;
  refuse(rejection: Rejection): void;
}

/** Answers a request with an error, without an entry in the log. */
export function rejectUnlogged(request: PendingRequest, error: ErrorReply): void {
  request.noteNotLogged?.();
  request.respond(error);
}

/**
 * A request in another form, for example with absolute times converted to another clock (`store/expiry/times-of-day.ts`), whose reply is
 * converted back.
 */
export class TranslatedRequest implements PendingRequest {
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
  readonly bucketId: number;
  readonly requestId: RequestId;
  readonly throughLog: boolean;
  readonly slotsTag: number | undefined;
  readonly sender: NodeId | undefined;
  readonly followedTerm: number | undefined;
  readonly #request: PendingRequest;
  readonly #restore: TranslatedCommand['restore'];

  constructor(request: PendingRequest, { definition, args, restore }: TranslatedCommand) {
    this.definition = definition;
    this.args = args;
    this.bucketId = request.bucketId;
    this.requestId = request.requestId;
    this.throughLog = request.throughLog;
    this.slotsTag = request.slotsTag;
    this.sender = request.sender;
    this.followedTerm = request.followedTerm;
    this.#request = request;
    this.#restore = restore;
  }

  get done(): boolean {
    return this.#request.done === true;
  }

  get isOvertaking(): boolean {
    return this.#request.isOvertaking === true;
  }

  noteNotLogged(): void {
    this.#request.noteNotLogged?.();
  }

  respond(reply: Reply, position?: ReadPosition): void {
    this.#request.respond(this.#restore === undefined ? reply : this.#restore(reply), position);
  }

  refuse(rejection: Rejection): void {
    this.#request.refuse(rejection);
  }
}
