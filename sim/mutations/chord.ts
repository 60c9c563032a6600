/** Planted bugs in the ring. Most of them are in the first publication of Chord (Stoica et al., 2001). */
import { AntiEntropy } from '../../src/protocol/anti-entropy/anti-entropy.js';
import { Refill } from '../../src/protocol/anti-entropy/refill.js';
import { Lookup } from '../../src/protocol/chord/lookup.js';
import { MemberNeighbours } from '../../src/protocol/chord/member-neighbours.js';
import type { RingMember } from '../../src/protocol/chord/types.js';
import { ChurningRing } from '../chord/keys.js';
import { patchMethod, undoAll } from '../patch.js';

export interface RingMutation {
  readonly name: string;
  /** Describes the bug in one sentence. */
  readonly sentence: string;
  /** A seed that finds the bug. */
  readonly seed: string;
  /** The largest number of positions of a node in that run; 1 when absent. */
  readonly virtualNodes?: number;
  /** Plants the bug, and returns a function that removes it. */
  apply(): () => void;
}

/** Changes every list of successors that a member makes. */
function changeLists(changed: (successors: readonly RingMember[]) => readonly RingMember[]): () => void {
  return undoAll([
    patchMethod(
      MemberNeighbours.prototype,
      'enter',
      (original) =>
        function (this: MemberNeighbours, before, successors) {
          const hasEntered = original.call(this, before, successors);
          if (hasEntered) this.successors = changed(this.successors);
          return hasEntered;
        },
    ),
    patchMethod(
      MemberNeighbours.prototype,
      'follow',
      (original) =>
        function (this: MemberNeighbours, successor, successors) {
          original.call(this, successor, successors);
          this.successors = changed(this.successors);
        },
    ),
  ]);
}

export const RING_MUTATIONS: readonly RingMutation[] = [
  {
    name: 'joins-with-one-successor',
    sentence: 'A newcomer knows its successor alone, until it has compared lists for the first time.',
    seed: '50',
    apply: () =>
      patchMethod(
        MemberNeighbours.prototype,
        'enter',
        (original) =>
          function (this: MemberNeighbours, before, successors) {
            return original.call(this, before, successors.slice(0, 1));
          },
      ),
  },
  {
    name: 'joins-anywhere',
    sentence:
      'A newcomer takes over the list of the first member that it has heard of, though others are in between.',
    seed: '0',
    apply: () =>
      undoAll([
        patchMethod(
          Lookup.prototype,
          'step',
          (original) =>
            function (this: Lookup) {
              const step = original.call(this);
              if (step === undefined || 'found' in step) return step;
              return { found: { owner: step.next, predecessor: undefined, successors: [], hops: 0 } };
            },
        ),
        patchMethod(
          MemberNeighbours.prototype,
          'enter',
          () =>
            function (this: MemberNeighbours, before, successors) {
              this.successors = successors;
              this.predecessor = before;
              return true;
            },
        ),
      ]),
  },
  {
    name: 'keeps-its-list',
    sentence:
      'A member that gets a new successor puts it before its own list, and does not take over the list of that one.',
    seed: '0',
    apply: () =>
      patchMethod(
        MemberNeighbours.prototype,
        'follow',
        (original) =>
          function (this: MemberNeighbours, successor) {
            const others = this.successors.filter(({ position }) => position !== successor.position);
            original.call(this, successor, others);
          },
      ),
  },
  {
    name: 'keeps-dead-predecessors',
    sentence: 'A predecessor is replaced only by a nearer one, even when it is dead.',
    seed: '0',
    apply: () =>
      patchMethod(
        MemberNeighbours.prototype,
        'precede',
        (original) =>
          function (this: MemberNeighbours, member) {
            original.call(this, member);
            return true;
          },
      ),
  },
  {
    name: 'counts-positions',
    sentence:
      'A list of successors has as many positions as it should name nodes: one machine may have them all.',
    seed: '2',
    virtualNodes: 4,
    apply: () =>
      changeLists((successors) => successors.slice(0, new Set(successors.map(({ node }) => node)).size)),
  },
  {
    name: 'names-nodes-once',
    sentence: 'A list of successors passes over further positions of a node that it names already.',
    seed: '0',
    virtualNodes: 4,
    apply: () =>
      changeLists((successors) =>
        successors.filter(
          ({ node }, index) => successors.findIndex((other) => other.node === node) === index,
        ),
      ),
  },
];

/** Planted bugs of nodes that hold keys (`sim/chord/keys.ts`). */
export const KEY_MUTATIONS: readonly Omit<RingMutation, 'seed'>[] = [
  {
    name: 'lets-go-too-soon',
    sentence: 'Former holders let go of their keys before the new ones have them.',
    apply: () => patchMethod(Refill.prototype, 'isEnough', () => () => true),
  },
  {
    name: 'names-machines-twice',
    sentence: 'The replicas of a key are on fewer machines than there are replicas.',
    apply: () =>
      patchMethod(
        ChurningRing.prototype,
        'take',
        (original) =>
          function (this: ChurningRing, map) {
            const groups = map.groups.map((group) =>
              group.id === 0
                ? group
                : { ...group, members: [...group.members.slice(0, -1), group.members[0]!] },
            );
            original.call(this, { ...map, groups });
          },
      ),
  },
  {
    name: 'copies-nothing',
    sentence: 'A node that takes the place of another one gets nothing of what that held.',
    apply: () =>
      patchMethod(
        AntiEntropy.prototype,
        'setGroups',
        (original) =>
          function (this: AntiEntropy, groups) {
            original.call(
              this,
              groups.filter(({ changing }) => changing === undefined),
            );
          },
      ),
  },
];
