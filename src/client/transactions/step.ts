/** What a transaction commits for one key, or for one range that it has read. */
import type { CommitOperation } from '../../base/encoding/commit-operations.js';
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
  /** Transactions hardly ever compete for the key, so they do not queue up for it after a conflict. */
  skipsQueue?: boolean;
  /** The number of keys that a range must have. Such a step does nothing else, and its `key` only names it. */
  range?: (KeyRange & { readonly count: number }) | undefined;
}

export function isWritingStep({ write, commands, newTtlMs }: TransactionStep): boolean {
  return write !== undefined || commands.length > 0 || newTtlMs !== undefined;
}

export function isReadingStep({ expected, range }: TransactionStep): boolean {
  return expected !== undefined || range !== undefined;
}

function toKeyOperation({ key, expected, write }: TransactionStep): CommitOperation {
  const version = expected === 'absent' ? 0 : expected;
  if (typeof write === 'object') return { op: 'put', key, version, value: write.value, ttlMs: write.ttlMs };
  // Deleting a key that is expected to be absent needs only the check.
  return { op: write === undefined || version === 0 ? 'check' : 'delete', key, version };
}

export function toCommitOperations(steps: readonly TransactionStep[]): CommitOperation[] {
  const operations: CommitOperation[] = [];
  for (const step of steps) {
    const { key, range, newTtlMs } = step;
    if (range !== undefined)
      operations.push({
        op: 'checkRange',
        key: range.from,
        to: range.to ?? Buffer.alloc(0),
        count: range.count,
      });
    if (step.expected !== undefined || step.write !== undefined) operations.push(toKeyOperation(step));
    for (const { name, args } of step.commands) operations.push({ op: 'command', key, name, args });
    if (newTtlMs !== undefined) operations.push({ op: 'touch', key, ttlMs: newTtlMs });
  }
  return operations;
}
