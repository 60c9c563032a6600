/**
 * Checks that transactions are strictly serializable. Each one that writes appends its id to a list in the same commit, so that list
 * is the serial order. A replay in this order must give every transaction the reads that it has had.
 */
import type { ApplicationInstance } from './instance.js';

/** A read is a key, the prefix of a range, which ends with a colon, or `MEMBERS`. */
export type ObservedReads = ReadonlyMap<string, string>;
/** The name of the set. The model has each of its members as a key with this prefix. */
export const MEMBERS = 'app:members:';

export interface RecordedRun {
  readonly reads: ObservedReads;
  /** The key is deleted if this is undefined. */
  readonly writes: ReadonlyMap<string, string | undefined>;
}

interface UncommittedRun {
  readonly reads: ObservedReads;
  /** The number of commits that were acknowledged before its transaction began. */
  readonly after: number;
}

function readModel(state: ReadonlyMap<string, string>, name: string): string {
  if (!name.endsWith(':')) return state.get(name) ?? '';
  const entries = [...state].filter(([key]) => key.startsWith(name));
  return entries
    .map(([key, value]) => (name === MEMBERS ? key : `${key}=${value}`))
    .sort()
    .join();
}

const fits = (state: ReadonlyMap<string, string>, reads: ObservedReads): boolean =>
  [...reads].every(([name, seen]) => readModel(state, name) === seen);

export class TransactionHistory {
  /** The latest run of each transaction, which alone can have committed. */
  readonly runs = new Map<string, RecordedRun>();
  readonly acknowledged: string[] = [];
  /** The runs whose result or error has reached the caller without a write. */
  readonly uncommitted: UncommittedRun[] = [];

  verify(instance: ApplicationInstance, order: readonly string[], final: ObservedReads): void {
    const describe = (reads: ObservedReads): string => JSON.stringify([...reads]);
    const states = [new Map<string, string>()];
    for (const id of order) {
      const { reads, writes } = this.runs.get(id)!;
      const state = new Map(states.at(-1));
      if (!fits(state, reads))
        instance.require(false, 'serializability', `${id} has read ${describe(reads)} of ${describe(state)}`);
      for (const [key, value] of writes) {
        if (value === undefined) state.delete(key);
        else state.set(key, value);
      }
      states.push(state);
    }
    const last = states.at(-1)!;
    instance.require(
      fits(last, final),
      'atomic commits',
      `the commits give ${describe(last)}, not ${describe(final)}`,
    );
    const earliest = [0];
    for (const id of this.acknowledged) earliest.push(Math.max(earliest.at(-1)!, order.indexOf(id) + 1));
    for (const { reads, after } of this.uncommitted)
      if (!states.slice(earliest[after]).some((state) => fits(state, reads)))
        instance.require(false, 'consistent reads', `no moment of its transaction had ${describe(reads)}`);
  }
}
