/**
 * Stops a read that fills the node's memory, whichever command it is: all of them get their data through the key space.
 *
 * Invariant: it is active only during commands that change nothing. A read inside a logged transaction may remove expired keys.
 */
import { MEASURING_STEP_BYTES, MEMORY_GUARD } from '../../base/memory/guard.js';
import type { CommandDefinition, ExecutionContext } from '../../commands/definition.js';
import { mayUseReserve } from '../../commands/internal/scripts/implicit-read.js';
import { commandById } from '../../commands/registry.js';
import type { Reply } from '../../keyspace/reply.js';
import { admitReply, rejectRead } from '../../keyspace/reply-admission.js';
import { CommandRejection } from '../../types/collections/command-rejection.js';

/** The objects that a command makes for a record, besides its bytes. */
const RECORD_HEAP_BYTES = 160;

export class ReadMeter {
  /** The first expiry among the live records that the last read has met, or 0 if none expires. */
  nextExpiryMs = 0;
  #isActive = false;
  #usesReserve = false;
  #readBytes = 0;
  #checkedBytes = 0;

  /** Whether the current command is a read that only this replica runs. */
  get isActive(): boolean {
    return this.#isActive;
  }

  /** Runs a read. Throws `CommandRejection` if it is stopped. */
  run(
    definition: CommandDefinition,
    context: ExecutionContext,
    args: readonly Buffer[],
    usesReserve = mayUseReserve(definition, args),
  ): Reply {
    // The node's own probes are not registered, and would take a rejection for a fact about the data.
    this.#isActive = commandById(definition.id) === definition;
    this.#usesReserve = usesReserve;
    this.#readBytes = 0;
    this.#checkedBytes = 0;
    this.nextExpiryMs = 0;
    try {
      return admitReply(definition.execute(context, args), false, usesReserve);
    } finally {
      this.stop();
    }
  }

  /** The watchdog ends a script without running `finally`, so its caller calls this too. */
  stop(): void {
    this.#isActive = false;
  }

  noteExpiry(expiresAtMs: number): void {
    if (this.nextExpiryMs === 0 || expiresAtMs < this.nextExpiryMs) this.nextExpiryMs = expiresAtMs;
  }

  noteRecord(sizeBytes: number): void {
    this.noteRecords(1, sizeBytes);
  }

  noteRecords(count: number, sizeBytes: number): void {
    if (!this.#isActive) return;
    // The check comes first, so that EXISTS and its relatives are never stopped at their only record.
    if (this.#readBytes - this.#checkedBytes >= MEASURING_STEP_BYTES) {
      const heldBytes = this.#readBytes;
      this.#checkedBytes = heldBytes;
      if (!MEMORY_GUARD.admits({ heldBytes, usesReserve: this.#usesReserve }))
        throw new CommandRejection(rejectRead(heldBytes));
    }
    this.#readBytes += sizeBytes + count * RECORD_HEAP_BYTES;
  }
}
