/**
 * The keys of a connection's pending reads. A later write to one of these keys waits for the reads.
 *
 * In an eventual bucket a read may query another replica at any time until it completes. That replica could already have a later
 * write of the same connection, and the read would return it. So the write waits until the read has completed.
 *
 * The list is built when a write follows pending reads, so reads alone and writes alone cost nothing. It is bounded like the
 * connection's requests. It holds a hash for each key; if two keys have the same hash, a write waits needlessly.
 */
import { hash32 } from '../../../base/slots.js';
import { keyCount, keyIndex, resolveKeyShape } from '../../../commands/command-keys.js';
import type { CommandDefinition } from '../../../commands/definition.js';

/** A request: its command and the arguments. */
interface CommandCall {
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
}

export class PendingReadKeys {
  /** The number of pending reads for each hash of a key. */
  readonly #countByKeyHash = new Map<number, number>();
  /** The number of pending reads over all keys (SCAN, DBSIZE), which every write affects. */
  #keyspaceReads = 0;

  add(read: CommandCall): void {
    this.#count(read, 1);
  }

  remove(read: CommandCall): void {
    this.#count(read, -1);
  }

  #count({ definition, args }: CommandCall, change: 1 | -1): void {
    const shape = resolveKeyShape(definition, args);
    if (shape.firstKey === 0) {
      this.#keyspaceReads += change;
      return;
    }
    for (let n = 0; n < keyCount(shape, args.length); n++) {
      const hash = hash32(args[keyIndex(shape, n)]!);
      const count = (this.#countByKeyHash.get(hash) ?? 0) + change;
      if (count === 0) this.#countByKeyHash.delete(hash);
      else this.#countByKeyHash.set(hash, count);
    }
  }

  /** Returns whether one of the reads could observe this write. */
  wouldSee(definition: CommandDefinition, args: readonly Buffer[]): boolean {
    if (this.#keyspaceReads > 0) return true;
    if (this.#countByKeyHash.size === 0) return false;
    const shape = resolveKeyShape(definition, args);
    if (shape.firstKey === 0) return true;
    for (let n = 0; n < keyCount(shape, args.length); n++)
      if (this.#countByKeyHash.has(hash32(args[keyIndex(shape, n)]!))) return true;
    return false;
  }
}
