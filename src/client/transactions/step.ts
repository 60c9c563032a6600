/** What a transaction commits for one key. */
export interface TransactionStep {
  readonly key: Buffer;
  /** The version that the key must have, or undefined if it was not read. */
  expected: number | 'absent' | undefined;
  /** Undefined if the key is neither set nor deleted. */
  write: { readonly value: Buffer; readonly ttlMs: number | 'keep' | undefined } | 'delete' | undefined;
  /** The writes to a collection, which follow `write`. Their arguments are those after the key. */
  commands: { readonly name: string; readonly args: readonly Buffer[] }[];
}

export function isWritingStep({ write, commands }: TransactionStep): boolean {
  return write !== undefined || commands.length > 0;
}
