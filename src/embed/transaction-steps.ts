/**
 * Decodes the steps of a transaction on the node's thread. `WorkerTransport` sends four arguments for each:
 *
 *   key | expected version, `absent` or nothing | `put TTL`, `put`, `delete` or nothing | value
 */
import type { CommitStep } from '../api/operations/commit.js';
import { checkKeySize, type EntryLimits, type PreparedCommand } from '../api/operations/gateway.js';
import { buildDelete, buildPut } from '../api/operations/keys.js';

const PARTS = 4;

function decodeWrite(write: string, key: Buffer, value: Buffer, limits: EntryLimits): PreparedCommand[] {
  if (write === '') return [];
  if (write === 'delete') return [buildDelete(limits, { key })];
  const [, ttl] = write.split(' ');
  return [buildPut(limits, { key, value, ttlMs: ttl === undefined ? undefined : Number(ttl) })];
}

/** Throws `QuoinError` if a key or value is too large. */
export function decodeSteps(args: readonly Buffer[], limits: EntryLimits): CommitStep[] {
  const steps: CommitStep[] = [];
  for (let at = 0; at < args.length; at += PARTS) {
    const [key, condition, write, value] = args.slice(at, at + PARTS) as [Buffer, Buffer, Buffer, Buffer];
    const expected = condition.toString('latin1');
    steps.push({
      key: checkKeySize(limits, key),
      version: expected === '' ? undefined : expected === 'absent' ? 0 : Number(expected),
      commands: decodeWrite(write.toString('latin1'), key, value, limits),
    });
  }
  return steps;
}
