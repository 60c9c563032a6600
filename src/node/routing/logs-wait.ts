/**
 * Holds requests for a bucket whose replication has no logs yet. The first request starts the logs (`cluster/logs.ts`), and all
 * requests wait for them. Only DBSIZE starts none, since tools count every bucket: it is 0 once group 0 confirms that there are no logs.
 *
 * Invariant: held requests are sent in the order of their arrival, and before any later one.
 */
import { asError, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { keepsLogsFor } from '../../cluster/logs.js';
import type { BucketChanges, ClusterMap } from '../../cluster/map.js';
import { dbsize } from '../../commands/keys/dbsize.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';
import type { Request, Route } from '../../replication/request.js';

export interface LogsWaitParts {
  readonly conditions: Pick<ConditionWaiter, 'until'>;
  readonly known: { readonly current: Pick<ClusterMap, 'epoch' | 'logs' | 'withoutRaft'> | undefined };
  readonly topology: {
    readonly buckets: { update(name: string, changes: BucketChanges): Promise<unknown> };
    readonly slots: { plan(owners: readonly [], epoch: number): Promise<unknown> };
  };
}

interface RouteSource {
  getRoutes(bucket: BucketDescription): ReadonlyMap<number, Route>;
}

interface HeldRequest {
  readonly request: Request;
  readonly proceed: () => void;
}

const isCount = ({ request }: HeldRequest): boolean => request.definition === dbsize;

export class LogsWait {
  readonly #parts: LogsWaitParts;
  readonly #router: RouteSource;
  /** Held requests by replication. */
  readonly #held = new Map<string, HeldRequest[]>();

  constructor(parts: LogsWaitParts, router: RouteSource) {
    this.#parts = parts;
    this.#router = router;
  }

  /** Returns whether requests for this bucket must wait. `routes` are the bucket's routes to the groups. */
  isWaitingFor({ replication }: BucketDescription, routes: ReadonlyMap<number, Route>): boolean {
    return routes.size === 0 || (this.#held.size > 0 && this.#held.has(replication));
  }

  /** `proceed` is called once the logs have started. If they cannot start, the request is rejected. */
  hold(request: Request, proceed: () => void): void {
    const { bucket } = request;
    const held = this.#held.get(bucket.replication);
    if (held === undefined) void this.#begin(bucket, [{ request, proceed }]);
    else held.push({ request, proceed });
  }

  async #begin(bucket: BucketDescription, held: HeldRequest[]): Promise<void> {
    this.#held.set(bucket.replication, held);
    try {
      if (held.every(isCount)) await this.#answerCounts(bucket, held);
      if (held.length > 0) await this.#beginLogs(bucket);
    } catch (error) {
      this.#held.delete(bucket.replication);
      for (const { request } of held) request.completion.complete(ErrorReply.from(error));
      return;
    }
    this.#held.delete(bucket.replication);
    for (const { proceed } of held) proceed();
  }

  /** Replies to the held requests for as long as they are all counts, and this node's map without the logs is the newest. */
  async #answerCounts(bucket: BucketDescription, held: HeldRequest[]): Promise<void> {
    while (held.length > 0 && held.every(isCount)) {
      // A confirmation says nothing about writes that precede a later request.
      const { length } = held;
      if (!(await this.#confirmsNoLogs(bucket))) return;
      for (const { request } of held.splice(0, length)) request.completion.complete(0);
    }
  }

  /** Group 0 accepts a plan only at the epoch that it was made for, and an empty plan changes nothing. */
  async #confirmsNoLogs({ replication }: BucketDescription): Promise<boolean> {
    const map = this.#parts.known.current;
    if (map === undefined || keepsLogsFor(map, replication)) return false;
    return this.#parts.topology.slots.plan([], map.epoch).then(
      () => true,
      () => false,
    );
  }

  /** Any change of a bucket starts the missing logs of its replication. */
  async #beginLogs(bucket: BucketDescription): Promise<void> {
    const { name } = bucket;
    if (getReplication(bucket).mergesRecords)
      throw new QuoinError('STARTING', 'the node does not know its cluster yet');
    try {
      await this.#parts.topology.buckets.update(name, {});
    } catch (error) {
      throw new QuoinError('NO_LEADER', `bucket '${name}' cannot be used yet: ${asError(error).message}`);
    }
    const routes = this.#router.getRoutes(bucket);
    if (await this.#parts.conditions.until(() => routes.size > 0, LIMITS.requestTimeoutMs)) return;
    throw new QuoinError('NO_LEADER', `this node does not know yet who keeps bucket '${name}'`);
  }
}
