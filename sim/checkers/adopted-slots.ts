/**
 * Checks that all replicas of a group import a migrated slot with the same records. A comparison at the end of a run would miss a
 * wrong copy that a snapshot or the next migration has replaced by then.
 */
import { SimulationViolation } from './violation.js';

export class AdoptedSlots {
  readonly #first = new Map<string, { readonly node: string; readonly fingerprint: number }>();

  /** `adoption` identifies the slot and the log entry that imports it. */
  adopted(node: string, adoption: string, fingerprint: number): void {
    const first = this.#first.get(adoption);
    if (first === undefined) this.#first.set(adoption, { node, fingerprint });
    else if (first.fingerprint !== fingerprint)
      throw new SimulationViolation(
        'adopted slots',
        `${adoption}: ${first.node} adopts ${first.fingerprint.toString(16)}, ${node} adopts ${fingerprint.toString(16)}`,
      );
  }
}
