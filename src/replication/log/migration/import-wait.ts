/**
 * Holds a member's log at an import entry until the member has the slots. Its frozen copy and its log together are then a whole
 * copy, whichever other members are lost. The member still acknowledges entries meanwhile.
 *
 * If the source cannot send the slots, a follower asks for a snapshot of its own group, and a leader hands over.
 * An appointed leader cannot, so it goes on, and fetches them from its own group.
 *
 * Invariant: an import is applied without its slots only when they can come in no other way. They are then missing,
 * like damaged ones.
 */
import type { FetchedImport } from '../../../store/slots/slot-entries.js';
import type { SlotReplica } from '../transfer/slot-replica.js';
import type { SlotImporter } from './slot-importer.js';

/** After this wait other members should serve requests and lead. */
const STALLED_MS = 500;
/** A snapshot is requested when no data has come for this long. */
const SNAPSHOT_AFTER_MS = 3000;
/** This time without data is enough for several attempts to hand over. */
const GIVE_UP_MS = 10_000;

type WaitingReplica = Pick<SlotReplica, 'host' | 'leader' | 'votersWithData' | 'hasLogUpTo'>;

export class ImportWait {
  readonly #replica: WaitingReplica;
  readonly #importer: SlotImporter;
  readonly #isRepairAhead: (index: number) => boolean;
  #wait: { readonly index: number; readonly sinceMs: number } | undefined;

  /** `isRepairAhead` returns whether this leader cannot hand over, and gets slots from a member that has applied the entry. */
  constructor(replica: WaitingReplica, importer: SlotImporter, isRepairAhead: (index: number) => boolean) {
    this.#replica = replica;
    this.#importer = importer;
    this.#isRepairAhead = isRepairAhead;
  }

  /** Returns whether the import entry at this index must wait, and has its slots fetched if so. */
  holds(index: number, slotImport: FetchedImport): boolean {
    if (this.#wait?.index !== index) this.#wait = { index, sinceMs: this.#nowMs };
    if (this.#importer.awaitImport(slotImport) && !this.#givesUp(index)) return true;
    this.end();
    return false;
  }

  end(): void {
    this.#wait = undefined;
    this.#importer.endAwait();
  }

  get isStalled(): boolean {
    return this.#wait !== undefined && this.#nowMs - this.#wait.sinceMs >= STALLED_MS;
  }

  get needsSnapshot(): boolean {
    return this.isStalled && (this.#quietMs >= SNAPSHOT_AFTER_MS || this.#importer.hasSourceLostAwaited);
  }

  /** A voter that has the entry would have taken over from this leader if it had the slots. Any other voter may still have them. */
  #givesUp(index: number): boolean {
    // A log can have hundreds of imports, so a wait for each would stop the group for many minutes.
    if (this.#quietMs < GIVE_UP_MS && !this.#isRepairAhead(index)) return false;
    const replica = this.#replica;
    return (
      replica.leader === replica.host.self &&
      this.#importer.hasSourceLostAwaited &&
      replica.votersWithData.every((node) => node === undefined || replica.hasLogUpTo(node, index))
    );
  }

  get #quietMs(): number {
    return this.#nowMs - Math.max(this.#wait?.sinceMs ?? 0, this.#importer.awaitedDataAtMs);
  }

  get #nowMs(): number {
    return this.#replica.host.env.clock.monotonicMs();
  }
}
