/**
 * Predicts how long an entry takes to apply, from earlier entries with the same main command. No fixed rate will do: a command is
 * up to ten times slower until V8 has optimized its code, and commands and machines differ as much.
 */
import type { CommandDefinition } from '../../../commands/definition.js';
import type { EntryWork } from '../../../store/machine/work-estimate.js';

/** This is about the speed of the first ZADD on a slow machine. */
const INITIAL_MS_PER_ELEMENT = 0.25;
/** More time than this is due to a stall of the process or to large values, and says nothing about the next entry. */
const MAX_MS_PER_ELEMENT = 1;
/** The moving average covers about this many elements, so one pause in a small entry changes it little. */
const WINDOW_ELEMENTS = 4000;

export class ApplySpeed {
  readonly #msPerElement = new Map<CommandDefinition | undefined, number>();

  predictMs({ mainCommand, elementCount }: EntryWork): number {
    return elementCount * (this.#msPerElement.get(mainCommand) ?? INITIAL_MS_PER_ELEMENT);
  }

  record({ mainCommand, elementCount }: EntryWork, tookMs: number): void {
    const average = this.#msPerElement.get(mainCommand) ?? INITIAL_MS_PER_ELEMENT;
    const errorMs = Math.min(tookMs, elementCount * MAX_MS_PER_ELEMENT) - elementCount * average;
    this.#msPerElement.set(mainCommand, average + errorMs / Math.max(elementCount, WINDOW_ELEMENTS));
  }
}
