/**
 * A cluster for tests of restores: one state machine behind the interfaces that `restoreFile` uses. Between the commands of a restore
 * it does what a real cluster may do, as a seed decides: time passes, the leader deletes what has expired, and pipelines are
 * reordered or repeated.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SeededRandom } from '../../../sim/env/random.js';
import { bucketJson } from '../../../src/api/http/routes/buckets.js';
import type { JsonObject } from '../../../src/base/encoding/json-values.js';
import { invariant, QuoinError } from '../../../src/base/errors.js';
import { RESTORE_RUNS_LEVEL } from '../../../src/base/restore-mark.js';
import { Commands } from '../../../src/cli/clients/resp-commands.js';
import type { CommandArgv } from '../../../src/client/transport/resp-client.js';
import type { RespValue } from '../../../src/client/transport/resp-reader.js';
import { buildBucket, isRejection } from '../../../src/cluster/bucket-policy.js';
import { levelTooLow } from '../../../src/commands/command-levels.js';
import { parseBucket } from '../../../src/config/index.js';
import { encodeBucket } from '../../../src/keyspace/bucket-codec.js';
import { ErrorReply, type Reply } from '../../../src/keyspace/reply.js';
import type { BucketDescription } from '../../../src/keyspace/types.js';
import { ChunkedWrite, needsChunking } from '../../../src/node/routing/chunked-write.js';
import {
  checkWorkerCommand,
  planFenceRenewal,
} from '../../../src/replication/log/replica/writes/restore-fence.js';
import type { Request } from '../../../src/replication/request.js';
import { BackupEncoder } from '../../../src/services/backup/format.js';
import type { GroupCopy } from '../../../src/store/machine/record-copies.js';
import { removeLeftOvers } from '../../support/elements.js';
import { bytes, command, TestMachine, type Word } from '../../support/nodes/test-machine.js';

const NOWHERE = { host: '127.0.0.1', port: 1, username: '', password: '' };
const MEMBERS = ['n1', 'n2', 'n3'];

/** Returns the bucket that the cluster map gets for the properties of a request. */
export function describeBucket(id: number, properties: JsonObject): BucketDescription {
  const specification = parseBucket(properties);
  const described = buildBucket(id, specification, MEMBERS.length);
  if (isRejection(described)) throw new Error(described.message);
  return specification.keys === 'together' ? { ...described, slot: id } : described;
}

export class RestoreCluster {
  readonly store = new TestMachine({ buckets: [] });
  readonly buckets = new Map<string, BucketDescription>();
  readonly map = { groups: [{ id: 1, members: MEMBERS }] };
  readonly commands: Commands = new ClusterCommands(this, '');
  readonly random: SeededRandom;
  /** The connection breaks after this many more pipelines. */
  pipelinesLeft = Number.POSITIVE_INFINITY;

  constructor(random: SeededRandom) {
    this.random = random;
  }

  createBucket(properties: JsonObject): BucketDescription {
    const bucket = describeBucket(this.buckets.size + 1, properties);
    this.buckets.set(bucket.name, bucket);
    this.store.control('quoin.open-bucket', encodeBucket(bucket));
    return bucket;
  }

  /** The routes of the HTTP API that list and create buckets. */
  request(method: string, _path: string, body?: JsonObject): Promise<JsonObject> {
    const answer =
      method === 'GET'
        ? { buckets: [...this.buckets.values()].map(bucketJson) }
        : bucketJson(this.createBucket(body!));
    return Promise.resolve(answer);
  }

  /** Runs a command as a leader does, and sends a large value in chunks as the router does. */
  run(bucketName: string, name: string, ...words: Word[]): Reply {
    const bucket = this.buckets.get(bucketName)!;
    this.store.bucketId = bucket.id;
    let answer: Reply = null;
    const request: Request = {
      definition: command(name),
      bucket,
      args: words.map(bytes),
      completion: { complete: (reply) => (answer = reply) },
      consistency: 'linearizable',
      ordered: false,
      session: undefined,
    };
    if (name === 'QUOIN.RESTORERUN' && this.store.level < RESTORE_RUNS_LEVEL)
      return levelTooLow(request.definition, this.store.level);
    if (!needsChunking(request)) {
      const logged = { ...request, bucketId: bucket.id };
      const renewal = planFenceRenewal(this.store.machine, logged);
      const reply = checkWorkerCommand(this.store.machine, logged) ?? this.store.run(name, ...words);
      if (renewal !== undefined) this.store.write(renewal.definition, renewal.args);
      return reply;
    }
    const write = new ChunkedWrite(request, this.random);
    for (let next = write.next(); next !== undefined; next = write.next())
      next.completion.complete(this.store.write(next.definition, next.args));
    const last = write.cleanUp();
    if (last !== undefined) this.store.write(last.definition, last.args);
    return answer;
  }
}

class ClusterCommands extends Commands {
  readonly #cluster: RestoreCluster;
  readonly #bucket: string;

  constructor(cluster: RestoreCluster, bucket: string) {
    super({ seeds: [NOWHERE], clusterId: undefined, timeoutMs: 1000 });
    this.#cluster = cluster;
    this.#bucket = bucket;
    // It never connects.
    this.close();
  }

  override in(bucket: string): Commands {
    return new ClusterCommands(this.#cluster, bucket);
  }

  #send([name, ...words]: CommandArgv): Reply {
    return this.#cluster.run(this.#bucket, String(name), ...words.map((word) => Buffer.from(word)));
  }

  #run(words: CommandArgv): Reply {
    const reply = this.#send(words);
    if (reply instanceof ErrorReply) throw new QuoinError(reply.code, reply.text);
    return reply;
  }

  override read(...words: CommandArgv): Promise<RespValue> {
    const { nowMs } = this.#cluster.store;
    if (words[0] === 'TIME')
      return Promise.resolve([Math.floor(nowMs / 1000), (nowMs % 1000) * 1000].map(bytes));
    const reply = this.#run(words);
    if (words[0] === 'SCAN') return Promise.resolve(reply as RespValue);
    return Promise.resolve(typeof reply === 'number' || Buffer.isBuffer(reply) ? reply : null);
  }

  override async write(...words: CommandArgv): Promise<RespValue> {
    return await this.read(...words);
  }

  override async writeIdempotent(commands: readonly CommandArgv[]): Promise<void> {
    const { random, store } = this.#cluster;
    for (let waits = random.integer(4); waits > 0; waits--) await Promise.resolve();
    if (this.#cluster.pipelinesLeft-- <= 0) throw new QuoinError('UNREACHABLE', 'the connection was closed');
    for (let sends = random.integer(5) === 0 ? 2 : 1; sends > 0; sends--) {
      // A rejected command does not stop its pipeline.
      let rejection: ErrorReply | undefined;
      for (const words of commands) {
        const reply = this.#send(words);
        if (reply instanceof ErrorReply) rejection ??= reply;
        if (random.integer(commands.length) >= 2) continue;
        store.nowMs += random.integer(1000);
        removeLeftOvers(store);
      }
      if (rejection !== undefined) throw new QuoinError(rejection.code, rejection.text);
    }
  }
}

/** Copies one bucket as a node does for `quoin backup`, or for `quoin archive` if `follows` is set. */
export class BackupWriter {
  readonly #encoder = new BackupEncoder();
  readonly #copy: GroupCopy;
  readonly #store: TestMachine;
  readonly #follows: boolean;
  readonly #startMs: number;
  readonly #parts: Buffer[];
  #moment = 0;

  constructor(store: TestMachine, bucket: BucketDescription, follows: boolean) {
    this.#store = store;
    this.#follows = follows;
    this.#startMs = store.nowMs;
    this.#copy = store.machine.beginCopy(new Set([bucket.id]), 0, follows);
    const head = { id: `backup-${store.index}`, cluster: 'quoin', quoin: '0.3.0', atMs: store.nowMs };
    this.#parts = this.#encoder.metadata({ ...head, buckets: [bucket] });
  }

  #takeBlocks(): void {
    for (let block = this.#copy.take(); block !== undefined; block = this.#copy.take())
      this.#parts.push(
        ...(this.#follows
          ? this.#encoder.changes(0, block.moment, block.records, block.bytes)
          : this.#encoder.records(0, block.records, block.bytes)),
      );
    invariant(this.#copy.failure === undefined, 'the copy has failed');
  }

  /** Adds the current time as a restore point of the archive. */
  markMoment(): void {
    this.#copy.mark(++this.#moment);
    this.#takeBlocks();
    if (this.#moment === 1) this.#parts.push(...this.#encoder.moment({ moment: 0, atMs: this.#startMs }));
    this.#parts.push(...this.#encoder.moment({ moment: this.#moment, atMs: this.#store.nowMs }));
  }

  /** Writes the file, and returns the path to restore from. */
  save(folder: string): string {
    this.#takeBlocks();
    if (!this.#follows) this.#parts.push(...this.#encoder.end());
    const name = new Date(this.#startMs).toISOString().replaceAll(/[-:.]/g, '');
    const file = join(folder, this.#follows ? `${name}.follow.quoin` : `${name}.quoin`);
    writeFileSync(file, Buffer.concat(this.#parts));
    return this.#follows ? folder : file;
  }
}
