/** Tells the work that a system defers to the pauses between its runs from what it uses at rest, such as for heartbeats. */

export interface Pause {
  readonly seconds: number;
  readonly cpuSeconds: number;
}

/** A checkpoint is spread over at most half of its interval, so the quietest of this many parts of a load shows the system at rest. */
const PARTS = 4;

const sum = (pauses: readonly Pause[], field: keyof Pause): number =>
  pauses.reduce((total, pause) => total + pause[field], 0);

/** Returns the CPU time of the pauses beyond that of a system at rest. A run already includes the heartbeats of its own duration. */
export function estimateDeferredCpuSeconds(pauses: readonly Pause[]): number {
  const shares = Array.from({ length: PARTS }, (_, part) =>
    pauses.filter((_pause, index) => Math.floor((PARTS * index) / pauses.length) === part),
  )
    .filter((some) => sum(some, 'seconds') > 0)
    .map((some) => sum(some, 'cpuSeconds') / sum(some, 'seconds'));
  const restingShare = shares.length === 0 ? 0 : Math.min(...shares);
  return Math.max(0, sum(pauses, 'cpuSeconds') - restingShare * sum(pauses, 'seconds'));
}
