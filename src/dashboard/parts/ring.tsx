/** All slots as a ring, in a colour for each group that owns some. */

import type { GroupSummary } from '../../api/status/summary.js';
import { SLOT_COUNT } from '../../base/slots.js';

interface RingProps {
  readonly groups: readonly GroupSummary[];
  readonly chosen: number | undefined;
  readonly onChoose: (group: number | undefined) => void;
}

const OUTER = 98;
const INNER = 74;
/** The style sheet has this many hues. None of them is red, which marks a group without a leader. */
const HUES = 8;

/** The last group touches the first one on the ring, so it never gets the same hue. */
export function chooseHue(position: number, count: number): string {
  const isBesideFirst = position > 0 && position === count - 1 && position % HUES === 0;
  return `hue-${isBesideFirst ? HUES / 2 : position % HUES}`;
}

/** A point on a circle; slot 0 is at the top. */
function at(slot: number, radius: number): string {
  const angle = (2 * Math.PI * slot) / SLOT_COUNT;
  return `${(radius * Math.sin(angle)).toFixed(2)} ${(-radius * Math.cos(angle)).toFixed(2)}`;
}

/** The slots from `from` to `to`, both included. A whole ring takes two parts: an arc cannot end where it begins. */
function segment(from: number, to: number): string {
  const end = to + 1;
  if (end - from > SLOT_COUNT / 2) {
    const middle = Math.floor((from + end) / 2);
    return segment(from, middle - 1) + segment(middle, to);
  }
  return `M${at(from, OUTER)}A${OUTER} ${OUTER} 0 0 1 ${at(end, OUTER)}L${at(end, INNER)}A${INNER} ${INNER} 0 0 0 ${at(from, INNER)}Z`;
}

export function Ring({ groups, chosen, onChoose }: RingProps) {
  const shown = groups.find(({ id }) => id === chosen);
  const owners = groups.filter(({ slots }) => slots > 0);
  return (
    <svg
      class="ring"
      viewBox="-100 -100 200 200"
      role="img"
      aria-label={`${SLOT_COUNT} slots, owned by ${owners.length} groups`}
      onPointerLeave={() => onChoose(undefined)}
    >
      {owners.map(({ id, leader, slotRanges = [] }, position) => (
        <path
          key={id}
          class={`${leader === null ? 'leaderless' : chooseHue(position, owners.length)} ${chosen === undefined || chosen === id ? '' : 'faded'}`}
          d={slotRanges.map(({ from, to }) => segment(from, to)).join('')}
          onPointerEnter={() => onChoose(id)}
        />
      ))}
      <text y={-4} class="large">
        {shown === undefined ? owners.length : (shown.name ?? `Group ${shown.id}`)}
      </text>
      <text y={16}>
        {shown === undefined
          ? `group${owners.length === 1 ? '' : 's'}`
          : `${((100 * shown.slots) / SLOT_COUNT).toFixed(1)} % of the slots`}
      </text>
    </svg>
  );
}
