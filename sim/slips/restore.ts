/**
 * An operator replaces `default` by a backup without stopping its clients. The restore may be interrupted, and is then repeated.
 * Afterwards late copies of its writes arrive.
 *
 * Invariants:
 * - the bucket ends with all of the backup, and with each acknowledged write that began after the restore's flush;
 * - where the bucket can hold tables and queues, no duplicate passes a unique index, and each job that was added after the flush runs.
 */
import { type ErrorCode, QuoinError } from '../../src/base/errors.js';
import { createSchema } from '../application/application.js';
import { ApplicationInstance } from '../application/instance.js';
import { ApplicationWorld } from '../application/world.js';
import { TimeRules } from '../checkers/time-rules.js';
import type { Operator } from './operator.js';
import { runRestore, SlowCommands } from './restore-commands.js';
import { checkNoneLost, listMissingKeys, Witness, type WrittenKey } from './witness.js';
import type { SlipWorld } from './world.js';

const FIRST_ROWS = 8;
const MEAN_PAUSE_MS = 40;
const CHECKER = 'restore';

/** Resolves to undefined if the call is rejected with one of these codes. */
async function allowErrors<Result>(
  call: Promise<Result>,
  ...codes: ErrorCode[]
): Promise<Result | undefined> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof QuoinError && codes.includes(error.code)) return undefined;
    throw error;
  }
}

/** The real client, with a table and a queue. */
class Shop {
  readonly instance: ApplicationInstance;
  readonly #world: SlipWorld;
  readonly #users;
  readonly #jobs;
  /** When each acknowledged write began, by the id of its row or the value of its job. */
  readonly #rowsMs = new Map<string, number>();
  readonly #jobsMs = new Map<string, number>();
  readonly #ran = new Set<string>();

  constructor(world: SlipWorld) {
    const { cluster, scheduler, random } = world;
    const { swarm } = world.setup;
    const setting = { cluster, scheduler, swarm, timeRules: new TimeRules(cluster, swarm) };
    this.#world = world;
    this.instance = new ApplicationInstance(new ApplicationWorld(setting), 'shop', random.fork('shop'));
    const user = createSchema<{ id: string; email: string }>((row) => row);
    const job = createSchema<string>((value) => value);
    this.#users = this.instance.bucket.table('users', user, { key: ['id'], unique: { byEmail: ['email'] } });
    this.#jobs = this.instance.bucket.queue('mail', job);
  }

  /** Writes the rows and jobs that the backup will have. No flush excuses their loss. */
  async fill(): Promise<void> {
    for (let number = 0; number < FIRST_ROWS; number++) {
      const id = String(number);
      await Promise.all([this.#users.insert({ id, email: id }), this.#jobs.add(id)]);
      for (const writes of [this.#rowsMs, this.#jobsMs]) writes.set(id, Number.POSITIVE_INFINITY);
    }
  }

  startWorker(): void {
    this.#jobs.work(({ value }) => void this.#ran.add(value), { concurrency: 4, onError: () => {} });
  }

  async write(): Promise<void> {
    const { random } = this.instance;
    const { nowMs } = this.#world.cluster;
    const [id, email] = [random.hex(6), String(random.integer(FIRST_ROWS))];
    const [row, job, duplicate] = await Promise.all([
      allowErrors(this.#users.insert({ id, email: id }), 'RESTORING'),
      allowErrors(this.#jobs.add(id), 'RESTORING'),
      allowErrors(this.#users.insert({ id: `${id}-twin`, email }), 'RESTORING', 'CONDITION_FAILED'),
    ]);
    this.instance.require(duplicate === undefined, CHECKER, `a second row has the unique email ${email}`);
    if (row !== undefined) this.#rowsMs.set(id, nowMs);
    if (job === undefined) this.#world.count('fencedWrites');
    else this.#jobsMs.set(id, nowMs);
  }

  async audit(flushedAtMs: number): Promise<void> {
    const listDue = (writes: ReadonlyMap<string, number>): string[] =>
      [...writes].flatMap(([id, beganMs]) => (beganMs > flushedAtMs ? [id] : []));
    await this.#world.reach('every accepted job has run', () =>
      listDue(this.#jobsMs).every((id) => this.#ran.has(id)),
    );
    const reads = listDue(this.#rowsMs).map(async (id) => {
      const row = await this.#users.index('byEmail').get(id);
      this.instance.require(row !== undefined, CHECKER, `the acknowledged row ${id} is missing`);
    });
    await this.#world.complete('the reads of all rows', Promise.all(reads));
  }
}

function takeBackup(world: SlipWorld): Promise<Buffer> {
  return world.administer('the backup', async ({ admin }) => {
    const chunks: Buffer[] = [];
    for await (const chunk of admin.backups.make({ buckets: ['default'] })) chunks.push(Buffer.from(chunk));
    return Buffer.concat(chunks);
  });
}

/** Resolves to the time of the last flush. */
async function replaceBucket(world: SlipWorld, backup: Buffer): Promise<number> {
  const commands = new SlowCommands(world);
  if (world.random.chance(0.5)) {
    commands.pipelinesLeft = world.random.integer(20);
    await allowErrors(runRestore(world, backup, commands), 'CLOSED');
    if (commands.pipelinesLeft < 0) world.count('interruptedRestores');
    await world.pass(500);
    commands.pipelinesLeft = Number.POSITIVE_INFINITY;
  }
  await runRestore(world, backup, commands);
  await world.complete('the late writes of the restore', commands.wake());
  return commands.flushedAtMs;
}

async function restoreBesideClients(world: SlipWorld, shop: Shop | undefined): Promise<void> {
  const { cluster, random } = world;
  const bucket = world.setup.buckets[0]!;
  const backedUp = new Witness(world, [bucket]);
  await backedUp.fill();
  if (shop !== undefined) await world.complete('the first rows', shop.fill());
  // A write with w = 1 must reach the replica that the backup reads.
  await world.pass(300);
  const backup = await takeBackup(world);

  const written: (WrittenKey & { readonly beganMs: number })[] = [];
  const stop = new AbortController();
  const load = async (): Promise<void> => {
    while (!stop.signal.aborted) {
      const [key, beganMs] = [random.hex(6), cluster.nowMs];
      await Promise.all([world.request({ bucket: bucket.name, words: ['set', key, key] }), shop?.write()]);
      written.push({ bucket, key, beganMs });
      await world.sleep(random.exponential(MEAN_PAUSE_MS));
    }
  };
  shop?.startWorker();
  const loading = load().catch((error: unknown) => cluster.report(error));
  const flushedAtMs = await replaceBucket(world, backup);
  await world.pass(300);
  stop.abort();
  await world.complete('the load', loading);

  const due = [...backedUp.acknowledged, ...written.filter(({ beganMs }) => beganMs > flushedAtMs)];
  checkNoneLost(await listMissingKeys(world, due), 'the restored bucket');
  await shop?.audit(flushedAtMs);
}

export async function restoreUnderLoad({ world, witness }: Operator): Promise<WrittenKey[]> {
  const shop = world.setup.buckets[0]?.keys === 'together' ? new Shop(world) : undefined;
  await restoreBesideClients(world, shop).finally(() => shop?.instance.kill());
  return await witness.finish();
}
