/**
 * Describes the changes in progress in a cluster: nodes that join, leave or return, with the groups that still have to admit or
 * release them.
 */

import type { MigrationStatus } from './migration.js';
import type { ClusterStatus, GroupSummary } from './summary.js';
import { describeUpdate } from './update.js';

/** The groups and slots that a node takes part in. */
export interface Holdings {
  readonly groups: number;
  /** The total number of slots in these groups. */
  readonly slots: number;
  /** Number of slots whose keys in eventual buckets other nodes still have to take over. */
  readonly handsOverSlots: number;
}

function holds({ members, loggers = [], departing }: GroupSummary, node: string): boolean {
  return members.includes(node) || loggers.includes(node) || departing.includes(node);
}

function computeHoldings({ groups, nodes }: Pick<ClusterStatus, 'groups' | 'nodes'>, node: string): Holdings {
  const held = groups.filter((group) => holds(group, node));
  const { handsOverSlots = 0 } = nodes.find(({ id }) => id === node) ?? {};
  return { groups: held.length, slots: held.reduce((sum, { slots }) => sum + slots, 0), handsOverSlots };
}

/**
 * Follows a leaving node over time. Its momentary holdings rise and fall: slots move into groups that it has not left yet, and the
 * nodes that report them have maps of different epochs. So this counts only the groups and slots that it has held in every report.
 */
export class Drain {
  readonly #node: string;
  #groups: ReadonlySet<number> | undefined;
  #slots: ReadonlySet<number> | undefined;
  #handsOverSlots = Number.POSITIVE_INFINITY;

  constructor(node: string) {
    this.#node = node;
  }

  /** Returns what is left after this report. No figure is higher than in the report before. */
  update(status: Pick<ClusterStatus, 'groups' | 'nodes'>): Holdings {
    const held = status.groups.filter(
      (group) => holds(group, this.#node) && this.#groups?.has(group.id) !== false,
    );
    const slots = held
      .flatMap(({ slotRanges = [] }) => slotRanges)
      .flatMap(({ from, to }) => Array.from({ length: to - from + 1 }, (_, offset) => from + offset));
    this.#groups = new Set(held.map(({ id }) => id));
    this.#slots = new Set(slots.filter((slot) => this.#slots?.has(slot) !== false));
    // The hand-over of eventual buckets is shown only once the node has left all groups; until then its slot count is not final.
    const { handsOverSlots } = computeHoldings(status, this.#node);
    if (held.length === 0 && handsOverSlots > 0)
      this.#handsOverSlots = Math.min(this.#handsOverSlots, handsOverSlots);
    return {
      groups: held.length,
      slots: this.#slots.size,
      handsOverSlots: Math.min(this.#handsOverSlots, handsOverSlots),
    };
  }
}

export function counted(count: number, what: string): string {
  return `${count} ${what}${count === 1 ? '' : 's'}`;
}

export function describeHoldings({ groups, slots, handsOverSlots }: Holdings): string {
  if (groups === 0 && handsOverSlots > 0) return `keys in ${counted(handsOverSlots, 'slot')}`;
  return `${counted(groups, 'group')} with ${counted(slots, 'slot')}`;
}

export function describeMoving({ movingSlots, movedSlots, secondsLeft, paused }: MigrationStatus): string {
  const slots = `${counted(movingSlots, 'slot')} to move to other groups`;
  if (paused) return `${slots} (paused)`;
  const left = secondsLeft === null ? '' : `, about ${durationText(secondsLeft)} left`;
  return movedSlots === 0
    ? slots
    : `${slots} (${Math.floor((100 * movedSlots) / (movedSlots + movingSlots))} % done${left})`;
}

function durationText(seconds: number): string {
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}

/** Returns one phrase for each node that joins or leaves, one for the slots, and one for an update. */
export function listPendingChanges(status: ClusterStatus): string[] {
  const { moves } = status;
  const idle = moves.paused ? ['moving slots is paused'] : [];
  const moving = moves.movingSlots === 0 ? idle : [describeMoving(moves)];
  if (moves.keptSlots !== undefined)
    moving.push(
      `${counted(moves.keptSlots, 'moved slot')} kept at the source until all members of the target are up and have the keys`,
    );
  const changes = status.nodes.flatMap(({ id, leaving, returning }) => {
    if (leaving) return [`${id} is leaving and still holds ${describeHoldings(computeHoldings(status, id))}`];
    const awaited = status.groups.filter(({ joining }) => joining.includes(id)).length;
    if (awaited === 0) return [];
    return [`${id} is ${returning ? 'returning to' : 'joining'} ${counted(awaited, 'group')}`];
  });
  return [...changes, ...moving, ...(status.update ? [describeUpdate(status.update)] : [])];
}
