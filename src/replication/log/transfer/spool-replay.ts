/**
 * Installs a snapshot from its spool, after a checkpoint has decided for it: first its entries, then its slots. No peer is needed,
 * and after a crash all of it is repeated.
 *
 * Invariants:
 * - the member neither votes nor leads until the snapshot's entries are durable in its log;
 * - the replay waits for the disk, so its memory does not grow with the snapshot;
 * - a slot that is unreadable in the spool becomes missing. Without the entries the whole state stays missing.
 */
import { decode } from '../../../base/encoding/codec.js';
import { invariant } from '../../../base/errors.js';
import type { LogCore } from '../../../protocol/log-core.js';
import type { TransferMachine } from '../../../store/machine/roles.js';
import type { DecidedSpool } from '../../group-note.js';
import type { DataReplicaHost } from '../data-replica-host.js';
import type { ReplicaPolicy } from '../policy/replica-policy.js';
import { declareLacked, installSlotChange, LOG_ENTRIES, SLOT_CHANGES } from './snapshot-records.js';
import type { Spool } from './spool.js';

export interface SpoolReplayOptions {
  readonly host: Pick<DataReplicaHost, 'log' | 'checkpointer' | 'spools'>;
  readonly core: Pick<LogCore, 'status'>;
  readonly policy: Pick<ReplicaPolicy, 'revocable' | 'setRestoring'>;
  readonly machine: TransferMachine;
  /** Makes the next loop iteration call `advance`. */
  readonly wake: () => void;
}

type ReplayPhase = 'syncing-log' | 'entries' | 'slots' | 'installed' | 'failed';

export class SpoolReplay {
  readonly spool: Spool;
  readonly #options: SpoolReplayOptions;
  readonly #decided: DecidedSpool;
  readonly #wholeSlots = new Set<number>();
  #phase: ReplayPhase = 'syncing-log';
  #position: number;

  /** The log must already continue from the snapshot's base. */
  constructor(options: SpoolReplayOptions, decided: DecidedSpool) {
    this.#options = options;
    this.#decided = decided;
    this.#position = decided.entriesPosition;
    this.spool = options.host.spools.open(decided.name);
    // The log's reset must be durable before a checkpoint calls the state whole. A failed log stops the node.
    options.host.log.commit((error) => {
      if (error !== undefined) return;
      this.#phase = 'entries';
      options.wake();
    });
  }

  /** Does the work of one loop iteration, and returns the phase after it. */
  advance(): ReplayPhase {
    if (this.#phase === 'entries') this.#appendEntries();
    if (this.#phase === 'slots') this.#installSlots();
    return this.#phase;
  }

  #appendEntries(): void {
    const { core, policy, wake } = this.#options;
    const { sizeBytes, lastIndex } = this.#decided;
    if (policy.revocable?.areRestoredEntriesDurable === false) return;
    if (this.#position < sizeBytes && this.spool.failure === undefined) {
      this.#position = this.spool.readStep(this.#position, sizeBytes, (payload) =>
        policy.revocable?.restoreEntries(decode(LOG_ENTRIES, payload)),
      );
      wake();
      return;
    }
    this.#phase = this.spool.failure === undefined ? 'slots' : 'failed';
    invariant(
      this.#phase === 'failed' || core.status().lastIndex >= lastIndex,
      'the log has the entries of a snapshot before its member may lead',
    );
    this.#position = 0;
    policy.setRestoring(false);
  }

  #installSlots(): void {
    const { host, machine, wake } = this.#options;
    const { entriesPosition } = this.#decided;
    if (!host.checkpointer.mayApplyNext()) return;
    this.#position = this.spool.readStep(this.#position, entriesPosition, (payload) => {
      for (const change of decode(SLOT_CHANGES, payload)) {
        installSlotChange(machine, change);
        if (change.kind === 'end') this.#wholeSlots.add(change.slot);
      }
    });
    const isDamaged = this.spool.failure !== undefined;
    if (isDamaged)
      declareLacked(
        machine,
        machine.slotTable.heldSlots().filter((slot) => !this.#wholeSlots.has(slot)),
      );
    if (isDamaged || this.#position === entriesPosition) this.#phase = 'installed';
    wake();
  }
}
