import { describe, expect, test } from 'vitest';
import { findActiveMoves } from '../../src/cluster/active-slots.js';
import { firstMap } from '../../src/cluster/formation.js';
import { getFoundingSlots } from '../../src/cluster/logs.js';
import type { ClusterMap, OwnedSlots, SlotMigration } from '../../src/cluster/map.js';
import type { ArrivedSlots, MapResponse } from '../../src/cluster/map-change.js';
import { decodeMap, encodeMap, ownedRanges } from '../../src/cluster/map-codec.js';
import { encodeChange, MapState } from '../../src/cluster/map-state.js';
import { countMigratingSlots } from '../../src/cluster/slot-changes.js';
import type { PlacementName } from '../../src/placement/index.js';
import { describeNode } from '../support/fakes/fake-node.js';

/** Groups 1, 2 and 3 own a third of the slots each. */
class State {
  readonly state: MapState;
  #requests = 0;

  constructor(placement: PlacementName = 'balanced', level = 1) {
    const nodes = ['n1', 'n2', 'n3'].map((id) => describeNode(id));
    this.state = new MapState(firstMap({ clusterName: 'test', nodes, replicas: 3, placement, buckets: [] }));
    this.raise(level);
  }

  raise(level: number): MapResponse {
    return this.#apply({ change: 'raise-level', level });
  }

  /** Completes the active migrations, this many times or until none is left. Returns the number of migrated slots. */
  migrate(rounds = Number.POSITIVE_INFINITY): number {
    let count = 0;
    for (let round = 0; round < rounds && this.map.moves !== undefined; round++) {
      const active = [...findActiveMoves(this.map)];
      expect(active).not.toHaveLength(0);
      count += active.length;
      this.moved(...active.map(([slot, { movement }]) => ({ first: slot, last: slot, movement })));
    }
    return count;
  }

  get map(): ClusterMap {
    return this.state.map;
  }

  add(id: string): MapResponse {
    return this.#apply({ change: 'add-node', node: { ...describeNode(id), grpc: `${id}:9001` } });
  }

  plan(...owners: OwnedSlots[]): MapResponse {
    return this.#apply({ change: 'plan-slots', owners });
  }

  planFor(epoch: number, ...owners: OwnedSlots[]): MapResponse {
    return this.#apply({ change: 'plan-slots', owners, epoch });
  }

  pause(paused: boolean): MapResponse {
    return this.#apply({ change: 'pause-slots', paused });
  }

  remove(id: string): MapResponse {
    return this.#apply({ change: 'remove-node', id });
  }

  moved(...slots: ArrivedSlots[]): MapResponse {
    return this.#apply({ change: 'slots-moved', slots });
  }

  #apply(change: Parameters<typeof encodeChange>[1]): MapResponse {
    return this.state.apply(encodeChange(`request ${this.#requests++}`, change)).response;
  }
}

function brief(moves: readonly SlotMigration[] = []): string[] {
  return moves.map(({ first, last, from, to, movement }) => `${first}-${last} ${from}>${to} #${movement}`);
}

describe('migrations that have not begun', () => {
  /** The active slots of one target group. */
  const ACTIVE = 128;

  test.each(['balanced', 'ring'] as const)(
    'are cancelled when a node is removed soon after it joined (%s)',
    (placement) => {
      const state = new State(placement, 2);
      state.add('n4');
      expect(state.migrate(2)).toBe(2 * ACTIVE);
      state.remove('n4');
      // The active slots arrive, and then go back with those that have arrived before.
      expect(state.migrate()).toBe(ACTIVE + 3 * ACTIVE);
      expect(state.map.groups.map(({ id }) => id)).toEqual([0, 1, 2, 3]);
      expect(state.map).not.toHaveProperty('activeSlots');
    },
  );

  test('go straight to a node that joins while another one leaves', () => {
    const state = new State('balanced', 2);
    state.remove('n3');
    state.add('n4');
    expect(state.migrate()).toBeLessThan(16_384 / 3 + 4 * ACTIVE);
    expect(new Set(state.map.slotOwners)).toEqual(new Set([1, 2, 4]));
  });

  test('are planned again when a second node joins', () => {
    const state = new State('balanced', 2);
    state.add('n4');
    state.add('n5');
    expect(state.migrate()).toBeLessThanOrEqual((2 * 16_384) / 5);
  });

  test('are cancelled when an operator sends the slots back', () => {
    const state = new State('balanced', 2);
    state.plan({ first: 0, last: 999, group: 2 });
    expect(decodeMap(encodeMap(state.map)).activeSlots).toEqual([[0, 127]]);
    state.plan({ first: 0, last: 999, group: 1 });
    expect(brief(state.map.moves)).toEqual(['0-127 1>2 #3', '0-127 2>1 #4']);
  });

  test('are not known at level 1, so those that were planned there arrive after the level has risen', () => {
    const state = new State();
    state.plan({ first: 0, last: 999, group: 2 });
    expect(state.map).not.toHaveProperty('activeSlots');
    state.raise(2);
    state.plan({ first: 2000, last: 2999, group: 2 });
    state.plan({ first: 0, last: 2999, group: 1 });
    expect(countMigratingSlots(state.map)).toBe(1000);
    expect(state.migrate()).toBe(2000);
  });
});

describe('paused slot migrations', () => {
  test('stay planned, and one that is planned during the pause can be cancelled', () => {
    const state = new State();
    state.plan({ first: 0, last: 4, group: 2 });
    state.pause(true);
    state.plan({ first: 0, last: 9, group: 3 });
    expect(brief(state.map.moves)).toEqual(['0-4 1>2 #2', '0-4 2>3 #4', '5-9 1>3 #4']);
    state.plan({ first: 0, last: 9, group: 2 });
    expect(brief(state.map.moves)).toEqual(['0-4 1>2 #2', '5-9 1>2 #5']);
    state.moved({ first: 0, last: 4, movement: 2 });
    state.plan({ first: 5, last: 9, group: 1 });
    expect(state.map.moves).toBeUndefined();
    expect(decodeMap(encodeMap(state.map))).toEqual(state.map);
  });

  test('let nodes join one by one, and each slot then moves once: half of them when modulo placement doubles', () => {
    const state = new State('modulo');
    state.pause(true);
    for (const id of ['n4', 'n5', 'n6']) expect(state.add(id)).toMatchObject({ ok: true });
    const moves = state.map.moves ?? [];
    expect(moves.map(({ from, to }) => `${from}>${to}`)).toEqual(['1>4', '2>5', '3>6']);
    expect(moves.reduce((sum, { first, last }) => sum + last - first + 1, 0)).toBe(8192);
  });

  test('count as begun after a resume, even if they are paused again', () => {
    const state = new State();
    state.pause(true);
    state.plan({ first: 7, last: 7, group: 2 });
    state.pause(false);
    expect(state.map.movesPausedSince).toBeUndefined();
    state.pause(true);
    state.plan({ first: 7, last: 7, group: 3 });
    expect(brief(state.map.moves)).toEqual(['7-7 1>2 #3', '7-7 2>3 #6']);
  });

  test('leave the map unchanged by a redundant pause or resume', () => {
    const state = new State();
    const { map } = state;
    state.pause(false);
    expect(state.map).toBe(map);
    state.pause(true);
    const paused = state.map;
    state.pause(true);
    expect(state.map).toBe(paused);
  });
});

describe('a plan for slots', () => {
  test('is refused when the map has changed since it was made, and for a group whose node leaves', () => {
    const state = new State();
    const slots = { first: 0, last: 9, group: 2 };
    expect(state.planFor(7, slots)).toMatchObject({ ok: false, code: 'MOVES_REFUSED' });
    state.remove('n2');
    const { map } = state;
    expect(state.planFor(1, slots)).toMatchObject({ ok: false, code: 'MOVES_REFUSED' });
    expect(state.plan(slots)).toMatchObject({ ok: false, code: 'MOVES_REFUSED' });
    expect(state.map).toBe(map);
    expect(state.planFor(map.epoch, { ...slots, group: 3 })).toMatchObject({ ok: true });
  });

  test('names what moves, and changes no owner before it has arrived', () => {
    const state = new State();
    const before = state.map.slotOwners;
    state.plan({ first: 5000, last: 5999, group: 3 });
    // Group 1 owns 5461 slots.
    expect(brief(state.map.moves)).toEqual(['5000-5460 1>3 #2', '5461-5999 2>3 #2']);
    expect(state.map.slotOwners).toBe(before);
    state.moved({ first: 5000, last: 5010, movement: 2 });
    expect(brief(state.map.moves)).toEqual(['5011-5460 1>3 #2', '5461-5999 2>3 #2']);
    expect([5000, 5010, 5011].map((slot) => state.map.slotOwners[slot])).toEqual([3, 3, 1]);
    state.moved({ first: 5011, last: 5999, movement: 2 });
    expect(state.map.moves).toBeUndefined();
    expect(decodeMap(encodeMap(state.map))).toEqual(state.map);
  });

  test('changes nothing when it is asked for again, or reported again', () => {
    const state = new State();
    state.plan({ first: 0, last: 9, group: 2 });
    const planned = state.map;
    state.plan({ first: 0, last: 9, group: 2 });
    expect(state.map).toBe(planned);
    state.moved({ first: 0, last: 9, movement: 2 });
    const moved = state.map;
    state.moved({ first: 0, last: 9, movement: 2 });
    state.plan({ first: 0, last: 9, group: 2 });
    expect(state.map).toBe(moved);
  });

  test('lets a slot that is on its way arrive first, and go on from there', () => {
    const state = new State();
    state.plan({ first: 7, last: 7, group: 2 });
    state.plan({ first: 7, last: 7, group: 3 });
    expect(brief(state.map.moves)).toEqual(['7-7 1>2 #2', '7-7 2>3 #3']);
    // The slot is sent back to its source, and then to the target that it is already migrating to.
    state.plan({ first: 7, last: 7, group: 1 });
    expect(brief(state.map.moves)).toEqual(['7-7 1>2 #2', '7-7 2>1 #4']);
    state.plan({ first: 7, last: 7, group: 2 });
    expect(brief(state.map.moves)).toEqual(['7-7 1>2 #2']);
  });

  test('ignores the report of an earlier migration', () => {
    const state = new State();
    state.plan({ first: 7, last: 7, group: 2 });
    state.moved({ first: 7, last: 7, movement: 2 });
    state.plan({ first: 7, last: 7, group: 1 });
    state.moved({ first: 7, last: 7, movement: 2 });
    expect(state.map.slotOwners[7]).toBe(2);
    expect(brief(state.map.moves)).toEqual(['7-7 2>1 #4']);
  });

  test('remembers with which slots the logs of the groups begin', () => {
    const state = new State();
    const before = ownedRanges(state.map.slotOwners);
    state.plan({ first: 0, last: 9, group: 2 });
    state.moved({ first: 0, last: 9, movement: 2 });
    expect(state.map.foundingSlots).toEqual(before);
    expect(getFoundingSlots(state.map, 'raft', 1)).toEqual([{ first: 0, last: 5460 }]);
    expect(getFoundingSlots(state.map, 'raft', 4)).toEqual([]);
  });

  test.each([
    [{ first: 0, last: 16384, group: 1 }, 'WRONG_ARGUMENTS'],
    [{ first: 9, last: 8, group: 1 }, 'WRONG_ARGUMENTS'],
    [{ first: 0.5, last: 8, group: 1 }, 'WRONG_ARGUMENTS'],
    [{ first: 0, last: 8, group: 0 }, 'NOT_FOUND'],
    [{ first: 0, last: 8, group: 9 }, 'NOT_FOUND'],
  ])('refuses %o', (range, code) => {
    const state = new State();
    expect(state.plan(range)).toMatchObject({ ok: false, code });
    expect(state.map.epoch).toBe(1);
  });
});
