/**
 * Decodes the steps of a transaction on the node's thread. `WorkerTransport` sends these arguments for each:
 *
 *   key | expected version, `absent` or nothing | `put TTL`, `put keep`, `put`, `delete` or nothing | value
 *   | number of commands on a collection | (name | number of arguments after the key | argument*)* | new TTL or nothing
 *
 * The check of a range is: nothing | `range` | from | to | number of keys
 */
import { parseCollectionWrite } from '../api/operations/collection-call.js';
import { buildRangeCheck, type CommitStep } from '../api/operations/commit.js';
import { checkKeySize, type EntryLimits, type PreparedCommand } from '../api/operations/gateway.js';
import { buildDelete, buildPut, buildPutKeepingTtl, buildTouch } from '../api/operations/keys.js';
import type { BucketDescription } from '../keyspace/types.js';

function decodeWrite(write: string, key: Buffer, value: Buffer, limits: EntryLimits): PreparedCommand[] {
  if (write === '') return [];
  if (write === 'delete') return [buildDelete(limits, { key })];
  const [, ttl] = write.split(' ');
  if (ttl === 'keep') return buildPutKeepingTtl(limits, key, value);
  return [buildPut(limits, { key, value, ttlMs: ttl === undefined ? undefined : Number(ttl) })];
}

/** Throws `QuoinError` if a key or value is too large, or a command is invalid. */
export function decodeSteps(
  args: readonly Buffer[],
  bucket: BucketDescription,
  limits: EntryLimits,
): { readonly steps: CommitStep[]; readonly writesCollection: boolean } {
  const steps: CommitStep[] = [];
  let writesCollection = false;
  let at = 0;
  const next = (): Buffer => args[at++]!;
  while (at < args.length) {
    const key = checkKeySize(limits, next());
    const expected = next().toString('latin1');
    if (expected === 'range') {
      steps.push({ key, commands: [buildRangeCheck(limits, bucket, next(), next(), Number(next()))] });
      continue;
    }
    const commands = decodeWrite(next().toString('latin1'), key, next(), limits);
    for (let left = Number(next()); left > 0; left--) {
      const argv = [next(), key, ...Array.from({ length: Number(next()) }, next)];
      commands.push(parseCollectionWrite(argv, bucket, limits));
      writesCollection = true;
    }
    const ttl = next();
    if (ttl.length > 0) commands.push(buildTouch(key, ttl));
    const version = expected === '' ? undefined : expected === 'absent' ? 0 : Number(expected);
    steps.push({ key, version, commands });
  }
  return { steps, writesCollection };
}
