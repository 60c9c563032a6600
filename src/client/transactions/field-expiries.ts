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

/** Returns the fields that the step overwrites without ever deleting them or choosing their expiry. */
function listOverwrittenFields({ commands }: TransactionStep): Buffer[] {
  const overwritten = commands.flatMap(({ name, args }) => (name === 'HSET' ? pickFields(args) : []));
  const chosen = commands.flatMap(({ name, args }) => {
    if (name !== 'HSETEX') return name === 'HDEL' ? args : [];
    // `KEEPTTL` cannot bring back an expiry that another write has removed.
    if (String(args[0]) === 'KEEPTTL') return [];
    return pickFields(args.slice(args.findIndex((arg) => String(arg) === FIELDS) + 2));
  });
  const names = new Set(chosen.map((field) => field.toString('latin1')));
  return overwritten.filter((field) => !names.has(field.toString('latin1')));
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
  const fields = listOverwrittenFields(step);
  if (fields.length === 0) return;
  const args = [key, Buffer.from(FIELDS), Buffer.from(String(fields.length)), ...fields];
  const reply = await source.runCommand({ name: 'HPTTL', key, args, isWrite: false }, { signal });
  const lost = fields[decodeListReply(reply).findIndex((ttlMs) => decodeIntegerReply(ttlMs) >= 0)];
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
