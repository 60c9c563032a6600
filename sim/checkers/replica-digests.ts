/**
 * Checks that replicas converge: after healing, when clients are quiet, all members of a group must have equal digests for each
 * of its slots.
 */
import { SimulationViolation } from './violation.js';

export interface DigestSource {
  readonly id: string;
  readonly status: { digestOfSlot(slot: number): number };
}

/** Compares one slot on all members of its group, and returns its digest. */
export function requireEqualDigests(slot: number, members: readonly DigestSource[]): number {
  const first = members[0];
  if (first === undefined) return 0;
  const digest = first.status.digestOfSlot(slot);
  for (const member of members.slice(1)) {
    const other = member.status.digestOfSlot(slot);
    if (other !== digest)
      throw new SimulationViolation(
        'replica digests',
        `slot ${slot}: ${first.id} has ${digest.toString(16)}, ${member.id} has ${other.toString(16)}`,
      );
  }
  return digest;
}
