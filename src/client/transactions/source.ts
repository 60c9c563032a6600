/** The reads that a transaction sends to the cluster. They pass by any near cache, whose stale values would only make it fail. */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import type {
  Bucket,
  Bytes,
  ChangeOptions,
  EntriesOptions,
  Entry,
  KeyedEntry,
  ReadOptions,
} from '../bucket/bucket.js';
import type { BucketTransport } from '../bucket/bucket-transport.js';
import type { ExpiringBucket } from '../bucket/expiry.js';
import {
  type CollectionCommand,
  type CollectionCommandRunner,
  decodeIntegerReply,
} from '../collections/command.js';
import type { ApplicationClock } from '../timers.js';
import { iterateOutside, runOutside } from './outer-calls.js';

export interface TransactionSource
  extends ExpiringBucket,
    Pick<Bucket, 'getEntry' | 'entries'>,
    Pick<CollectionCommandRunner, 'runCommand'> {
  readonly transport: Pick<BucketTransport, 'readTraits' | 'readIdentity'>;
}

/** The same reads for use inside a transaction's callback, where those of the handle reject. */
export class ExemptSource implements TransactionSource {
  readonly name: string;
  readonly storeIdentity: object;
  readonly storeLocation: string | undefined;
  readonly transport: TransactionSource['transport'];
  readonly #bucket: TransactionSource;

  constructor(bucket: TransactionSource) {
    this.name = bucket.name;
    this.storeIdentity = bucket.storeIdentity;
    this.storeLocation = bucket.storeLocation;
    this.transport = bucket.transport;
    this.#bucket = bucket;
  }

  get clock(): ApplicationClock {
    return this.#bucket.clock;
  }

  getEntry(key: Bytes, options?: ReadOptions): Promise<Entry | undefined> {
    return runOutside(() => this.#bucket.getEntry(key, options));
  }

  entries(options?: EntriesOptions): AsyncIterable<KeyedEntry> {
    return iterateOutside(this.#bucket.entries(options));
  }

  runCommand(command: CollectionCommand, options: ChangeOptions | undefined): Promise<PlainReply> {
    return runOutside(() => this.#bucket.runCommand(command, options));
  }
}

const COUNTING_COMMANDS = ['HLEN', 'HEXISTS', 'LLEN', 'SCARD', 'SISMEMBER', 'ZCARD', 'ZCOUNT', 'XLEN'];

/** Returns the version of a key of any type. */
export async function fetchKeyVersion(
  source: Pick<TransactionSource, 'runCommand'>,
  key: Buffer,
  signal: AbortSignal | undefined,
): Promise<number | 'absent'> {
  const command = { name: 'QUOIN.VERSION', key, args: [key], isWrite: false };
  return decodeIntegerReply(await source.runCommand(command, { signal })) || 'absent';
}

/** Returns the reply of a read for a missing key. Handles take null for an empty list. */
export function replyAsEmpty({ name, args }: CollectionCommand): PlainReply {
  if (COUNTING_COMMANDS.includes(name)) return 0;
  if (name === 'HSCAN' || name === 'SSCAN') return [Buffer.from('0'), []];
  return name === 'HMGET' ? args.slice(1).map(() => null) : null;
}
