/**
 * The owner of a directory reads keys, ranges, a hash and an index, while another client writes them. Meanwhile the node takes
 * checkpoints and is killed, the machine sleeps, and its wall clock is stepped. The checker `local reads` compares each read with a model.
 */
import { decodeIndexPage } from '../../src/base/encoding/index-page.js';
import { QuoinError } from '../../src/base/errors.js';
import { toEntriesRequest } from '../../src/client/bucket/arguments.js';
import type { WorkerTransport } from '../../src/embed/worker-transport.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import { SeededRandom } from '../env/random.js';
import type { RunUntil, Scenario } from '../scenario.js';
import { DirectoryOwner } from './directory-owner.js';
import { LocalReadModel, type ModelRecord, type ObservedRead } from './local-read-model.js';

export interface LocalReadOptions {
  /** How often the node starts. */
  readonly lives: number;
  readonly lifeMs: number;
  /** The counter of the revisions wraps after this many changes. */
  readonly lastRevision?: number;
}

const IDS = ['0', '1', '2', '3'];
const KEYS = IDS.map((id) => `key:${id}`);
const HASH = 'hash';
const INDEX = 'table:users:index:byName:';
const toRowKey = (id: string): string => `table:users:row:${id}`;
const READERS = 3;
const [READ_PAUSE_MS, WRITE_PAUSE_MS, CLOCK_FAULT_MS] = [4, 30, 700];
const START_WITHIN_MS = 30_000;

type DrawnWrite = [words: string[], change: (state: Map<string, ModelRecord>) => void, ttlMs?: number];
type Observation = Pick<ObservedRead, 'values' | 'expiresAtMs'>;

class LocalReadRun {
  readonly #cluster: SimulatedCluster;
  readonly #node: ClusterNode;
  readonly #random: SeededRandom;
  readonly #model = new LocalReadModel();
  #writes = 0;
  #wallSteps = 0;
  #isOver = false;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
    this.#node = cluster.nodes[0]!;
    this.#random = new SeededRandom(`local-reads/${cluster.nowMs}`);
  }

  get #monotonicMs(): number {
    const { originMs, rate } = this.#node.machine.clock;
    return originMs + this.#cluster.nowMs * rate;
  }

  async play(until: RunUntil, { lives, lifeMs, lastRevision }: LocalReadOptions): Promise<void> {
    const [cluster, node] = [this.#cluster, this.#node];
    const owners: DirectoryOwner[] = [];
    this.#write();
    while (owners.length < lives) {
      const owner = new DirectoryOwner(node, this.#random.fork(`owner/${owners.length}`), lastRevision);
      // Every other life ends in a checkpoint, which the next one completes while it serves.
      if (owners.push(owner) % 2 === 0) await until(() => node.storage.hasRedo, lifeMs);
      cluster.kill(node, this.#random.pick(['keep', 'lose'] as const));
      this.#model.forgetExpiry();
      node.overrides = {
        configure: (configuration) => configuration,
        adaptEnv: (env) => owner.adaptEnv(env),
      };
      cluster.start(node);
      await until(() => node.server !== undefined, START_WITHIN_MS);
      const transport = owner.connect(node.server!);
      for (let reader = 0; reader < READERS; reader++)
        this.#keepReading(owner, transport).catch((error: unknown) => cluster.report(error));
      this.#disturbClocks(owner);
      await until(() => false, lifeMs);
    }
    this.#isOver = true;
    delete node.overrides;
    if (!owners.some(({ counters }) => counters.fromFile > 0 && counters.local > counters.fromFile / 4))
      throw new SimulationViolation('scenario', 'not reached: local reads');
  }

  #disturbClocks(owner: DirectoryOwner): void {
    owner.clock.setTimer(this.#random.exponential(CLOCK_FAULT_MS), () => {
      if (this.#isOver) return;
      const { clock } = this.#node.machine;
      const lengthMs = this.#random.pick([400, 5000]);
      if (this.#random.chance(0.5)) {
        // A real monotonic clock counts a sleep.
        clock.originMs += lengthMs;
        clock.sleptMs += lengthMs;
      } else {
        clock.skewMs += this.#random.pick([lengthMs, -lengthMs]);
        this.#wallSteps++;
      }
      this.#disturbClocks(owner);
    });
  }

  /** Each write can be repeated, since a kill hides its outcome. */
  #drawWrite(record: ModelRecord): DrawnWrite {
    const random = this.#random;
    const [key, id, name] = [random.pick(KEYS), random.pick(IDS), random.pick(IDS)];
    const { value } = record;
    if (random.chance(0.04)) return [['flushdb'], (state) => state.clear()];
    const ttlMs = random.between(60, 600) | 0;
    const entry = { value: JSON.stringify(id) };
    return random.pick<DrawnWrite>([
      [['set', key, value], (state) => state.set(key, record)],
      [['set', key, value, 'PX', String(ttlMs)], (state) => state.set(key, record), ttlMs],
      [['del', key], (state) => state.delete(key)],
      [['hset', HASH, id, value], (state) => state.set(`${HASH}/${id}`, record)],
      [
        ['hsetex', HASH, 'PX', String(ttlMs), 'FIELDS', '1', id, value],
        (state) => state.set(`${HASH}/${id}`, record),
        ttlMs,
      ],
      [['set', toRowKey(id), value, 'PX', String(ttlMs)], (state) => state.set(toRowKey(id), record), ttlMs],
      [
        ['mset', INDEX + name, entry.value, toRowKey(id), value],
        (state) => state.set(INDEX + name, entry).set(toRowKey(id), record),
      ],
    ]);
  }

  #write(): void {
    if (this.#isOver) return;
    const record: ModelRecord = { value: `value ${++this.#writes}` };
    const [[command, ...words], change, ttlMs] = this.#drawWrite(record);
    const expiry = { earliestMs: this.#monotonicMs + (ttlMs ?? 0), latestMs: Number.POSITIVE_INFINITY };
    if (ttlMs !== undefined) record.expiry = expiry;
    const acknowledge = this.#model.begin(change);
    const args = words.map((word) => Buffer.from(word));
    const attempt = { command: command!, bucket: 'default', args, session: undefined, home: undefined };
    const send = (): void =>
      this.#cluster.attemptAt(
        this.#node,
        { ...attempt, consistency: 'linearizable', timeoutMs: START_WITHIN_MS },
        ({ kind }) => {
          if (kind === 'reply') {
            expiry.latestMs = this.#monotonicMs + (ttlMs ?? 0);
            acknowledge();
          }
          this.#cluster.later(
            this.#random.exponential(WRITE_PAUSE_MS),
            kind === 'reply' ? () => this.#write() : send,
          );
        },
      );
    send();
  }

  async #keepReading(owner: DirectoryOwner, transport: WorkerTransport): Promise<void> {
    while (!this.#isOver) {
      const [{ floor }, beganMs, wallSteps] = [this.#model, this.#monotonicMs, this.#wallSteps];
      const observed = await this.#read(owner, transport).catch((error: unknown) => {
        if (!(error instanceof QuoinError && error.retriable)) throw error;
      });
      if (observed !== undefined) {
        const expiresAtMs = wallSteps === this.#wallSteps ? observed.expiresAtMs : undefined;
        const violation = this.#model.check({
          ...observed,
          expiresAtMs,
          floor,
          beganMs,
          endedMs: this.#monotonicMs,
        });
        if (violation !== undefined) throw new SimulationViolation('local reads', violation);
      }
      await new Promise<void>((resolve) =>
        owner.clock.setTimer(this.#random.exponential(READ_PAUSE_MS), resolve),
      );
    }
  }

  #read(owner: DirectoryOwner, transport: WorkerTransport): Promise<Observation> {
    const random = this.#random;
    return random.pick([
      () => readKey(owner, transport, random.pick(KEYS)),
      () => readKey(owner, transport, toRowKey(random.pick(IDS))),
      () => readRange(transport),
      () => readHash(transport),
      () => readIndex(transport, [INDEX + random.pick(IDS)]),
      () => readIndex(transport, [INDEX, INDEX, '', 'up', '10']),
    ])();
  }
}

const toAbsent = (keys: readonly string[]) =>
  new Map<string, string | undefined>(keys.map((key) => [key, undefined]));

function runCommand(transport: WorkerTransport, name: string, words: readonly string[]) {
  const args = words.map((word) => Buffer.from(word));
  return transport.runCommand({ name, key: args[0]!, args, isWrite: false });
}

async function readKey(
  { clock }: DirectoryOwner,
  transport: WorkerTransport,
  key: string,
): Promise<Observation> {
  const entry = await transport.call('getEntry', key, {});
  const expiresAtMs = entry?.expiresAt && entry.expiresAt.getTime() - clock.wallMs() + clock.monotonicMs();
  return { values: new Map([[key, entry?.value.toString()]]), expiresAtMs };
}

async function readRange(transport: WorkerTransport): Promise<Observation> {
  const values = toAbsent(KEYS);
  const { items } = await transport.listEntries(toEntriesRequest({ prefix: 'key:' }), 10);
  for (const { key, value } of items) values.set(key, value.toString());
  return { values };
}

async function readHash(transport: WorkerTransport): Promise<Observation> {
  const values = toAbsent(IDS.map((id) => `${HASH}/${id}`));
  const parts = ((await runCommand(transport, 'HGETALL', [HASH])) as readonly Buffer[]).map(String);
  for (let at = 0; at < parts.length; at += 2) values.set(`${HASH}/${parts[at]}`, parts[at + 1]);
  return { values };
}

async function readIndex(transport: WorkerTransport, words: readonly string[]): Promise<Observation> {
  const reply = (await runCommand(transport, 'QUOIN.READ-INDEX', words)) as readonly [Buffer, number] | null;
  if (reply === null) return { values: new Map() };
  const values = toAbsent(words.length === 1 ? words : IDS.map((name) => INDEX + name));
  for (const { key, entry, row } of decodeIndexPage(...reply).entries) {
    values.set(key.toString(), entry.value.toString());
    values.set(
      toRowKey(JSON.parse(entry.value.toString()) as string),
      typeof row === 'object' ? row.value.toString() : undefined,
    );
  }
  return { values };
}

/** The cluster must have one node, whose bucket `default` is as shipped. */
export function readLocally(options: LocalReadOptions): Scenario {
  return (cluster, until) => new LocalReadRun(cluster).play(until, options);
}
