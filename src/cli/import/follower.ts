/**
 * Applies the replication stream of one master to Quoin.
 *
 * Invariant: the acknowledged offset covers only writes that Quoin has, so WAIT on the source waits for Quoin.
 */

import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import type { RespValue } from '../../client/transport/resp-reader.js';
import { isKeyword } from '../../keyspace/arguments.js';
import { ANY_DATABASE, asArray, type Connection, ignoreTransient } from '../redis/connection.js';
import { KeyReader, parsePosition, type ReplicationPosition } from '../redis/key-reader.js';
import { FullSyncNeeded, type ReplicationLink } from '../redis/replication-link.js';
import { UnsupportedKeys } from '../redis/report.js';
import type { ExpiringKeys } from './expiring-keys.js';
import { GroupCounters } from './group-counters.js';
import type { ImportJob } from './job.js';
import { RepairList } from './repair-list.js';
import { listReplicatedKeys, ReplayBatch } from './replay.js';
import { type ReplicatedCommand, ReplicationStream } from './replication-stream.js';
import { admitKey } from './scan-copy.js';
import { checkMasterLink, type MasterPosition } from './source-history.js';
import type { TargetBucket } from './target-bucket.js';
import type { ImportTargets } from './targets.js';

const BATCH_COMMANDS = 1000;
/** How often an idle follower checks whether it has to stop. */
const IDLE_MS = 100;
const NO_LONGER_FOLLOWED = 'the source is no longer followed';

export interface StreamFollowerOptions {
  readonly job: ImportJob;
  readonly targets: ImportTargets;
  /** The follower advances it before each write. */
  readonly position: MasterPosition;
  readonly expiring: ExpiringKeys;
  readonly link: ReplicationLink;
  /** An ordinary connection to the same master. */
  readonly source: Connection;
  readonly isCluster: boolean;
  readonly streamDatabase: number;
}

export class StreamFollower {
  readonly link: ReplicationLink;
  /** The offset up to which Quoin has all writes. */
  appliedOffset: number;
  commandCount = 0;
  readonly #options: StreamFollowerOptions;
  readonly #stream: ReplicationStream;
  readonly #source: KeyReader;
  readonly #quoin: Connection;
  readonly #repairs = new RepairList();
  readonly #groupCounters = new GroupCounters();
  /** Each database has its own batch and connection, so a stream that alternates between databases still gives long pipelines. */
  readonly #batches = new Map<number, ReplayBatch>();
  readonly #connections = new Map<number, Connection>();
  /** Commands without keys, such as PUBLISH, that follow the batches. */
  readonly #forwarded: CommandArgv[] = [];

  constructor(options: StreamFollowerOptions) {
    const { job, link, source, streamDatabase } = options;
    this.#options = options;
    this.link = link;
    this.appliedOffset = link.snapshotOffset;
    this.#stream = new ReplicationStream(link.snapshotOffset, streamDatabase);
    this.#source = new KeyReader(source);
    this.#quoin = job.connections.open(job.quoin);
  }

  /** Resolves once Quoin has all writes that the master had made when `stop` was aborted. */
  async run(stop: AbortSignal): Promise<void> {
    let final: { readonly offset: number; readonly info: RespValue } | undefined;
    let hasRequestedPosition = false;
    for (;;) {
      const isIdle = !(await this.#step());
      if (stop.aborted && (!hasRequestedPosition || isIdle)) {
        hasRequestedPosition = true;
        const [info = null] =
          (await this.#source.connection.send('0', [['INFO', 'replication']]).catch(ignoreTransient)) ?? [];
        const position = parsePosition(info);
        const isKnown = !Number.isNaN(position.offset);
        if (isKnown && this.#isOfStream(position)) final ??= { offset: position.offset, info };
        // A replica without its master does not let the link resume.
        if (isIdle && this.link.outage !== undefined) checkMasterLink(this.link.address, info);
        if (!isKnown && isIdle && !this.link.hasBytes)
          throw new QuoinError(
            'UNREACHABLE',
            `Quoin has all writes that arrived, but ${this.link.address} cannot confirm that these are all`,
            {
              remedy:
                'If Redis was shut down while the lag was 0, nothing is missing. Otherwise run the import again.',
            },
          );
      }
      if (final !== undefined && this.appliedOffset >= final.offset) {
        await this.#groupCounters.copy(this.#source.connection, this.#quoin);
        checkMasterLink(this.link.address, final.info);
        return;
      }
      if (isIdle) await this.link.waitForBytes(IDLE_MS);
    }
  }

  /** Applies the next part of the stream, and returns whether there was any. */
  async #step(): Promise<boolean> {
    this.#options.job.connections.policy.signal.throwIfAborted();
    const bytes = this.link.take();
    for (const command of this.#stream.push(bytes)) await this.#apply(command);
    await this.#sendBatches();
    await this.#repair();
    if (!this.link.hasBytes && this.link.outage === undefined)
      await this.#groupCounters.copy(this.#source.connection, this.#quoin).catch(ignoreTransient);
    this.#repairs.advance(this.#stream.offset);
    if (!this.#repairs.hasStaleKeys) this.appliedOffset = this.#stream.offset;
    this.link.acknowledge(this.appliedOffset);
    return bytes.length > 0;
  }

  #advancePosition(offset: number): void {
    const { position } = this.#options;
    position.replicationId = this.link.replicationId;
    position.offset = Math.max(position.offset ?? 0, offset);
  }

  /**
   * Returns whether the position belongs to the stream being followed. After a restart or a failover the server has another
   * replication id, until the link has resumed with it.
   */
  #isOfStream({ id }: ReplicationPosition): boolean {
    return id === undefined || id === this.link.replicationId;
  }

  async #apply(command: ReplicatedCommand): Promise<void> {
    const { database, name, argv } = command;
    const { job, isCluster } = this.#options;
    this.commandCount++;
    this.#advancePosition(command.offset);
    if (name === 'swapdb') throw new FullSyncNeeded('the source has swapped two databases');
    if (name === 'restore-asking') throw new FullSyncNeeded('the source is migrating slots');
    if (name === 'flushall' || name === 'flushdb') {
      if (isCluster) throw new FullSyncNeeded(`${this.link.address} was flushed`);
      await this.#flush(name === 'flushdb' ? database : undefined);
    } else if (name === 'publish' || name === 'spublish' || name === 'script') this.#forwarded.push(argv);
    else if (name === 'move') {
      for (const changed of [database, Number(String(argv[2]))])
        await this.#markStale(changed, argv.slice(1, 2));
    } else if (name === 'copy' && argv.slice(3).some((arg) => isKeyword(arg, 'DB'))) {
      const target = argv[argv.findLastIndex((arg) => isKeyword(arg, 'DB')) + 1];
      await this.#markStale(Number(String(target)), argv.slice(2, 3));
    } else if (job.destinations.includes(database)) {
      const keys = listReplicatedKeys(command);
      if (keys === undefined) await this.#markStale(database, await this.#requestKeys(command));
      else await this.#replay(command, keys);
    }
  }

  async #replay(command: ReplicatedCommand, keys: readonly Buffer[]): Promise<void> {
    const { database, continues } = command;
    if ((this.#batches.get(database)?.length ?? 0) >= BATCH_COMMANDS && !continues) await this.#sendBatches();
    const bucket = this.#options.targets.claimed.get(database) ?? (await this.#claim(database, keys));
    if (bucket === undefined) return;
    if (!this.#batches.has(database))
      this.#batches.set(database, new ReplayBatch(bucket, this.#repairs, this.#options.expiring));
    this.#groupCounters.observe(bucket, command, keys);
    this.#batches.get(database)?.add(command, keys);
  }

  #connect(database: number): Connection {
    const { job } = this.#options;
    const connection = this.#connections.get(database) ?? job.connections.open(job.quoin);
    this.#connections.set(database, connection);
    return connection;
  }

  async #sendBatches(): Promise<void> {
    const sent = [...this.#batches].map(([database, batch]) => batch.send(this.#connect(database)));
    this.#batches.clear();
    // A failure is thrown only when no write is in flight any more.
    await Promise.allSettled(sent);
    await Promise.all(sent);
    const forwarded = this.#forwarded.splice(0);
    // As in Redis, a message is delivered at most once.
    if (forwarded.length > 0) await this.#quoin.send(ANY_DATABASE, forwarded).catch(ignoreTransient);
  }

  /** Returns undefined if the database is left out. */
  async #claim(database: number, keys: readonly Buffer[]): Promise<TargetBucket | undefined> {
    const { job, targets } = this.#options;
    const bucket = await targets.claim(database);
    if (bucket !== undefined) return bucket;
    if (job.skipsUnsupported)
      job.warn(`leaving out the keys of database ${database}, for which there is no bucket`);
    else {
      const unsupported = new UnsupportedKeys();
      for (const key of keys) unsupported.addWithoutBucket(database, key);
      unsupported.enforce(job, NO_LONGER_FOLLOWED);
    }
    return undefined;
  }

  async #markStale(database: number, keys: readonly Buffer[]): Promise<void> {
    if (keys.length === 0 || !this.#options.job.destinations.includes(database)) return;
    if ((await this.#claim(database, keys)) !== undefined) this.#repairs.markStale(database, keys);
  }

  /** Asks the source for the keys of a command that Quoin does not have. */
  async #requestKeys({ name, argv }: ReplicatedCommand): Promise<Buffer[]> {
    const [reply] = await this.#source.connection.retry('0', [['COMMAND', 'GETKEYS', ...argv]]);
    const keys = asArray(reply).filter((key) => Buffer.isBuffer(key));
    if (keys.length > 0) return keys;
    // These commands remove the keys of whole slots.
    if (/^(sflush|trimslots|cluster)$/.test(name))
      throw new FullSyncNeeded(`the source has run ${name.toUpperCase()}`);
    if (reply instanceof Error && !/no key arguments|Invalid arguments specified/i.test(reply.message))
      throw new QuoinError(
        'NOT_SUPPORTED',
        `cannot find the keys of ${name.toUpperCase()}: ${reply.message}`,
        {
          remedy: 'Allow COMMAND GETKEYS for the user of the source, or import with --scan.',
        },
      );
    this.#options.job.warn(`leaving out the command ${name.toUpperCase()}, which Quoin does not have`);
    return [];
  }

  /** Flushes one database, or all. Buckets that the import has not written to are left alone. */
  async #flush(only: number | undefined): Promise<void> {
    await this.#sendBatches();
    const { targets } = this.#options;
    const buckets = [...targets.claimed.values()].filter(
      ({ database }) => only === undefined || database === only,
    );
    // A key with an unknown outcome cannot be told from a foreign one until it has been written again.
    await this.#repair();
    await targets.checkUnchanged(buckets, 'the flush of the source is not followed');
    for (const bucket of buckets) {
      await bucket.removeKeys(this.#quoin, 'all');
      this.#repairs.markFlushed(bucket.database);
    }
  }

  async #repair(): Promise<void> {
    if (!this.#repairs.hasStaleKeys) return;
    const { job, targets, expiring, isCluster } = this.#options;
    const writer = targets.createWriter(this.#quoin);
    const unsupported = new UnsupportedKeys();
    for (const [database, stale] of this.#repairs.listStale()) {
      const { destination } = targets.claimed.get(database)!;
      for await (const { keys, position } of this.#source.readAtPosition(
        String(database),
        stale,
        isCluster,
      )) {
        if (!this.#isOfStream(position)) break;
        this.#advancePosition(position.offset);
        for (const dumped of keys) {
          const key = admitKey(dumped, destination, unsupported);
          if (key !== undefined) await writer.write(destination.name, expiring.observe(key));
          else if (dumped.key.length <= LIMITS.maxKeyBytes) await writer.remove(destination.name, dumped.key);
          this.#repairs.markCopied(database, dumped.key, position.offset);
        }
      }
    }
    await writer.flush();
    unsupported.enforce(job, NO_LONGER_FOLLOWED);
  }
}
