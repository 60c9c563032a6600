/** What the replies of each kind of bucket must agree with, given when each operation was called and when it returned. */
import { checkHistory } from '../../../sim/checkers/linearizability.js';
import type { Operation } from '../../../sim/history.js';

/**
 * `regular` is Lamport's regular register, which quorums with r + w > n give: a read returns no value that was overwritten before
 * the read began. With `eventual` it may, but the value must have been written.
 */
type Model = 'linearizable' | 'regular' | 'eventual';

export interface ModelledBucket {
  readonly name: string;
  readonly model: Model;
}

/** Returns the model for a bucket of `GET /v1/buckets`. */
export function chooseModel({
  replication,
  n = 0,
  r = 0,
  w = 0,
}: {
  replication: string;
  n?: number;
  r?: number;
  w?: number;
}): Model {
  if (replication !== 'quorum') return 'linearizable';
  return r + w > n ? 'regular' : 'eventual';
}

function isExplained(read: Operation, history: readonly Operation[], model: Model): boolean {
  const writes = history.filter(
    ({ key, kind, outcome }) => key === read.key && kind !== 'get' && outcome !== 'failed',
  );
  // A write with an unknown outcome never returns, so it neither overwrites for certain nor is overwritten.
  const isOverwritten = (sinceAt: number): boolean =>
    model === 'regular' &&
    writes.some(({ calledAt, returnedAt }) => sinceAt < calledAt && returnedAt < read.calledAt);
  if (read.result === null && !isOverwritten(-1)) return true;
  return writes.some(
    ({ kind, argument, calledAt, returnedAt }) =>
      (kind === 'delete' ? null : argument) === read.result &&
      calledAt < read.returnedAt &&
      !isOverwritten(returnedAt),
  );
}

/** Returns a description of the first reply that the model cannot explain. */
export function findViolation(history: readonly Operation[], model: Model): string | undefined {
  if (model === 'linearizable') {
    const verdict = checkHistory(history);
    return verdict.ok ? undefined : `${verdict.kind}: ${verdict.explanation}`;
  }
  const read = history.find(
    (one) => one.kind === 'get' && one.outcome === 'ok' && !isExplained(one, history, model),
  );
  if (read === undefined) return undefined;
  const related = history.filter(({ key }) => key === read.key).map((one) => JSON.stringify(one));
  return [`no write explains ${JSON.stringify(read)}:`, ...related].join('\n');
}
