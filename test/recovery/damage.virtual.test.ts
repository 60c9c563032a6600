/**
 * End-to-end tests of damaged records on disk: the client gets the right reply, the node keeps running, and the record is fetched
 * from another replica. If no replica has it, only reads of that key fail, until it is written again.
 */
import { expect, test } from 'vitest';
import { type LogFields, type Logger, SILENT_LOGGER } from '../../src/base/logger.js';
import { computeKeyHash, computeSlot } from '../../src/base/slots.js';
import type { Node } from '../../src/node/node.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import type { Word } from '../support/nodes/test-machine.js';

const OPTIONS: StartOptions = {
  buckets: [
    { ...SPREAD_BUCKET, engine: 'lmdb' },
    { ...EVENTUAL_BUCKET, engine: 'lmdb' },
    { ...SPREAD_BUCKET, name: 'memory', engine: 'memory' },
    { ...EVENTUAL_BUCKET, name: 'eventual-memory', engine: 'memory' },
  ],
  checkpointIntervalMs: 300,
  quorum: { timeoutMs: 500 },
};
const KEY = Buffer.from('damaged');

/** A logger that records a node's repair warnings. */
const recording = (repairs: LogFields[]): Logger => ({
  ...SILENT_LOGGER,
  warn(fields, message) {
    if (message.includes('has been repaired')) repairs.push(fields);
  },
});

interface Scene {
  readonly world: NodeWorld;
  readonly nodes: Node[];
  /** The node that leads the key's group. */
  readonly owner: number;
}

/** Three nodes with a record that is on their disks, and in no memory but that of the memory engines. */
async function stored(
  name: string,
  bucket: string,
  value: string,
  write = 'set',
  options = OPTIONS,
): Promise<Scene> {
  const world = new NodeWorld(name, 3);
  const nodes = await world.startAll(options);
  expect(await world.run(nodes[0]!, [write, KEY, value], { bucket })).toBe(
    write === 'set' ? '+OK' : value.length,
  );
  // Memory engines of eventual buckets are written back more seldom.
  const writtenBackMs = bucket === 'eventual-memory' ? 65_000 : 3000;
  await world.pass(writtenBackMs);
  // The record written back last is still in memory: so another one is written.
  expect(await world.run(nodes[0]!, ['set', '{damaged}2', 'value'], { bucket })).toBe('+OK');
  await world.pass(writtenBackMs);
  return {
    world,
    nodes,
    owner: nodes.findIndex((node) => node.data.locate(computeSlot(KEY)).leader === node.id),
  };
}

function damage({ world, nodes }: Scene, bucket: string, numbers: readonly number[]): void {
  const { id } = nodes[0]!.data.bucketByName(bucket)!;
  for (const number of numbers) world.contents[number]!.damage(String(id), computeKeyHash(KEY), KEY);
}

async function restart({ world, nodes }: Scene, number: number): Promise<void> {
  world.crash(number);
  nodes[number] = await world.start(number, OPTIONS);
  await world.until('the node is back', () => nodes[number]!.status.ready());
}

const COMMANDS: readonly (readonly [bucket: string, words: readonly Word[], answer: unknown])[] = [
  ['default', ['get', KEY], '7'],
  ['default', ['keys', 'dam*'], ['damaged']],
  ['default', ['incr', KEY], 8],
  ['default', ['getdel', KEY], '7'],
  ['eventual', ['get', KEY], '7'],
  ['eventual', ['keys', 'dam*'], ['damaged']],
];

test.each(COMMANDS)(
  'in bucket %s, %j on a damaged record gets the right reply, and the record is repaired',
  async (bucket, words, answer) => {
    const scene = await stored(words.join(), bucket, '7');
    const { world, nodes, owner } = scene;
    damage(scene, bucket, [owner]);
    expect(await world.run(nodes[owner]!, words, { bucket })).toEqual(answer);
    // Every replica has the same by now, the one whose record was damaged too.
    const expected = await world.run(nodes[owner]!, ['get', KEY], { bucket });
    await world.pass(3000);
    for (const other of [0, 1, 2].filter((number) => number !== owner)) world.crash(other);
    const read = world.run(nodes[owner]!, ['get', KEY], { bucket, consistency: 'stale', quorum: { r: 1 } });
    expect(await read).toEqual(expected);
    expect(world.failures.size).toBe(0);
  },
);

test.each(['memory', 'eventual-memory'])('bucket %s repairs what it cannot load', async (bucket) => {
  const scene = await stored(bucket, bucket, 'value');
  const { world, nodes, owner } = scene;
  world.crash(owner);
  damage(scene, bucket, [owner]);
  nodes[owner] = await world.start(owner, OPTIONS);
  await world.until('the node is back', () => nodes[owner]!.status.ready());
  expect(await world.run(nodes[owner], ['get', KEY], { bucket })).toBe('value');
  await world.pass(3000);
  for (const other of [0, 1, 2].filter((number) => number !== owner)) world.crash(other);
  const read = world.run(nodes[owner], ['get', KEY], { bucket, consistency: 'stale', quorum: { r: 1 } });
  expect(await read).toBe('value');
});

test('an only node takes a damaged record from its log, and warns of the disk', async () => {
  const world = new NodeWorld('alone', 1);
  const repairs: LogFields[] = [];
  const buckets = [{ ...SPREAD_BUCKET, engine: 'lmdb' as const }];
  const [node] = await world.startAll({ ...OPTIONS, buckets, logger: recording(repairs) });
  for (const key of [KEY, 'another one, so that memory does not have this one']) {
    expect(await world.run(node!, ['set', key, 'value'])).toBe('+OK');
    await world.pass(3000);
  }
  world.contents[0]!.damage(String(node!.data.bucketByName('default')!.id), computeKeyHash(KEY), KEY);
  await world.run(node!, ['get', KEY]);
  await world.pass(100);
  expect(await world.run(node!, ['get', KEY])).toBe('value');
  await world.until('the log tells of it', () => repairs.length > 0);
  expect(repairs).toEqual([expect.objectContaining({ records: 1, slots: 0 })]);
  expect(node!.status.counters().recordsRepaired).toBe(1);
});

test('what was repaired from other nodes is counted, and the log warns of the disk once', async () => {
  const repairs: LogFields[] = [];
  const scene = await stored('told', 'eventual', 'value', 'set', { ...OPTIONS, logger: recording(repairs) });
  const { world, nodes, owner } = scene;
  damage(scene, 'eventual', [owner]);
  expect(await world.run(nodes[owner]!, ['get', KEY], { bucket: 'eventual' })).toBe('value');
  await world.until('the log tells of it', () => repairs.length > 0);
  await world.pass(20_000);
  expect(repairs).toEqual([expect.objectContaining({ records: 1 })]);
  expect(nodes[owner]!.status.counters()).toMatchObject({ recordsRepaired: 1, damagedParts: 0 });
});

test('a record that is damaged on every disk is taken from the log', async () => {
  const scene = await stored('in the log', 'default', 'value');
  damage(scene, 'default', [0, 1, 2]);
  const { world, nodes } = scene;
  for (const node of nodes) expect(await world.run(node, ['get', KEY])).toBe('value');
  expect(world.failures.size).toBe(0);
});

test.each([
  // After an APPEND the log alone does not contain the value.
  ['default', 'append'],
  ['eventual', 'set'],
])(
  'what no replica of bucket %s has is an error for that key alone, until it is written',
  async (bucket, write) => {
    const scene = await stored(`lost in ${bucket}`, bucket, 'value', write);
    const { world, nodes } = scene;
    damage(scene, bucket, [0, 1, 2]);
    const lost = /^-ERR .*damaged/;
    await world.run(nodes[0]!, ['get', KEY], { bucket });
    await world.pass(5000);
    for (const node of nodes) expect(String(await world.run(node, ['get', KEY], { bucket }))).toMatch(lost);
    expect(await world.run(nodes[1]!, ['get', '{damaged}2'], { bucket })).toBe('value');
    if (bucket === 'default') {
      // The journal of eventual buckets may still have the record, and then brings it back.
      await restart(scene, 1);
      await world.pass(5000);
      expect(String(await world.run(nodes[1]!, ['get', KEY], { bucket }))).toMatch(lost);
    }
    expect(await world.run(nodes[2]!, ['set', KEY, 'again'], { bucket })).toBe('+OK');
    for (const node of nodes) expect(await world.run(node, ['get', KEY], { bucket })).toBe('again');
    expect(world.failures.size).toBe(0);
  },
);

testCaughtBugs({ 'damaged-record-is-absent': 'what no replica of bucket eventual has' });
