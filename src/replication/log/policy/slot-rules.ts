/** How a group keeps its slots safe. That depends on who chooses its primary, and is the same for all its logs. */

interface VoterCounts {
  readonly all: number;
  readonly withData: number;
  /** The number of connected voters with data, this node included. */
  readonly connected: number;
}

export interface SlotRules {
  /** Whether a leader that lacks slots hands over. Otherwise it continues to lead while they are copied. */
  readonly handsOverWhenIncomplete: boolean;
  /** Returns how many members must hold a slot whose records are not in the log. */
  countNeededHolders(voters: VoterCounts): number;
}

const majoritySize = (count: number): number => Math.floor(count / 2) + 1;

const ELECTED: SlotRules = {
  handsOverWhenIncomplete: true,
  // A majority of the members with data is needed. In a group that continues although one is away, the connected ones suffice.
  countNeededHolders: ({ all, withData, connected }) =>
    Math.max(majoritySize(all) - (all - withData), Math.min(majoritySize(withData), connected)),
};

/** An operator may appoint any member, so each one needs the slots. */
const APPOINTED: SlotRules = {
  handsOverWhenIncomplete: false,
  countNeededHolders: ({ connected }) => connected,
};

export function chooseSlotRules(hasManualFailover: boolean): SlotRules {
  return hasManualFailover ? APPOINTED : ELECTED;
}
