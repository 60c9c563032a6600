/**
 * Decides whether the commands of an entry apply to the same state that their trial ran on. From the first one that does not, the
 * rest of the entry is *outdated*: it changes nothing, no session remembers it, and its proposer retries it in the same order.
 *
 * A trial assumes that no other entry comes before its own, that the writes which it has run are applied, and that its
 * placeholders are duplicates of applied commands. Every replica checks all three, so a wrong prediction by the leader costs a
 * retry and never correctness.
 */
import { decodeLevelMarker } from '../../../base/levels.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import {
  isPlaceholder,
  quoinGuard,
  TRIAL_OUTDATED,
} from '../../../commands/internal/scripts/quoin-effects.js';
import { parseCount } from '../../../keyspace/arguments.js';
import type { Reply } from '../../../keyspace/reply.js';
import { BatchCursor } from '../../machine/batch.js';

/** Returns whether a payload is an entry that was built from a trial. */
export function isGuarded(payload: Buffer): boolean {
  if (decodeLevelMarker(payload[0] ?? 0) === undefined) return false;
  const cursor = new BatchCursor(payload);
  return cursor.next() && cursor.commandId === quoinGuard.id;
}

export class EntryGuard {
  #state: 'absent' | 'holds' | 'broken' = 'absent';
  #versionBefore = 0;

  /** Begins an entry. Every entry that can change the state raises the version, so `versionBefore` identifies that state. */
  begin(versionBefore: number): void {
    this.#state = 'absent';
    this.#versionBefore = versionBefore;
  }

  /** Returns whether the next command of the entry is applied. */
  admits(definition: CommandDefinition, args: readonly Buffer[]): boolean {
    if (definition === quoinGuard)
      this.#state = parseCount(args[0]) === this.#versionBefore ? 'holds' : 'broken';
    return this.#state !== 'broken';
  }

  /** Records that an admitted write has not been executed. */
  noteRejected(definition: CommandDefinition, args: readonly Buffer[], reply: Reply): void {
    const isExpected = isPlaceholder(definition, args) && reply !== TRIAL_OUTDATED;
    if (this.#state === 'holds' && !isExpected) this.#state = 'broken';
  }
}
