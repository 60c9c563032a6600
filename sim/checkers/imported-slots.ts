/**
 * Checks that all replicas of a group import a migrated slot with the same records. A comparison at the end of a run would miss a
 * wrong copy that a snapshot or the next migration has replaced by then.
 */
import { SimulationViolation } from './violation.js';

export class ImportedSlots {
  readonly #first = new Map<string, { readonly node: string; readonly fingerprint: number }>();

  /** `slotImport` identifies the slot and the log entry that imports it. */
  imported(node: string, slotImport: string, fingerprint: number): void {
    const first = this.#first.get(slotImport);
    if (first === undefined) this.#first.set(slotImport, { node, fingerprint });
    else if (first.fingerprint !== fingerprint)
      throw new SimulationViolation(
        'adopted slots',
        `${slotImport}: ${first.node} adopts ${first.fingerprint.toString(16)}, ${node} adopts ${fingerprint.toString(16)}`,
      );
  }
}
