/** Decides whether a crash explains what a key of an eventual bucket has lost. */
import { computeSlot } from '../../src/base/slots.js';
import { versionOrdinal } from '../../src/protocol/time/hybrid-clock.js';
import { type FaultLog, HALTS } from './fault-log.js';
import type { Placements } from './placements.js';

/** A record reaches the disk within about 100 ms. The rest is for the sync in progress and its own, on the slowest simulated disk. */
const DURABLE_WITHIN_MS = 500;

export interface CrashHistory {
  readonly faults: FaultLog;
  readonly placements: Pick<Placements, 'listHolders' | 'listNodesWithOrdinal'>;
  /** Machines that have lost power in runs that acknowledge writes before they are synced. */
  readonly lostPower: readonly { readonly node: string; readonly atMs: number }[];
  /** Returns whether a power failure of all replicas may have lost a write that was acknowledged at this time. */
  readonly mayHaveLost: (acknowledgedMs: number) => boolean;
}

/** Returns whether a replica of the key has lost its unsynced writes since then. */
export function hasHolderLostPower(
  { placements, lostPower }: CrashHistory,
  key: string,
  sinceMs: number,
): boolean {
  const holders = placements.listHolders(computeSlot(Buffer.from(key)));
  return lostPower.some(({ node, atMs }) => atMs >= sinceMs && holders.includes(node));
}

/** Returns whether a replica may have lost a record that it took into its memory during this operation. */
export function mayHaveForgotten(
  history: CrashHistory,
  key: string,
  { calledMs, returnedMs }: { readonly calledMs: number; readonly returnedMs: number },
): boolean {
  if (hasHolderLostPower(history, key, calledMs)) return true;
  const { faults, placements } = history;
  return placements.listHolders(computeSlot(Buffer.from(key))).some((holder) => {
    const durableMs = faults.findCalmEnd(
      holder,
      ['down', ...HALTS, 'task', 'disk'],
      returnedMs,
      DURABLE_WITHIN_MS,
    );
    return (
      faults.list(holder, ['crash'], calledMs).some(({ fromMs }) => fromMs <= durableMs) ||
      faults.has(holder, ['damage'], calledMs) ||
      history.mayHaveLost(durableMs)
    );
  });
}

/** After a crash, a clock that ran ahead of its wall clock may assign versions again that were lost with the process. */
export function mayAssignAgain(
  { faults, placements }: CrashHistory,
  version: number,
  sinceMs: number,
): boolean {
  return placements
    .listNodesWithOrdinal(versionOrdinal(version))
    .some((node) => faults.has(node, ['crash'], sinceMs));
}
