/** Decides when a replica may send a reply that it has computed. A `RevocableLog` has its own rule, and other logs use `DirectReplies`. */

import type { Reply } from '../../../keyspace/reply.js';
import type { LogStatus } from '../../../protocol/log-core.js';
import type { ReadPosition } from '../../read-position.js';
import type { OpenCuts } from './open-cuts.js';
import type { PendingRequest } from './pending.js';

export interface Replies {
  /** Called when this node starts to lead, with a log that ends at this index. */
  begin(lastIndex: number): void;
  /** Called after a stall that took long enough for an election, with the end of the log at that time. */
  noteStall(lastIndex: number): void;
  updateReachability(status: LogStatus, nowMs: number): void;
  /** Returns whether a write to this bucket would wait for unreachable replicas. */
  lacksReplicas(bucketId: number): boolean;
  /** Records that an entry has changed these buckets. */
  applied(index: number, bucketIds: Iterable<number>): void;
  /** Answers a request that was in the entry at this index. */
  respond(request: PendingRequest, reply: Reply, index: number, position?: ReadPosition): void;
  /** Answers a read of the leader's state. */
  respondToRead(request: PendingRequest, reply: Reply, position?: ReadPosition): void;
  respondAsFollower(
    request: PendingRequest,
    reply: Reply,
    appliedIndex: number,
    position?: ReadPosition,
  ): void;
  /** Sends the replies that no longer wait for replicas. */
  release(): void;
  /** Rejects the requests whose replies wait for replicas. */
  rejectAll(): void;
}

/** Where every committed entry survives, replies wait for no replica. Only the cut of a backup delays them. */
export class DirectReplies implements Replies {
  readonly #openCuts: Pick<OpenCuts, 'respond'>;

  constructor(openCuts: Pick<OpenCuts, 'respond'>) {
    this.#openCuts = openCuts;
  }

  lacksReplicas(): boolean {
    return false;
  }

  respond(request: PendingRequest, reply: Reply, _index: number, position?: ReadPosition): void {
    this.#openCuts.respond(request, reply, position);
  }

  respondToRead(request: PendingRequest, reply: Reply, position?: ReadPosition): void {
    this.#openCuts.respond(request, reply, position);
  }

  respondAsFollower(request: PendingRequest, reply: Reply, _index: number, position?: ReadPosition): void {
    this.#openCuts.respond(request, reply, position);
  }

  begin(): void {}
  noteStall(): void {}
  updateReachability(): void {}
  applied(): void {}
  release(): void {}
  rejectAll(): void {}
}
