/** Decides which slots are wrong at this member, from the fingerprints of all members as of the same entry. */
import type { NodeId } from '../../../protocol/log-core.js';
import { type Fingerprints, UNKNOWN_CONTENT } from '../../../store/slots/fingerprints.js';

export interface SlotVerdict {
  /** Slots that are wrong here, with the nodes that have the content of the majority. */
  readonly wrong: ReadonlyMap<number, readonly NodeId[]>;
  /** Slots in which members differ without a majority. */
  readonly undecided: readonly number[];
}

/** Nodes by their fingerprint of a slot. */
type Holders = ReadonlyMap<number, readonly NodeId[]>;

export class SlotMajorityChecker {
  readonly #self: NodeId;

  constructor(self: NodeId) {
    this.#self = self;
  }

  /** `voters`: undefined for a voter that has lost its disk. `reports`: fingerprints from voters and from this node. */
  check(voters: readonly (NodeId | undefined)[], reports: ReadonlyMap<NodeId, Fingerprints>): SlotVerdict {
    const slots = new Set<number>();
    for (const fingerprints of reports.values()) for (const slot of fingerprints.keys()) slots.add(slot);
    const wrong = new Map<number, readonly NodeId[]>();
    const undecided: number[] = [];
    const all = [...reports.values()];
    for (const slot of slots) {
      const first = all[0]!.get(slot);
      if (all.every((fingerprints) => fingerprints.get(slot) === first)) continue;
      const holders = groupByFingerprint(slot, voters, reports);
      const own = reports.get(this.#self)?.get(slot) ?? 0;
      const majority = this.findMajority(holders, voters.length);
      if (majority === undefined) {
        if (holders.size > 1) undecided.push(slot);
      } else if (own !== majority && own !== UNKNOWN_CONTENT) wrong.set(slot, holders.get(majority)!);
    }
    return { wrong, undecided };
  }

  /** Returns the fingerprint that more than half of all voters have. Voters without a report count towards the total. */
  findMajority(holders: Holders, voterCount: number): number | undefined {
    for (const [fingerprint, nodes] of holders) if (nodes.length * 2 > voterCount) return fingerprint;
    return undefined;
  }
}

function groupByFingerprint(
  slot: number,
  voters: readonly (NodeId | undefined)[],
  reports: ReadonlyMap<NodeId, Fingerprints>,
): Holders {
  const holders = new Map<number, NodeId[]>();
  for (const node of voters) {
    const report = node === undefined ? undefined : reports.get(node);
    if (node === undefined || report === undefined) continue;
    const fingerprint = report.get(slot) ?? 0;
    if (fingerprint === UNKNOWN_CONTENT) continue;
    holders.set(fingerprint, [...(holders.get(fingerprint) ?? []), node]);
  }
  return holders;
}
