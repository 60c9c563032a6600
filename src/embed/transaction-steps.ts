/**
 * The steps of a transaction as arguments of a call, four for each:
 *
 *   key | expected version, `absent` or nothing | `put TTL`, `put`, `delete` or nothing | value
 */
import { placesOf } from '../base/key-places.js';
import type { TransactionStep } from '../client/bucket/transaction.js';
import { quoinDelete } from '../store/commands/quoin-delete.js';
import { quoinPut } from '../store/commands/quoin-put.js';
import { ErrorReply } from '../store/reply.js';
import { encodeTransaction, type QueuedCommand, type WatchedKey } from '../store/transaction.js';
import type { BucketDescription } from '../store/types.js';

const NOTHING = Buffer.alloc(0);
const PARTS = 4;
const ANY = Buffer.from('any');
const OWN_TTL = -1;

export function argumentsOfStep({ key, expected, write }: TransactionStep): Buffer[] {
  const condition = Buffer.from(String(expected ?? ''));
  if (write === undefined) return [key, condition, NOTHING, NOTHING];
  if (write === 'delete') return [key, condition, Buffer.from(write), NOTHING];
  const { ttlMs, value } = write;
  return [key, condition, Buffer.from(ttlMs === undefined ? 'put' : `put ${ttlMs}`), value];
}

function writeOf(words: string, value: Buffer): TransactionStep['write'] {
  if (words === '') return undefined;
  if (words === 'delete') return words;
  const [, ttl] = words.split(' ');
  return { value, ttlMs: ttl === undefined ? undefined : Number(ttl) };
}

export function stepsIn(args: readonly Buffer[]): TransactionStep[] {
  const steps: TransactionStep[] = [];
  for (let at = 0; at < args.length; at += PARTS) {
    const [key, condition, write, value] = args.slice(at, at + PARTS) as [Buffer, Buffer, Buffer, Buffer];
    const version = condition.toString('latin1');
    const expected = version === '' ? undefined : version === 'absent' ? version : Number(version);
    steps.push({ key, expected, write: writeOf(write.toString('latin1'), value) });
  }
  return steps;
}

/** Encodes the arguments of `quoin.exec`. `token` is the fencing token of a lock that must be held. */
export function transactionOf(
  steps: readonly TransactionStep[],
  bucket: BucketDescription,
  token?: number,
): Buffer[] | ErrorReply {
  const places = placesOf(bucket);
  const routingKey = steps[0]?.key ?? NOTHING;
  const slot = places.slotOf(routingKey);
  if (steps.some(({ key }) => places.slotOf(key) !== slot))
    return ErrorReply.of('CROSS_SLOT', 'the keys of a transaction must live in one slot');
  const watched: WatchedKey[] = [];
  const commands: QueuedCommand[] = [];
  for (const { key, expected, write } of steps) {
    if (expected !== undefined)
      watched.push({ bucketId: bucket.id, key, version: expected === 'absent' ? 0 : expected });
    if (write === undefined) continue;
    const { definition, args } =
      write === 'delete'
        ? { definition: quoinDelete, args: [key, ANY] }
        : {
            definition: quoinPut,
            args: [key, write.value, Buffer.from(String(write.ttlMs ?? OWN_TTL)), ANY],
          };
    commands.push({ bucketId: bucket.id, definition, args });
  }
  return encodeTransaction(routingKey, watched, commands, token);
}
