import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { patchMethod, undoAll } from '../../sim/patch.js';
import { asError } from '../../src/base/errors.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { Node } from '../../src/node/node.js';
import { toGroupId } from '../../src/replication/log/log-protocol.js';
import { OpenCuts } from '../../src/replication/log/replica/open-cuts.js';
import { WriteHold } from '../../src/replication/log/replica/write-hold.js';
import { BackupCalls } from '../../src/services/backup/calls.js';
import { type BackupMetadata, type BackupRecord, readBackup } from '../../src/services/backup/format.js';
import { GroupCopy } from '../../src/store/machine/record-copies.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { bytes, command, plain } from '../support/nodes/test-machine.js';

interface Backup {
  readonly head: BackupMetadata;
  readonly records: readonly BackupRecord[];
}

/** `betweenChunks`: what happens while the backup is being read. */
async function backupOf(
  world: NodeWorld,
  node: Node,
  buckets?: readonly string[],
  betweenChunks: () => Promise<void> = async () => undefined,
): Promise<Backup> {
  async function* chunks(): AsyncGenerator<Buffer> {
    for await (const chunk of node.admin.backups.make({ buckets })) {
      yield chunk;
      await betweenChunks();
    }
  }
  const read = async (): Promise<Backup> => {
    let head: BackupMetadata | undefined;
    const records: BackupRecord[] = [];
    for await (const chunk of readBackup(chunks())) {
      if (chunk.kind === 'head') head = chunk.metadata;
      else if (chunk.kind === 'records') records.push(...chunk.records);
    }
    return { head: head!, records };
  };
  return await world.settled(read());
}

function valuesIn({ records }: Backup): Map<string, string> {
  const values = new Map(records.map(({ key, value }) => [key.toString(), value.toString()]));
  expect(values.size, 'each key is there once').toBe(records.length);
  return values;
}

const KEYS = 24;

/**
 * Writes 1, 2, 3, ... to keys of all groups in turn, each after the one before was acknowledged. So a backup with n has all
 * earlier ones.
 */
class Chain {
  readonly #world: NodeWorld;
  readonly #name: string;
  readonly #random: SeededRandom;
  acknowledged = 0;
  isEnding = false;
  ended = Promise.resolve();

  constructor(world: NodeWorld, name: string) {
    this.#world = world;
    this.#name = name;
    this.#random = new SeededRandom(name);
  }

  start(): this {
    this.ended = this.#work();
    return this;
  }

  async #work(): Promise<void> {
    while (!this.isEnding) {
      const next = this.acknowledged + 1;
      if (await this.#write(`${this.#name}:${next % KEYS}`, String(next))) this.acknowledged = next;
    }
  }

  /** Resolves to false after a timeout or an error. No other client writes the key, so the write can be retried. */
  #write(key: string, value: string): Promise<boolean> {
    const node = this.#random.pick([...this.#world.nodes.values()]);
    return new Promise((resolve) => {
      // A node that has crashed answers nothing.
      const deadline = this.#world.scheduler.schedule(15_000, undefined, () => resolve(false));
      node.data.submit({
        definition: command('SET'),
        bucket: node.data.bucketByName('default')!,
        args: [bytes(key), bytes(value)],
        completion: {
          complete: (reply) => {
            deadline.cancel();
            resolve(plain(reply) === '+OK');
          },
        },
        consistency: 'linearizable',
        ordered: false,
        session: undefined,
      });
    });
  }

  /** Returns the problems of a backup that began after `acknowledgedBefore` writes were acknowledged. */
  check(values: ReadonlyMap<string, string>, acknowledgedBefore: number): string[] {
    const found = Array.from({ length: KEYS }, (_, key) => Number(values.get(`${this.#name}:${key}`) ?? 0));
    const newest = Math.max(...found);
    const problems = found.flatMap((value, key) => {
      const expected = newest - ((((newest - key) % KEYS) + KEYS) % KEYS);
      return value === Math.max(0, expected) ? [] : [`${key} is ${value} where ${newest} is there`];
    });
    return newest < acknowledgedBefore ? [...problems, `${acknowledgedBefore} is missing`] : problems;
  }
}

/** Messages to some groups take longer than a write does. */
function delayCuts(world: NodeWorld): () => void {
  return patchMethod(
    BackupCalls.prototype,
    'send',
    (original) =>
      async function (this: BackupCalls, to, request, timeoutMs) {
        if (request.ask === 'cut')
          await new Promise<void>((resolve) => {
            world.scheduler.schedule(4 * toGroupId(request.group), undefined, resolve);
          });
        return await original.call(this, to, request, timeoutMs);
      },
  );
}

/** What a node's stream that follows the cluster holds at its first moments. */
async function followed(node: Node, moments: number): Promise<Map<string, string>[]> {
  const records: BackupRecord[] = [];
  const values: Map<string, string>[] = [];
  for await (const chunk of readBackup(node.admin.backups.make({ everyMs: 20 }))) {
    if (chunk.kind === 'records') records.push(...chunk.records);
    if (chunk.kind !== 'moment') continue;
    const { moment } = chunk.moment;
    const state = new Map<string, string>();
    for (const record of records.filter((candidate) => candidate.moment <= moment))
      if (record.isRemoved) state.delete(record.key.toString());
      else state.set(record.key.toString(), record.value.toString());
    if (values.push(state) === moments) break;
  }
  return values;
}

interface Outcome {
  readonly problems: readonly string[];
  readonly finished: number;
}

/** `between`: what happens after each backup has begun. */
async function backUpUnderLoad(
  seed: string,
  backups: number,
  between: (world: NodeWorld, backup: number) => Promise<void> = async () => undefined,
  bucket: BucketSpecification = SPREAD_BUCKET,
): Promise<Outcome> {
  const world = new NodeWorld(seed, 3, { keys: 'spread' });
  await world.startAll({ buckets: [bucket] });
  undos.push(delayCuts(world));
  const chains = Array.from({ length: 4 }, (_, i) => new Chain(world, `${seed}/${i}`).start());
  await world.until('there are writes', () => chains.every(({ acknowledged }) => acknowledged > KEYS));
  const problems: string[] = [];
  let finished = 0;
  for (let i = 0; i < backups; i++) {
    const before = chains.map(({ acknowledged }) => acknowledged);
    let hasBegun = false;
    const betweenChunks = async (): Promise<void> => {
      if (!hasBegun) await between(world, i);
      hasBegun = true;
      await world.pass(2);
    };
    const backup = await backupOf(world, world.nodes.get(0)!, undefined, betweenChunks).catch(asError);
    if (backup instanceof Error) {
      expect(backup).toMatchObject({ code: 'BACKUP_FAILED' });
      continue;
    }
    finished++;
    const values = valuesIn(backup);
    for (const [index, chain] of chains.entries()) problems.push(...chain.check(values, before[index]!));
  }
  for (const chain of chains) chain.isEnding = true;
  await world.settled(Promise.all(chains.map(({ ended }) => ended)));
  return { problems, finished };
}

let undos: (() => void)[] = [];
afterEach(() => {
  undoAll(undos)();
  undos = [];
});

describe('a backup', () => {
  test('holds one moment of a linearizable bucket while clients write', async () => {
    expect(await backUpUnderLoad('moment', 2)).toEqual({ problems: [], finished: 2 });
  });

  describe('of a bucket that every member of a group writes to', () => {
    const backUp = (): Promise<Outcome> =>
      backUpUnderLoad('open moment', 2, undefined, { ...SPREAD_BUCKET, replication: 'mencius' });

    test('holds one moment', async () => {
      expect(await backUp()).toEqual({ problems: [], finished: 2 });
    });

    test('is inconsistent if members respond before all logs are cut', async () => {
      undos.push(
        patchMethod(OpenCuts.prototype, 'respond', () => (request, reply) => {
          request.respond(reply);
        }),
      );
      expect((await backUp()).problems).not.toEqual([]);
    });
  });

  test('is inconsistent if groups resume writing before all have stopped', async () => {
    undos.push(
      patchMethod(WriteHold.prototype, 'isHolding', () => () => false),
      patchMethod(WriteHold.prototype, 'take', () => () => true),
    );
    expect((await backUpUnderLoad('moment', 2)).problems).not.toEqual([]);
  });

  test('fails when what is overwritten is not kept', async () => {
    undos.push(patchMethod(GroupCopy.prototype, 'changing', () => () => undefined));
    expect(await backUpUnderLoad('moment', 2)).toEqual({ problems: [], finished: 0 });
  });

  test('fails when a block is lost between its source and its node', async () => {
    const world = new NodeWorld('lost block', 1, { keys: 'spread' });
    const [node] = await world.startAll();
    await world.run(node!, ['SET', 'key', 'value']);
    undos.push(
      patchMethod(
        BackupCalls.prototype,
        'send',
        (original) =>
          async function (this: BackupCalls, to, request, timeoutMs) {
            if (request.ask === 'next') await original.call(this, to, request, timeoutMs);
            return await original.call(this, to, request, timeoutMs);
          },
      ),
    );
    await expect(backupOf(world, node!)).rejects.toThrow('but 0 have arrived');
  });

  test('is right or fails when leaders change and slots move', async () => {
    const { problems, finished } = await backUpUnderLoad('changes', 3, async (world, backup) => {
      if (backup === 0) world.crash(2);
      else if (backup === 1) await world.start(2);
      else if (backup === 2) await world.nodes.get(1)!.admin.slots.plan([{ first: 0, last: 600, group: 2 }]);
    });
    expect(problems).toEqual([]);
    expect(finished).toBeGreaterThanOrEqual(1);
  });

  test('that follows the cluster holds one moment of it each time', async () => {
    const world = new NodeWorld('follow', 3, { keys: 'spread' });
    await world.startAll();
    undos.push(delayCuts(world));
    const chains = Array.from({ length: 3 }, (_, i) => new Chain(world, `follow/${i}`).start());
    await world.until('there are writes', () => chains.every(({ acknowledged }) => acknowledged > KEYS));
    const values = await world.settled(followed(world.nodes.get(0)!, 5));
    for (const chain of chains) chain.isEnding = true;
    await world.settled(Promise.all(chains.map(({ ended }) => ended)));
    expect(values).toHaveLength(5);
    for (const chain of chains) expect(values.flatMap((moment) => chain.check(moment, KEYS))).toEqual([]);
    const [first, last] = [values[0]!, values[4]!];
    expect(last, 'later moments have later writes').not.toEqual(first);
  });

  test('has eventual buckets with every acknowledged write, and without what was deleted', async () => {
    const world = new NodeWorld('eventual', 3, { keys: 'spread' });
    const nodes = await world.startAll({ buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET] });
    for (let i = 0; i < 30; i++)
      await world.run(nodes[i % 3]!, ['SET', `key:${i}`, String(i)], { bucket: 'eventual' });
    world.crash(2);
    await world.run(nodes[0]!, ['DEL', 'key:7'], { bucket: 'eventual' });
    await world.run(nodes[0]!, ['SET', 'key:8', 'newer'], { bucket: 'eventual' });
    const backup = await backupOf(world, nodes[1]!, ['eventual']);
    const values = valuesIn(backup);
    expect(backup.head.buckets.map(({ name }) => name)).toEqual(['eventual']);
    expect(values.size).toBe(29);
    expect(values.get('key:7')).toBeUndefined();
    expect(values.get('key:8')).toBe('newer');
    expect(values.get('key:29')).toBe('29');
  });
});

test('a quiet node runs its event loop between the blocks of a backup', async () => {
  const world = new NodeWorld('quiet', 1, { keys: 'spread' });
  const [node] = (await world.startAll({ buckets: [{ ...SPREAD_BUCKET, keys: 'together' }] })) as [Node];
  for (let key = 0; key < 8; key++) await world.run(node, ['SET', key, Buffer.alloc(300_000)]);
  const take = vi.spyOn(GroupCopy.prototype, 'take');
  onTestFinished(() => take.mockRestore());
  const backup = (async () => {
    for await (const chunk of node.admin.backups.make({})) expect(chunk).toBeInstanceOf(Buffer);
  })();
  await world.until('the first block is read', () => take.mock.calls.length > 0);
  // All promises settle here, while the simulated event loop stands still.
  await new Promise((resolve) => setImmediate(resolve));
  expect(take).toHaveBeenCalledTimes(1);
  await world.settled(backup);
  expect(take.mock.calls.length).toBeGreaterThanOrEqual(8);
});

test.each([
  { requests: 1, isThrottled: false },
  { requests: 100, isThrottled: true },
])(
  'with $requests requests between its blocks, a backup rests: $isThrottled',
  async ({ requests, isThrottled }) => {
    const world = new NodeWorld('rests', 1);
    const [node] = (await world.startAll()) as [Node];
    for (let key = 0; key < 4; key++) await world.run(node, ['SET', key, Buffer.alloc(300_000)]);
    onTestFinished(
      patchMethod(
        GroupCopy.prototype,
        'take',
        (original) =>
          function (this: GroupCopy) {
            const process = world.machines[0]!.process!;
            process.busyUntilMs = Math.max(process.busyUntilMs, world.scheduler.nowMs) + 5;
            return original.call(this);
          },
      ),
    );
    const startMs = world.scheduler.nowMs;
    await backupOf(world, node, ['default'], async () => {
      for (let left = requests; left > 0; left--) world.submit(node, ['GET', 'key']);
    });
    expect(world.scheduler.nowMs - startMs > 150).toBe(isThrottled);
  },
);
