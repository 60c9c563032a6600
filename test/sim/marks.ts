/** A mark says which state or branch a run must reach. Without one, a run whose fault never occurs would pass. */
import { onTestFinished } from 'vitest';
import { SimulatedCluster } from '../../sim/cluster.js';
import { reach, wait } from '../../sim/mutations/scenarios.js';
import { patchHidden } from '../../sim/patch.js';
import type { Scenario } from '../../sim/scenario.js';
import { MembershipChanger } from '../../src/protocol/raft/members.js';
import { ChangeFeed } from '../../src/store/feed/change-feed.js';

/** Starts to observe, until the test ends. Returns whether the mark has been reached. */
export type Mark = () => (cluster: SimulatedCluster) => boolean;

export function markState(isReached: (cluster: SimulatedCluster) => boolean): Mark {
  return () => isReached;
}

export function markCall<Target extends object>(prototype: Target, method: keyof Target & string): Mark {
  return () => {
    let isCalled = false;
    const undo = patchHidden(prototype, method, (_receiver, args, next) => {
      isCalled = true;
      return next(args);
    });
    const patched = prototype[method];
    onTestFinished(() => {
      // A run that observes the same method has removed both patches. Undoing this one would bring the run's back for good.
      if (prototype[method] === patched) undo();
    });
    return () => isCalled;
  };
}

/** The marks must be reached one after the other. */
export function markSequence(...marks: readonly Mark[]): Mark {
  return () => {
    const remaining = [...marks];
    let current = remaining.shift()?.();
    return (cluster) => {
      while (current?.(cluster) === true) current = remaining.shift()?.();
      return current === undefined;
    };
  };
}

/** The marks must all be reached, in any order. */
export function markAll(...marks: readonly Mark[]): Mark {
  return () => {
    let remaining = marks.map((mark) => mark());
    return (cluster) => {
      remaining = remaining.filter((isReached) => !isReached(cluster));
      return remaining.length === 0;
    };
  };
}

/** Lets the faults of a run continue until the mark, and then for `furtherMs`. */
export function runPast(mark: Mark, furtherMs: number): Scenario {
  return async (cluster, until) => {
    const isReached = mark();
    await reach(until, 'the mark', () => isReached(cluster));
    await wait(until, furtherMs);
  };
}

export const CRASH = markCall(SimulatedCluster.prototype, 'kill');
export const MEMBER_CHANGE = markCall(MembershipChanger.prototype, 'computeOutgoing');
export const SLOT_IMPORT = markCall(ChangeFeed.prototype, 'slotsImported');
