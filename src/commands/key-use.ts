/** What a command does with its keys, as bits that a user's key patterns must allow. */
import type { CommandDefinition, KeyAccess } from './definition.js';

export const READS = 1;
export const WRITES = 2;

const BITS: Readonly<Record<KeyAccess, number>> = {
  none: 0,
  read: READS,
  write: WRITES,
  both: READS | WRITES,
};

/** Returns the bits that a key pattern must have for the nth key of a command. `args` are the arguments after the command name. */
export function getKeyAccessBits(
  {
    isWrite,
    keyAccess,
  }: { readonly isWrite: boolean; readonly keyAccess?: CommandDefinition['keyAccess'] | undefined },
  args: readonly Buffer[],
  n: number,
): number {
  const uses = typeof keyAccess === 'function' ? keyAccess(args) : keyAccess;
  const use = uses?.[Math.min(n, uses.length - 1)];
  return BITS[use ?? (isWrite ? 'write' : 'read')];
}
