/**
 * Holds requests for a bucket whose replication has no logs yet. The first request starts the logs (`cluster/logs.ts`), and all
 * requests wait for them.
 *
 * Invariant: held requests are sent in the order of their arrival, and before any later one.
 */
import { asError, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { BucketChanges } from '../../cluster/map.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';
import type { Request, Route } from '../../replication/request.js';

export interface LogsWaitParts {
  readonly conditions: Pick<ConditionWaiter, 'until'>;
  readonly topology: { readonly buckets: { update(name: string, changes: BucketChanges): Promise<unknown> } };
}

interface RouteSource {
  getRoutes(bucket: BucketDescription): ReadonlyMap<number, Route>;
}

interface HeldRequest {
  readonly request: Request;
  readonly proceed: () => void;
}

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
      await this.#beginLogs(bucket);
    } catch (error) {
      this.#held.delete(bucket.replication);
      for (const { request } of held) request.completion.complete(ErrorReply.from(error));
      return;
    }
    this.#held.delete(bucket.replication);
    for (const { proceed } of held) proceed();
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
