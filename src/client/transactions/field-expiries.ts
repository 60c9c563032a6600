/**
 * The expiries of hash fields in a transaction. A write that names an expiry becomes HSETEX. Any other becomes HSET, which removes
 * the field's expiry, so the run fails if it has read that hash and such a field expires.
 */
import { checkBucketOptions, parseKeptTtl } from '../bucket/arguments.js';
import { LostExpiryError, namesExpiry } from '../bucket/expiry.js';
import { quoteKeyText } from '../bucket/key-errors.js';
import type { CommandArg } from '../collections/collection-key.js';
import { decodeIntegerReply, decodeListReply } from '../collections/command.js';
import type { TransactionSource } from './source.js';
import type { TransactionStep } from './step.js';
import type { TransactionSetOptions } from './types.js';

/** The checks of a run must not fill its client's queue of calls. */
const MAX_CONCURRENT_READS = 64;
const FIELDS = 'FIELDS';

/** Returns the command that writes `pairs`, which are alternating fields and values. */
export function toFieldWrite(
  pairs: readonly CommandArg[],
  options: TransactionSetOptions | undefined,
): [name: string, args: readonly CommandArg[]] {
  checkBucketOptions('tx.set', options);
  const ttlMs = parseKeptTtl(options);
  if (!namesExpiry(options) || pairs.length === 0) return ['HSET', pairs];
  const expiry = ttlMs === 'keep' ? ['KEEPTTL'] : ttlMs ? ['PX', String(ttlMs)] : [];
  return ['HSETEX', [...expiry, FIELDS, String(pairs.length / 2), ...pairs]];
}

const pickFields = (pairs: readonly Buffer[]): Buffer[] => pairs.filter((_arg, at) => at % 2 === 0);

/** Returns the fields that lose an expiry: `stored` if the store has one, `given` the one that an earlier write of the step has set. */
function listOverwrittenFields({ commands }: TransactionStep): Record<'stored' | 'given', Buffer[]> {
  // A field without an entry still has its stored expiry.
  const states = new Map<string, 'expires' | 'permanent' | 'stored' | 'given'>();
  for (const { name, args } of commands) {
    const option = name === 'HSETEX' ? String(args[0]) : undefined;
    if (option === 'KEEPTTL' || (option === undefined && name !== 'HSET' && name !== 'HDEL')) continue;
    const pairs = option === undefined ? args : args.slice(option === FIELDS ? 2 : 4);
    for (const field of name === 'HDEL' ? args : pickFields(pairs)) {
      const text = field.toString('latin1');
      const state = states.get(text);
      if (name !== 'HSET') states.set(text, option === 'PX' ? 'expires' : 'permanent');
      else states.set(text, state === 'expires' ? 'given' : (state ?? 'stored'));
    }
  }
  const list = (wanted: string): Buffer[] =>
    [...states].flatMap(([text, state]) => (state === wanted ? [Buffer.from(text, 'latin1')] : []));
  return { stored: list('stored'), given: list('given') };
}

export function mayLoseFieldExpiry({ expected, write, commands }: TransactionStep): boolean {
  return typeof expected === 'number' && write === undefined && commands.some(({ name }) => name === 'HSET');
}

async function checkHash(
  source: TransactionSource,
  step: TransactionStep,
  signal?: AbortSignal,
): Promise<void> {
  const { key } = step;
  const { stored, given } = listOverwrittenFields(step);
  let [lost] = given;
  if (lost === undefined && stored.length > 0) {
    const args = [key, Buffer.from(FIELDS), Buffer.from(String(stored.length)), ...stored];
    const reply = await source.runCommand({ name: 'HPTTL', key, args, isWrite: false }, { signal });
    lost = stored[decodeListReply(reply).findIndex((ttlMs) => decodeIntegerReply(ttlMs) >= 0)];
  }
  if (lost !== undefined)
    throw new LostExpiryError(key, `the field ${quoteKeyText(lost)} of the hash ${quoteKeyText(key)}`);
}

/** Rejects if one of these steps makes an expiring field permanent. */
export async function checkFieldExpiries(
  source: TransactionSource,
  steps: readonly TransactionStep[],
  signal: AbortSignal | undefined,
): Promise<void> {
  for (let at = 0; at < steps.length; at += MAX_CONCURRENT_READS)
    await Promise.all(
      steps.slice(at, at + MAX_CONCURRENT_READS).map((step) => checkHash(source, step, signal)),
    );
}
