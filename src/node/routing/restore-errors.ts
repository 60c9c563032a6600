/**
 * Below level 6, answers RESTORING to a request that has met the fence of a restore. The log then only says that some condition has
 * failed, so the fence is read afterwards. A request that succeeds costs no read.
 */
import { describeFencedWorker, describeRestoring, RESTORE_RUNS_LEVEL } from '../../base/restore-mark.js';
import { FENCE_KEY, isWorkerCommand } from '../../commands/internal/restore/checks.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { quoinExecRo } from '../../commands/internal/scripts/quoin-exec-ro.js';
import { exists } from '../../commands/keys/exists.js';
import { ErrorReply, NullArray, type Reply } from '../../keyspace/reply.js';
import type { ReadPosition } from '../../replication/read-position.js';
import type { Completion, ReadConsistency, Request, Route } from '../../replication/request.js';

/** The fence is the first condition of an encoded commit. Only a format byte and four numbers precede its key. */
const FIRST_CONDITION_BYTES = 24 + FENCE_KEY.length;

function isCommit({ definition }: Request): boolean {
  return definition === quoinExec || definition === quoinExecRo;
}

function mayMeetFence(request: Request): boolean {
  const { definition, args } = request;
  if (isCommit(request)) return args.at(-1)?.subarray(0, FIRST_CONDITION_BYTES).includes(FENCE_KEY) === true;
  return isWorkerCommand(definition, args);
}

class RestoreCompletion implements Completion {
  readonly #request: Request;
  readonly #route: Route;

  constructor(request: Request, route: Route) {
    this.#request = request;
    this.#route = route;
  }

  complete(reply: Reply, position?: ReadPosition): void {
    const request = this.#request;
    if (reply instanceof NullArray && isCommit(request)) {
      const reportConflict = (): void => request.completion.complete(reply, position);
      // An ordinary conflict costs only the local read. If that misses the fence, the client's next run meets it again.
      const confirm = (): void => this.#readFence('linearizable', () => this.#reject(), reportConflict);
      this.#readFence('stale', confirm, reportConflict);
    } else if (reply instanceof ErrorReply && reply.text.endsWith(describeFencedWorker(request.bucket.name)))
      this.#reject();
    else request.completion.complete(reply, position);
  }

  #reject(): void {
    const { bucket, completion } = this.#request;
    completion.complete(ErrorReply.of('RESTORING', describeRestoring(bucket.name, false)));
  }

  #readFence(consistency: ReadConsistency, onFound: () => void, onMissing: () => void): void {
    this.#route.submit({
      definition: exists,
      bucket: this.#request.bucket,
      args: [FENCE_KEY],
      completion: { complete: (count) => (count === 1 ? onFound() : onMissing()) },
      consistency,
      ordered: false,
      session: undefined,
    });
  }
}

/** Returns the request to route in place of this one. */
export function explainRestores(request: Request, route: Route, level: number): Request {
  if (level >= RESTORE_RUNS_LEVEL || !mayMeetFence(request)) return request;
  return { ...request, completion: new RestoreCompletion(request, route) };
}
