/** What this thread can learn about its JavaScript heap, and do to it. */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const MIB = 1024 * 1024;
const DEFAULT_SEMI_SPACE_MB = 16;
/** V8's young generation has two semi-spaces, and as much again as one of them for large objects. */
const SEMI_SPACES = 3;
/** The share of the old generation that requests may fill. V8 gives up when collections leave more than 80 % in use. */
const USABLE_SHARE = 0.7;

/** Returns the value of a flag of V8 such as `max-old-space-size`. The command line takes precedence over NODE_OPTIONS. */
export function findHeapFlagMb(name: string): number | undefined {
  const flags = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ').replaceAll('_', '-');
  return Number([...flags.matchAll(new RegExp(`--${name}="?(\\d+)`, 'g'))].at(-1)?.[1]) || undefined;
}

function computeOldSpaceBytes(): number {
  const givenMb = findHeapFlagMb('max-old-space-size');
  if (givenMb !== undefined) return givenMb * MIB;
  const semiSpaceMb = findHeapFlagMb('max-semi-space-size') ?? DEFAULT_SEMI_SPACE_MB;
  return getHeapStatistics().heap_size_limit - SEMI_SPACES * semiSpaceMb * MIB;
}

/** The limit of the old generation. The limit that V8 reports includes the young one, in which no object stays. */
export const OLD_SPACE_BYTES = computeOldSpaceBytes();
export const USABLE_HEAP_BYTES = USABLE_SHARE * OLD_SPACE_BYTES;

let collect: NodeJS.GCFunction | undefined;

export function collectGarbage(): void {
  collect ??= globalThis.gc;
  if (collect === undefined) {
    setFlagsFromString('--expose-gc');
    collect = runInNewContext('gc') as NodeJS.GCFunction;
  }
  collect();
  // Another thread frees the dead buffers, and the next collection, even a minor one, waits for it.
  collect({ type: 'minor' });
}
