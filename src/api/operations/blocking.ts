/**
 * Blocking operations for typed handles. The handle joins the wait queue as the blocking command would (`services/blocking`), but a
 * wake-up only notifies it: the handle then takes the element with a separate command. So a wait can be abandoned or retried at
 * any time without losing an element, and the command that takes it carries an idempotency key and a fencing token like any other
 * write.
 *
 * The cost is that until that command has run, the next waiters are woken for the same element, find nothing, and wait again.
 */
import { QuoinError } from '../../base/errors.js';
import type { Waiting } from '../../commands/definition.js';
import { ErrorReply, NULL_ARRAY, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { NodeServer } from '../../node/types.js';
import type { Request, Route } from '../../replication/request.js';
import type { RightsGuard } from '../auth/rights-guard.js';
import type { CollectionCall } from './collection-call.js';
import { toQuoinError } from './gateway.js';
import { REAL_WAIT_CLOCK } from './wait-clock.js';

const READY = 1;

/** A route that completes a waiter's attempts with `READY` instead of running the command. */
class DryRoute implements Route {
  readonly #node: NodeServer;
  readonly #waiting: Waiting;

  constructor(node: NodeServer, waiting: Waiting) {
    this.#node = node;
    this.#waiting = waiting;
  }

  submit(request: Request): void {
    if (request.definition === this.#waiting.preparation) this.#node.data.submit(request);
    else request.completion.complete(READY);
  }
}

export interface ReadinessWait {
  readonly bucket: BucketDescription;
  readonly call: CollectionCall;
  readonly waitMs: number;
  /** Ends the wait early. */
  readonly signal?: AbortSignal;
  /** Fails the wait when its caller loses the right to the command. */
  readonly guard?: RightsGuard;
}

/** Resolves to true when the command would return an element or fail, and to false on timeout. Rejects with `QuoinError`. */
export async function waitUntilReady(
  node: NodeServer,
  { bucket, call, waitMs, signal, guard }: ReadinessWait,
  clock = REAL_WAIT_CLOCK,
): Promise<boolean> {
  const { definition, args } = call;
  const waiting = definition.getBlockingRequest?.(args);
  if (waiting === undefined)
    throw new QuoinError('WRONG_ARGUMENTS', `'${definition.name}' does not wait with these arguments`);
  let complete: (reply: Reply) => void = () => undefined;
  const replied = new Promise<Reply>((resolve) => {
    complete = resolve;
  });
  const request = { definition, bucket, args, completion: { complete }, ordered: false, session: undefined };
  const running = node.data.wait({ ...request, consistency: 'linearizable' }, new DryRoute(node, waiting));
  const end = (): void => running?.end(NULL_ARRAY);
  const timer = clock.setTimer(waitMs, end);
  signal?.addEventListener('abort', end);
  const stopGuarding = guard?.onRevoked(end);
  const reply = await replied;
  stopGuarding?.();
  timer.cancel();
  signal?.removeEventListener('abort', end);
  if (guard !== undefined) await node.data.channels.mapBarrier.wait();
  guard?.check();
  if (reply instanceof ErrorReply) throw toQuoinError(reply);
  return reply === READY;
}
