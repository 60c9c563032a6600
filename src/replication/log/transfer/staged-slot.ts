/**
 * Collects the parts of a slot that is being repaired. The transfer may break off, and the damaged content here may then be all
 * that is left of the slot in the group.
 *
 * Invariant: no part is installed before the last one has arrived. Parts beyond `LIMITS.maxBufferedSlotBytes` wait in a spool.
 */
import { LIMITS } from '../../../base/limits.js';
import type { Spool } from './spool.js';
import type { SpoolDirectory } from './spool-directory.js';

export interface StagedSlotOptions {
  readonly spools: SpoolDirectory;
  readonly logNumber: number;
  readonly install: (part: Buffer) => void;
}

export class StagedSlot {
  readonly slot: number;
  readonly #options: StagedSlotOptions;
  readonly #parts: Buffer[] = [];
  #sizeBytes = 0;
  #spool: Spool | undefined;
  #position = 0;
  /** Whether the disk had no space for the part that was last offered. */
  lacksSpace = false;

  constructor(slot: number, options: StagedSlotOptions) {
    this.slot = slot;
    this.#options = options;
  }

  /** Returns false while the disk is behind or full. */
  mayAdd(sizeBytes: number): boolean {
    const spool = this.#spool;
    if (spool === undefined || spool.failure !== undefined) return true;
    if (spool.isBehind) return false;
    this.lacksSpace = !this.#options.spools.hasSpace(spool.sizeBytes, sizeBytes);
    return !this.lacksSpace;
  }

  add(part: Buffer): void {
    const { spools, logNumber } = this.#options;
    this.#parts.push(part);
    this.#sizeBytes += part.length;
    if (this.#sizeBytes <= LIMITS.maxBufferedSlotBytes) return;
    this.#spool ??= spools.create(logNumber);
    for (const each of this.#parts.splice(0)) this.#spool.append(each);
  }

  /** Installs the parts for one loop iteration, once the last has been added. */
  installStep(): 'installing' | 'installed' | 'failed' {
    const { install } = this.#options;
    const spool = this.#spool;
    for (const part of this.#parts.splice(0)) install(part);
    if (spool === undefined) return 'installed';
    this.#position = spool.readStep(this.#position, spool.sizeBytes, install);
    if (spool.failure !== undefined) return 'failed';
    return this.#position === spool.sizeBytes ? 'installed' : 'installing';
  }

  release(): void {
    this.#spool?.remove();
  }
}
