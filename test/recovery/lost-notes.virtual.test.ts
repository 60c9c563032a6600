/** Whole nodes in virtual time whose stores have lost both copies of their lists of damage, and with them all trace of one key. */

import { expect, onTestFinished, test } from 'vitest';
import { SimulatedDiskStore } from '../../sim/env/disk-store.js';
import { createOldRelease } from '../../sim/faults/updates.js';
import { changeLimits } from '../../sim/limits.js';
import { getKeyMapping, toElementsBucketId } from '../../src/base/key-mapping.js';
import { THIS_RELEASE } from '../../src/base/levels.js';
import { LIMITS } from '../../src/base/limits.js';
import { KEY_HASH_END } from '../../src/base/slots.js';
import { recordChecksum } from '../../src/engine/checksum.js';
import { formatTableName, getTableRange } from '../../src/engine/disk/table-names.js';
import { EngineHost, noteName } from '../../src/engine/engine-host.js';
import { DAMAGE_NOTE, DamageTracker } from '../../src/engine/repair/damage.js';
import { FILES_NOTE } from '../../src/engine/sequential/files-note.js';
import { acceptLosses, listUnknownLosses } from '../../src/recovery/lost-notes.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';

const DAMAGED: unknown = expect.stringMatching(/^-ERR .*damaged/);
const BUCKETS = {
  together: { ...SPREAD_BUCKET, engine: 'lmdb', keys: 'together' },
  memory: SPREAD_BUCKET,
  primary: { ...SPREAD_BUCKET, replication: 'primary', engine: 'lmdb', keys: 'together' },
  eventual: { ...EVENTUAL_BUCKET, name: 'default', engine: 'lmdb' },
} as const;

class Scene {
  readonly world: NodeWorld;
  options: StartOptions;

  constructor(kind: keyof typeof BUCKETS, count: number) {
    this.world = new NodeWorld(`lost notes ${kind}`, count);
    const quorum = kind === 'eventual' && count === 1 ? { quorum: { n: 1, r: 1, w: 1 } } : {};
    this.options = {
      buckets: [{ ...BUCKETS[kind], ...quorum }],
      rebuildsStores: true,
      quorum: { timeoutMs: 500 },
    };
  }

  configure(changes: StartOptions): this {
    this.options = { ...this.options, ...changes };
    return this;
  }

  run(command: string, number = 0): Promise<unknown> {
    return this.world.run(this.world.nodes.get(number)!, command.split(' '));
  }

  async fill(): Promise<this> {
    await this.world.startAll(this.options);
    for (const key of ['kept', 'destroyed']) expect(await this.run(`set ${key} 1`)).toBe('+OK');
    // The journal would bring a destroyed record back until it is written back.
    await this.world.pass(3000 + (this.options.buckets?.[0]?.quorum ? LIMITS.journalWriteBackMs : 0));
    return this;
  }

  damage(number: number, name = 'destroyed'): void {
    const bucket = this.world.nodes.get(number)!.data.bucketByName('default')!;
    this.world.crash(number);
    const contents = this.world.contents[number]!;
    const key = Buffer.from(name);
    const table = contents.tables.get(formatTableName(bucket))!;
    expect(table.remove(getKeyMapping(bucket).computeKeyHash(key), key)).toBe(true);
    for (const each of contents.tables.keys()) contents.loseNote(noteName(each, DAMAGE_NOTE));
  }

  async start(...numbers: readonly number[]): Promise<void> {
    const { world } = this;
    for (const number of numbers) await world.settled(world.start(number, this.options));
    await world.until('all are ready', () => [...world.nodes.values()].every(({ status }) => status.ready()));
  }

  async acceptLoss(number = 0): Promise<void> {
    const { world } = this;
    const node = world.nodes.get(number)!;
    const [map, { id }] = [node.status.map()!, node.status.self()];
    await world.settled(node.stop());
    world.crash(number);
    const { clock } = world.machines[number]!.start().env;
    const openDiskStore = () => new SimulatedDiskStore(world.contents[number]!, { clock });
    const engines = new EngineHost({ openDiskStore, clock });
    await world.settled(acceptLosses(engines, listUnknownLosses(engines, map, id)));
    world.crash(number);
    await this.start(number);
  }
}

const KINDS = ['together', 'memory', 'primary', 'eventual'] as const;

test.each(KINDS)(
  'a sole copy (%s) serves what it has, and doubts the rest until the loss is accepted',
  async (kind) => {
    const scene = await new Scene(kind, 1).fill();
    scene.damage(0);
    await scene.start(0);
    const reads = ['get destroyed', 'exists destroyed', 'dbsize', 'keys *', 'scan 0'];
    const writes = kind === 'eventual' ? [] : ['set destroyed 2 nx', 'incr destroyed'];
    expect(await scene.run('set written 2')).toBe('+OK');
    await scene.run('del deleted');
    // The first crash comes before a checkpoint.
    for (const passedMs of [0, 3000, 3000]) {
      for (const command of [...reads, ...writes]) expect(await scene.run(command), command).toEqual(DAMAGED);
      expect(await scene.run('get kept')).toBe('1');
      expect(await scene.run('get written')).toBe('2');
      expect(await scene.run('get deleted')).toBeNull();
      await scene.world.pass(passedMs);
      scene.world.crash(0);
      await scene.start(0);
    }
    await scene.acceptLoss();
    expect(await scene.run('get destroyed')).toBeNull();
    expect(await scene.run('dbsize')).toBe(2);
    expect(scene.world.failures.size).toBe(0);
  },
);

test('a sole copy repeats the writes from before the doubt arose', async () => {
  const scene = await new Scene('together', 1).fill();
  expect(await scene.run('incr counter')).toBe(1);
  expect(await scene.run('renamenx kept renamed')).toBe(1);
  scene.damage(0);
  for (let starts = 0; starts < 2; starts++) {
    await scene.start(0);
    expect(await scene.run('mget counter kept renamed')).toEqual(['1', null, '1']);
    expect(await scene.run('get destroyed')).toEqual(DAMAGED);
    scene.world.crash(0);
  }
});

test('a sole copy repeats each write once on salvaged files', async () => {
  const scene = await new Scene('memory', 1).fill();
  const { world } = scene;
  await scene.run('rpush list a b');
  await world.pass(3000);
  const writes = [
    'incr kept',
    'incr kept',
    'incr new',
    'rpush list c',
    'lpop list',
    'del destroyed',
    'set blind 1',
  ];
  for (const command of [...writes, 'incr ahead', 'incr ahead']) await scene.run(command);
  const version = Number(await scene.run('quoin.version ahead'));
  await scene.run('incr ahead');
  const bucket = world.nodes.get(0)!.data.bucketByName('default')!;
  world.crash(0);
  const contents = world.contents[0]!;
  // An interrupted checkpoint has left this record in the files.
  const [key, value] = [Buffer.from('ahead'), Buffer.from('2')];
  const keyHash = getKeyMapping(bucket).computeKeyHash(key);
  contents.tables
    .get(formatTableName(bucket))!
    .put(keyHash, key, value, version, 0, recordChecksum(key, value));
  for (const table of [bucket, { id: toElementsBucketId(bucket.id) }].map(formatTableName)) {
    const damage = new DamageTracker();
    damage.distrust(getTableRange(table));
    contents.notes.set(noteName(table, DAMAGE_NOTE), damage.encode());
  }
  contents.loseNote(FILES_NOTE);
  await scene.start(0);
  for (const command of ['get kept', 'get new', 'lrange list 0 -1', 'dbsize', 'scan 0'])
    expect(await scene.run(command), command).toEqual(DAMAGED);
  expect(await scene.run('get blind')).toBe('1');
  await world.pass(3000);
  await scene.acceptLoss();
  const values = { kept: '3', new: '1', ahead: '3', destroyed: null };
  for (const [name, expected] of Object.entries(values))
    expect(await scene.run(`get ${name}`), name).toBe(expected);
  expect(await scene.run('lrange list 0 -1')).toEqual(['b', 'c']);
});

test('eventual replicas that are all in doubt stay so until each accepts', async () => {
  const scene = await new Scene('eventual', 3).fill();
  for (const number of [0, 1, 2]) scene.damage(number);
  await scene.start(0, 1, 2);
  await scene.world.pass(5000);
  for (const number of [0, 1, 2]) {
    expect(await scene.run('get kept', number)).toBe('1');
    for (const command of ['get destroyed', 'dbsize'])
      expect(await scene.run(command, number)).toEqual(DAMAGED);
  }
  for (const number of [0, 1, 2]) await scene.acceptLoss(number);
  expect([await scene.run('get destroyed'), await scene.run('dbsize')]).toEqual([null, 1]);
});

test.each(KINDS)('a replica (%s) gets the missing key from the others', async (kind) => {
  const scene = await new Scene(kind, 3).fill();
  const { world } = scene;
  scene.damage(1);
  await scene.start(1);
  const node = world.nodes.get(1)!;
  await world.pass(200);
  await world.until('it is repaired', () => {
    const { damagedParts, slotsMissing } = node.status.counters();
    return damagedParts + slotsMissing === 0;
  });
  for (const other of [0, 2]) world.crash(other);
  const read = (key: string) => world.run(node, ['get', key], { consistency: 'stale', quorum: { r: 1 } });
  expect([await read('kept'), await read('destroyed'), await read('never')]).toEqual(['1', '1', null]);
});

test('replicas that are all in doubt pool their records, and agree', async () => {
  const scene = await new Scene('together', 3).fill();
  const { world } = scene;
  for (const number of [0, 1, 2]) scene.damage(number, number === 1 ? 'kept' : 'destroyed');
  await scene.start(0, 1, 2);
  await world.pass(10_000);
  expect(await scene.run('incr kept')).toBe(2);
  await world.pass(500);
  for (const node of world.nodes.values()) {
    const read = (key: string) => world.run(node, ['get', key], { consistency: 'stale' });
    expect([await read('kept'), await read('destroyed'), await read('never')]).toEqual(['2', '1', DAMAGED]);
  }
});

test.each([1, 3])(
  'deleting a key in doubt on %i nodes ends the doubt, and does not count the key',
  async (count) => {
    const scene = await new Scene('together', count).fill();
    const numbers = [...scene.world.nodes.keys()];
    for (const number of numbers) scene.damage(number);
    await scene.start(...numbers);
    await scene.world.pass(count === 1 ? 0 : 10_000);
    expect(await scene.run('get token')).toEqual(DAMAGED);
    const deletions = ['del token', 'unlink destroyed', 'quoin.delete other any', 'del never kept'];
    const replies = [];
    for (const command of deletions) replies.push(await scene.run(command));
    expect(replies).toEqual([0, 0, 0, 1]);
    expect(await scene.run('mget token destroyed other never kept')).toEqual([null, null, null, null, null]);
  },
);

test('a snapshot carries the deletion of a key in doubt, which changes no record', async () => {
  onTestFinished(changeLimits({ retainedLogEntries: 0 }));
  const scene = await new Scene('together', 3).fill();
  const { world } = scene;
  for (const number of [0, 1, 2]) scene.damage(number);
  await scene.start(0, 1, 2);
  await world.pass(10_000);
  world.crash(2);
  await world.pass(2000);
  await scene.run('del destroyed');
  await world.pass(5000);
  await scene.start(2);
  expect(await scene.run('incr destroyed')).toBe(1);
  await world.pass(500);
  expect(await world.run(world.nodes.get(2)!, ['get', 'destroyed'], { consistency: 'stale' })).toBe('1');
});

test('a copy in doubt to which an earlier version has added replicas takes their state', async () => {
  const scene = await new Scene('together', 3).configure({ release: createOldRelease(4) }).fill();
  const { world } = scene;
  const table = formatTableName(world.nodes.get(1)!.data.bucketByName('default')!);
  world.crash(1);
  const damage = new DamageTracker();
  damage.addDoubt(getTableRange(table), true);
  world.contents[1]!.notes.set(noteName(table, DAMAGE_NOTE), damage.encode());
  await world.pass(2000);
  expect(await scene.run('incr new')).toBe(1);
  for (const other of [0, 2]) world.crash(other);
  await scene.configure({ release: THIS_RELEASE }).start(0, 1, 2);
  await world.pass(2000);
  for (const other of [0, 2]) world.crash(other);
  const read = (key: string) => world.run(world.nodes.get(1)!, ['get', key], { consistency: 'stale' });
  expect([await read('kept'), await read('new'), await read('never')]).toEqual(['1', '1', null]);
});

test('a slot in doubt remembers a limited number of deletions', () => {
  const damage = new DamageTracker();
  damage.addDoubt({ fromKeyHash: 0, toKeyHash: KEY_HASH_END }, true);
  const limit = LIMITS.maxDeletionsInDoubt;
  for (let count = 1; count <= 2 * limit; count++) damage.noteDeleted(4 * count);
  const restored = DamageTracker.decode(damage.encode());
  expect(restored.size).toBe(limit + 1);
  expect([4 * limit, 4 * limit + 4].map((keyHash) => restored.hasDoubt(keyHash))).toEqual([false, true]);
});

testCaughtBugs({ 'lost-damage-list-is-empty': 'a replica (together)' });
