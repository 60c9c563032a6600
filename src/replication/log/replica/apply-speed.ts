/**
 * Predicts how long an entry takes to apply, from earlier entries with the same commands. No fixed rate will do: a command is
 * up to ten times slower until V8 has optimized its code, and commands and machines differ as much.
 */
import type { CommandDefinition } from '../../../commands/definition.js';
import type { EntryWork } from '../../../store/machine/work-estimate.js';

/** This is about the speed of the first ZADD on a slow machine. */
const INITIAL_MS_PER_ELEMENT = 0.25;
/** More time than this is due to a stall of the process or to large values, and says nothing about the next entry. */
const MAX_MS_PER_ELEMENT = 1;
/** The average so far weighs as much as this many elements, so no single entry replaces it. */
const HISTORY_ELEMENTS = 10_000;

export class ApplySpeed {
  readonly #msPerElement = new Map<CommandDefinition, number>();

  predictMs({ countsByCommand }: EntryWork): number {
    let totalMs = 0;
    for (const [command, count] of countsByCommand) totalMs += count * this.#getAverage(command);
    return totalMs;
  }

  record({ countsByCommand, elementCount }: EntryWork, tookMs: number): void {
    const msPerElement = Math.min(tookMs / elementCount, MAX_MS_PER_ELEMENT);
    for (const [command, count] of countsByCommand) {
      const totalMs = HISTORY_ELEMENTS * this.#getAverage(command) + count * msPerElement;
      this.#msPerElement.set(command, totalMs / (HISTORY_ELEMENTS + count));
    }
  }

  #getAverage(command: CommandDefinition): number {
    return this.#msPerElement.get(command) ?? INITIAL_MS_PER_ELEMENT;
  }
}
