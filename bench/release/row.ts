/** One row of the part `release`. Each starts its own nodes, so that no row pays for the checkpoints of another. */
import type { Contender } from '../compare/rounds.js';
import type { Tally } from '../compare/totals.js';
import type { CompareOptions } from '../compare/types.js';
import { processorSeconds } from '../support/single-node.js';
import { countCheckpoints } from '../support/stored-node.js';
import type { Build } from '../tail/builds.js';

export interface RowSample extends Tally {
  readonly leaderSeconds?: number;
  readonly followerSeconds?: number;
  readonly checkpoints?: number;
}

export type RowLoad = (seconds: number) => Promise<RowSample>;

export interface ReleaseRow {
  readonly name: string;
  /** More is better only for `1/s`. */
  readonly unit: '1/s' | 'ms' | 'ms/s' | 'MB';
  /** A row with this limit on its rounds has no warm-up, and is not charged for background work. */
  readonly maxRounds?: number;
  /** Two clusters of one build can differ by a quarter for as long as they run, so such a row starts several pairs. */
  readonly needsFreshPairs?: boolean;
  /** Divides each round into runs of this length. */
  readonly runSeconds?: number;
  start(build: Build, options: CompareOptions): ReturnType<Contender<RowSample>['start']>;
}

/** Adds what the nodes have used since the previous run. That includes their checkpoints while the other build was loaded. */
export function withUsage(
  load: RowLoad,
  leader: { readonly pid: number; readonly port: number },
  followerPids: readonly number[],
): RowLoad {
  let before = { leader: 0, followers: 0, checkpoints: 0 };
  return async (seconds) => {
    const sample = await load(seconds);
    const now = {
      leader: processorSeconds(leader.pid),
      followers: followerPids.reduce((sum, pid) => sum + processorSeconds(pid), 0),
      checkpoints: await countCheckpoints(leader.port),
    };
    const usage = {
      leaderSeconds: now.leader - before.leader,
      checkpoints: now.checkpoints - before.checkpoints,
      ...(followerPids.length > 0 && {
        followerSeconds: (now.followers - before.followers) / followerPids.length,
      }),
    };
    before = now;
    return { ...sample, ...usage };
  };
}
