/**
 * Clients that write new keys and read earlier ones at every node, whatever directory or configuration it was started with.
 *
 * Invariant: no strong read calls an acknowledged key absent. A read of an eventual bucket is strong while r + w > n, and fewer than w
 * replicas of its key have been given empty disks.
 */
import type { BucketSpecification } from '../../src/cluster/map.js';
import { SimulationViolation } from '../checkers/violation.js';
import { expectText } from '../client.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';
import type { SlipWorld } from './world.js';

const FIRST_KEYS_PER_BUCKET = 12;
const MEAN_PAUSE_MS = 80;
const WRITE_RATE = 0.3;
const EVENTUAL_REPLICAS = 3;

export interface WrittenKey {
  readonly bucket: BucketSpecification;
  /** The value equals the key. */
  readonly key: string;
}

/** Returns the keys that a cluster does not serve. It asks every replica of an eventual bucket. */
export async function listMissingKeys(world: SlipWorld, keys: readonly WrittenKey[]): Promise<WrittenKey[]> {
  const r = Math.min(EVENTUAL_REPLICAS, world.cluster.running().length);
  const reads = keys.map(({ bucket, key }) =>
    world.request({ bucket: bucket.name, words: ['get', key], r: bucket.quorum && r }),
  );
  const replies = await world.complete('the final reads', Promise.all(reads));
  return keys.filter(({ key }, index) => expectText(replies[index]!) !== key);
}

export function checkNoneLost(lost: readonly WrittenKey[], where: string): void {
  if (lost[0] === undefined) return;
  const { key, bucket } = lost[0];
  throw new SimulationViolation(
    'acknowledged writes',
    `${lost.length} keys are missing in ${where}, such as ${key} of ${bucket.name}`,
  );
}

export class Witness {
  readonly acknowledged: WrittenKey[] = [];
  /** The nodes that have started with an empty disk. */
  readonly emptied = new Set<string>();
  /** The nodes that the clients connect to. */
  nodes: readonly ClusterNode[];
  operations = 0;
  readonly #world: SlipWorld;
  readonly #buckets: readonly BucketSpecification[];
  readonly #random: SeededRandom;
  #isStopped = false;

  constructor(world: SlipWorld, buckets: readonly BucketSpecification[]) {
    this.#world = world;
    this.nodes = world.nodes;
    this.#buckets = buckets;
    this.#random = world.random.fork('witness');
  }

  /** Writes keys to every bucket, all of which must be accepted. */
  async fill(): Promise<void> {
    const keys = this.#buckets.flatMap((bucket) =>
      Array.from({ length: FIRST_KEYS_PER_BUCKET }, () => ({ bucket, key: this.#random.hex(6) })),
    );
    const writes = keys.map(({ bucket, key }) =>
      this.#world.request({ bucket: bucket.name, words: ['set', key, key] }),
    );
    await this.#world.complete('writes to every bucket', Promise.all(writes));
    this.acknowledged.push(...keys);
  }

  /** No request waits for an earlier one, so a group that is down does not hide the others. */
  start(): void {
    const { cluster } = this.#world;
    cluster.later(this.#random.exponential(MEAN_PAUSE_MS), () => {
      if (this.#isStopped) return;
      const operation = this.#random.chance(WRITE_RATE) ? this.#write() : this.#read();
      operation.catch((error: unknown) => cluster.report(error));
      this.start();
    });
  }

  /** Stops the clients, and returns the acknowledged keys that the cluster does not serve. */
  async finish(): Promise<WrittenKey[]> {
    this.#isStopped = true;
    await this.fill();
    const missing = await listMissingKeys(this.#world, [...this.acknowledged]);
    for (const written of missing) this.#checkAbsence(written, 'the healed cluster');
    return missing;
  }

  async #write(): Promise<void> {
    const [bucket, key] = [this.#random.pick(this.#buckets), this.#random.hex(6)];
    const node = this.#random.pick(this.nodes);
    const { kind } = await this.#world.attempt(node, { bucket: bucket.name, words: ['set', key, key] });
    if (kind !== 'reply') return;
    this.operations++;
    this.acknowledged.push({ bucket, key });
  }

  async #read(): Promise<void> {
    const written = this.#random.pick(this.acknowledged);
    const { bucket, key } = written;
    const node = this.#random.pick(this.nodes);
    const result = await this.#world.attempt(node, { bucket: bucket.name, words: ['get', key] });
    if (result.kind !== 'reply') return;
    this.operations++;
    if (expectText(result.reply) !== key) this.#checkAbsence(written, node.id);
  }

  #checkAbsence({ bucket: { name, quorum }, key }: WrittenKey, reader: string): void {
    const { cluster } = this.#world;
    if (quorum !== undefined) {
      const { r = 1, w = 1 } = quorum;
      const emptied = cluster.getReplicas(key, EVENTUAL_REPLICAS).filter((id) => this.emptied.has(id));
      if (r + w <= EVENTUAL_REPLICAS || emptied.length >= w) return;
    }
    throw new SimulationViolation(
      'strong reads',
      `${reader} calls the acknowledged key ${key} of ${name} absent (at ${Math.round(cluster.nowMs)} ms)`,
    );
  }
}
