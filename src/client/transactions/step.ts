/** What a transaction commits for one key, or for one range that it has read. */
import type { KeyRange } from '../../base/key-range.js';

export interface TransactionStep {
  readonly key: Buffer;
  /** The version that the key must have, or undefined if it was not read. */
  expected: number | 'absent' | undefined;
  /** Undefined if the key is neither set nor deleted. */
  write: { readonly value: Buffer; readonly ttlMs: number | 'keep' | undefined } | 'delete' | undefined;
  /** The writes to a collection, which follow `write`. Their arguments are those after the key. */
  commands: { readonly name: string; readonly args: readonly Buffer[] }[];
  /** The time to live that the key gets after its other writes; 0 removes it. */
  newTtlMs?: number | undefined;
  /** Many transactions read the key and hardly any writes it, so they do not queue up for it after a conflict. */
  isShared?: boolean;
  /** The number of keys that a range must have. Such a step does nothing else, and its `key` only names it. */
  range?: (KeyRange & { readonly count: number }) | undefined;
}

export function isWritingStep({ write, commands, newTtlMs }: TransactionStep): boolean {
  return write !== undefined || commands.length > 0 || newTtlMs !== undefined;
}

export function isReadingStep({ expected, range }: TransactionStep): boolean {
  return expected !== undefined || range !== undefined;
}
