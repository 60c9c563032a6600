/**
 * Replays replicated commands of one database in a bucket.
 *
 * Invariant: a command is sent at most once. When it fails, its outcome is unknown, or it may have accessed an expired key, its
 * keys are marked as stale, and their values are copied from the source. So a failover neither loses nor repeats an increment.
 */
import { LIMITS } from '../../base/limits.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import { RespError, type RespValue } from '../../client/transport/resp-reader.js';
import { keyCount, keyIndex, resolveKeyShape } from '../../commands/command-keys.js';
import { commandByName } from '../../commands/registry.js';
import { isKeyword } from '../../keyspace/arguments.js';
import { asArray, type Connection, isTransient } from '../redis/connection.js';
import { type ExpiringKeys, mayHaveExpired } from './expiring-keys.js';
import type { RepairList } from './repair-list.js';
import type { ReplicatedCommand } from './replication-stream.js';
import type { BatchWrite, TargetBucket } from './target-bucket.js';

/** The keys of these commands are always copied: the result depends on other keys, on the server's encodings, or on its dump format. */
const COPIED = /^(restore|sort|georadius(bymember)?|geosearchstore|pf(add|merge|count))$/;

/** Returns undefined if Quoin does not have the command. */
export function listReplicatedKeys({ name, argv }: ReplicatedCommand): Buffer[] | undefined {
  // Redis replicates scripts as their effects from 5.0 on, and as their source before.
  if (name === 'eval' || name === 'evalsha') return argv.slice(3, 3 + Number(String(argv[2])));
  const definition = commandByName(name);
  if (definition === undefined) return undefined;
  const args = argv.slice(1);
  const shape = resolveKeyShape(definition, args);
  return Array.from({ length: keyCount(shape, args.length) }, (_, n) => args[keyIndex(shape, n)]!);
}

/** A master makes an approximate trim exact and leaves its LIMIT in place, which only replicas accept. */
function withoutTrimLimit({ name, argv }: ReplicatedCommand): readonly Buffer[] {
  if (name !== 'xadd' && name !== 'xtrim') return argv;
  const at = argv[2] !== undefined && isKeyword(argv[2], 'NOMKSTREAM') ? 4 : 3;
  const limit = argv[at + 2];
  const isTrim = /^(maxlen|minid)$/i.test(String(argv[at - 1])) && String(argv[at]) === '=';
  return isTrim && limit !== undefined && isKeyword(limit, 'LIMIT') ? argv.toSpliced(at + 2, 2) : argv;
}

interface SentCommand extends BatchWrite {
  readonly probes: number;
}

/** One pipeline. Where the bucket allows it, it is one transaction, so readers never see a part of a source's transaction. */
export class ReplayBatch {
  readonly #database: number;
  readonly #bucket: TargetBucket;
  readonly #repairs: RepairList;
  readonly #expiring: ExpiringKeys;
  readonly #pipeline: CommandArgv[] = [];
  readonly #sent: SentCommand[] = [];

  constructor(bucket: TargetBucket, repairs: RepairList, expiring: ExpiringKeys) {
    this.#database = bucket.database;
    this.#bucket = bucket;
    this.#repairs = repairs;
    this.#expiring = expiring;
  }

  get length(): number {
    return this.#pipeline.length;
  }

  add(command: ReplicatedCommand, keys: readonly Buffer[]): void {
    const database = this.#database;
    const repairs = this.#repairs;
    // Quoin rejects even a read of such a key. Copying it reports it as unsupported.
    const isTooLong = keys.some(({ length }) => length > LIMITS.maxKeyBytes);
    const ahead = keys.filter((key) => repairs.isAhead(database, key, command.offset)).length;
    if (ahead > 0 && ahead === keys.length) return;
    // All keys of the command are copied together. Otherwise two keys that commands keep using together could be copied
    // alternately forever.
    if (
      ahead > 0 ||
      isTooLong ||
      COPIED.test(command.name) ||
      keys.some((key) => repairs.isStale(database, key))
    ) {
      repairs.markStale(database, keys);
      return;
    }
    const probes = this.#expiring.prepare(command, keys);
    for (const probe of probes) this.#pipeline.push(probe);
    this.#pipeline.push(withoutTrimLimit(command));
    this.#sent.push({ argv: command.argv, keys, probes: probes.length });
  }

  async send(connection: Connection): Promise<void> {
    if (this.length === 0) return;
    const startMs = performance.now();
    const replies = await this.#exchange(connection).catch((error: unknown) => {
      if (!isTransient(error)) throw error;
      return [];
    });
    const elapsedMs = performance.now() - startMs;
    let at = 0;
    for (const { keys, probes } of this.#sent) {
      const hasMetExpiry = replies.slice(at, at + probes).some((ttl) => mayHaveExpired(ttl, elapsedMs));
      const reply = replies[at + probes];
      at += probes + 1;
      const hasReadStaleKey = keys.some((key) => this.#repairs.isStale(this.#database, key));
      if (hasMetExpiry || hasReadStaleKey || reply === undefined || reply instanceof RespError)
        this.#repairs.markStale(this.#database, keys);
    }
  }

  /** Returns a reply for each command of the pipeline, or none. */
  async #exchange(connection: Connection): Promise<readonly RespValue[]> {
    const send = (commands: readonly CommandArgv[]): Promise<RespValue[]> =>
      this.#bucket.write(connection, 'send', commands, this.#sent);
    if (!this.#bucket.destination.hasTransactions || this.length > LIMITS.maxTransactionCommands)
      return await send(this.#pipeline);
    return asArray((await send([['MULTI'], ...this.#pipeline, ['EXEC']])).at(-1));
  }
}
