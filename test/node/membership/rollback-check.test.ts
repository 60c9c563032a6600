/**
 * The rollback check: a node whose data directory holds less than it has promised does not participate, but one whose directory
 * only looks new does.
 */
import { describe, expect, test } from 'vitest';
import { firstMap } from '../../../src/cluster/formation.js';
import type { NodeDescription } from '../../../src/cluster/map.js';
import { encodeMap } from '../../../src/cluster/map-codec.js';
import { RollbackCheck } from '../../../src/node/directory/rollback-check.js';
import { Starts } from '../../../src/node/directory/starts.js';
import type { Node } from '../../../src/node/node.js';
import type { Hello } from '../../../src/peers/hello.js';
import type { OtherLog } from '../../../src/protocol/log-core.js';
import { SeenRaftPromises } from '../../../src/replication/log/leadership/seen-promises.js';
import { firstRingMap, withChange } from '../../../src/topology/chord/ring-history.js';
import { testCaughtBugs } from '../../support/caught-bugs.js';
import { manualEnv } from '../../support/fakes/manual-env.js';
import {
  EVENTUAL_BUCKET,
  type MachineImage,
  NodeWorld,
  SPREAD_BUCKET,
  type StartOptions,
} from '../../support/nodes/nodes.js';

const OPTIONS: StartOptions = { buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET] };

async function write(world: NodeWorld, node: Node, value: string): Promise<void> {
  expect(await world.run(node, ['SET', 'key', value])).toBe('+OK');
  expect(await world.run(node, ['SET', 'key', value], { bucket: 'eventual' })).toBe('+OK');
}

async function read(world: NodeWorld, node: Node): Promise<unknown> {
  return await world.run(node, ['GET', 'key']);
}

async function expectLostDisk(world: NodeWorld, number: number, why: RegExp): Promise<void> {
  await world.until('the node has given up', () => world.failures.has(number));
  expect(world.failures.get(number)).toMatchObject({
    code: 'LOST_DISK',
    message: expect.stringMatching(why),
  });
}

describe('an older copy of one member', () => {
  async function withOlderCopy(
    seed: string,
  ): Promise<{ world: NodeWorld; nodes: Node[]; newest: MachineImage }> {
    const world = new NodeWorld(seed, 3, { keys: 'spread' });
    const nodes = await world.startAll(OPTIONS);
    await write(world, nodes[0]!, 'old');
    for (const number of [1, 2]) world.crash(number, 'keep');
    const older = world.image(1);
    const again = await world.start(1, OPTIONS);
    await world.until('it is back', () => again.status.ready());
    await write(world, nodes[0]!, 'new');
    world.crash(1, 'keep');
    const newest = world.image(1);
    world.putBack(1, older);
    return { world, nodes, newest };
  }

  test('is refused, and what it had acknowledged is not lost', async () => {
    const { world, nodes } = await withOlderCopy('older copy');
    await world.start(1, OPTIONS);
    await expectLostDisk(world, 1, /^n1 says: this node has started in a newer copy/);
    world.ended(1);
    const third = await world.start(2, OPTIONS);
    await world.until('two nodes serve', () => third.status.ready() && nodes[0]!.status.ready());
    expect(await read(world, third)).toBe('new');
  });

  test('waits for the only peer that can confirm it, and does not keep the original from returning', async () => {
    const { world, nodes, newest } = await withOlderCopy('older copy alone');
    world.crash(0, 'keep');
    const copy = await world.start(1, OPTIONS);
    const third = await world.start(2, OPTIONS);
    await world.pass(20_000);
    expect(copy.status.state()).toEqual({
      phase: 'starting',
      reason:
        'this data directory is a copy; waiting for n1 to confirm that it is the newest one of this node',
    });
    expect(third.status.ready()).toBe(false);
    nodes[0] = await world.start(0, OPTIONS);
    await expectLostDisk(world, 1, /^n1 says: /);
    world.ended(1);
    await world.until('two nodes serve', () => nodes[0]!.status.ready() && third.status.ready());
    expect(await read(world, third)).toBe('new');
    world.putBack(1, newest, false);
    const original = await world.start(1, OPTIONS);
    await world.until('the original is back', () => original.status.ready());
    expect(await read(world, original)).toBe('new');
  });
});

describe('a state from before', () => {
  test('of the whole volume, which no file tells, is noticed by what the others were promised', async () => {
    const world = new NodeWorld('volume', 3, { keys: 'spread' });
    const nodes = await world.startAll(OPTIONS);
    await write(world, nodes[0]!, 'old');
    const older = world.image(1);
    world.crash(2, 'keep');
    for (const value of ['newer', 'newest']) await write(world, nodes[0]!, value);
    world.crash(1, 'keep');
    world.putBack(1, older, false);
    await world.start(1, OPTIONS);
    await expectLostDisk(world, 1, /in group \d this node has acknowledged entry \d+ of term \d+; /);
  });

  test('the node rejoined with another data directory is refused', async () => {
    const world = new NodeWorld('renewed', 3, { keys: 'spread' });
    await world.startAll(OPTIONS);
    world.crash(1, 'keep');
    const before = world.image(1);
    world.machines[1]!.disk.wipe();
    world.contents[1]!.wipe();
    const renewed = await world.start(1, OPTIONS);
    await world.until('it is let in again', () => renewed.status.ready());
    world.crash(1, 'keep');
    world.putBack(1, before);
    await world.start(1, OPTIONS);
    await expectLostDisk(world, 1, /come back with another data directory/);
    expect(world.failures.get(1)).toMatchObject({ remedy: expect.stringContaining('Nothing is lost') });
  });
});

describe('a copy from before the node had a cluster', () => {
  async function copyWaitingNode(world: NodeWorld, number: number): Promise<MachineImage> {
    await world.start(number);
    await world.pass(100);
    world.crash(number, 'keep');
    return world.image(number);
  }

  test('never serves if the node has become a member since', async () => {
    const world = new NodeWorld('early copy', 3);
    const early = await copyWaitingNode(world, 1);
    await world.startAll();
    world.crash(1, 'keep');
    world.putBack(1, early);
    const { status } = await world.start(1);
    await world.until('it has started or failed', () => status.state().phase !== 'starting');
    expect(status.state().phase).toBe('failed');
    await expectLostDisk(world, 1, /newer copy/);
  });

  test.each([[[0]], [[2]], [[0, 1, 2]]])('founds the cluster on the machines %j', async (numbers) => {
    const world = new NodeWorld('copied founders', 3);
    for (const number of numbers) world.putBack(number, await copyWaitingNode(world, number));
    const [node] = await world.startAll();
    expect(await world.run(node!, ['SET', 'key', 'value'])).toBe('+OK');
  });
});

describe('a copy that is as new as the node was', () => {
  test('of a single member opens once all others have confirmed it, and then is the original', async () => {
    const world = new NodeWorld('moved', 3, { keys: 'spread' });
    const nodes = await world.startAll(OPTIONS);
    await write(world, nodes[0]!, 'value');
    world.crash(1, 'keep');
    world.crash(2, 'keep');
    world.putBack(1, world.image(1));
    const moved = await world.start(1, OPTIONS);
    await world.pass(10_000);
    expect(moved.status.state().reason).toContain('waiting for n3');
    await world.start(2, OPTIONS);
    await world.until('the copy serves', () => moved.status.ready());
    expect(await read(world, moved)).toBe('value');
    world.crash(1, 'keep');
    world.crash(2, 'keep');
    const again = await world.start(1, OPTIONS);
    await world.until('it is ready alone', () => again.status.ready(), 10_000);
  });

  test('of all members opens, with one that is lost too', async () => {
    const world = new NodeWorld('copies', 3, { keys: 'spread' });
    const nodes = await world.startAll(OPTIONS);
    await write(world, nodes[0]!, 'then');
    for (const number of [0, 1, 2]) world.crash(number, 'keep');
    const images = [0, 1, 2].map((number) => world.image(number));
    const later = await world.startAll(OPTIONS);
    await write(world, later[0]!, 'later');
    for (const number of [0, 1, 2]) world.crash(number, 'keep');
    for (const number of [0, 1, 2]) world.putBack(number, images[number]!);
    const restored = await world.startAll(OPTIONS);
    expect(await read(world, restored[2]!)).toBe('then');
    await write(world, restored[1]!, 'on');

    for (const number of [0, 1, 2]) world.crash(number, 'keep');
    for (const number of [0, 1]) world.putBack(number, world.image(number));
    world.machines[2]!.disk.wipe();
    world.contents[2]!.wipe();
    const two = await world.startAll(OPTIONS);
    expect(await read(world, two[0]!)).toBe('on');
  });

  test('of the only node opens at once', async () => {
    const world = new NodeWorld('one', 1, { keys: 'spread' });
    const [node] = await world.startAll();
    await world.run(node!, ['SET', 'key', 'value']);
    world.crash(0, 'keep');
    world.putBack(0, world.image(0));
    const copy = await world.start(0);
    await world.until('it serves', () => copy.status.ready(), 1000);
    expect(await read(world, copy)).toBe('value');
  });
});

describe('what others say of a node', () => {
  const MAP = firstMap({
    clusterName: 'test',
    nodes: ['n1', 'n2'].map(nodeOf),
    replicas: 2,
    placement: 'balanced',
    buckets: [],
  });
  const SEEN = { term: 3, index: 7, committedIndex: 9 };

  function nodeOf(id: string): NodeDescription {
    const at = (port: number): string => `${id}:${port}`;
    const addresses = { resp: at(1), http: at(2), grpc: at(3) };
    return { id, ...addresses, roles: ['coordinator', 'storage'], zone: '', weight: 1, incarnation: id };
  }

  /** A node whose log of group 1 ends with this entry of term 3. */
  function fixture(lastIndex: number, { copied = false, lostPower = false, map = MAP } = {}) {
    const { disk, random } = manualEnv('continuity');
    let boots = 1;
    Object.assign(disk, { bootId: () => String(boots) });
    const heard: object[] = [];
    disk.makeDirectory('/data');
    disk.replace('/data/log.end', Buffer.from('1'));
    const options = { disk, random, directory: '/data', mayBeMissing: true };
    new Starts(options).begin({ syncsLater: lostPower });
    if (lostPower) boots++;
    if (copied) disk.replace('/data/log.end', Buffer.from('1'));
    const starts = new Starts(options);
    starts.begin({ syncsLater: false });
    const replica = {
      logNumber: 1,
      status: () => ({ term: 3, lastIndex }),
      seenPromises: new SeenRaftPromises(),
      hasPromised: true,
      mayForget: true,
      mayLackEntries: false,
      logEnd: { term: 3, index: lastIndex },
      heardOfLog: (node: string, log: OtherLog) => heard.push({ node, ...log }),
    };
    const eventual = {
      highestVersion: 0,
      isFilling: false,
      observe: (version: number) => heard.push({ version }),
    };
    const continuity = new RollbackCheck({
      directory: '/data',
      self: MAP.nodes[0]!,
      starts,
      electionTimeoutMs: 100,
      known: { current: map },
      logs: { replicas: () => [replica] },
      eventual,
      peers: { introduce: () => {} },
    });
    return { continuity, starts, heard, replica, eventual };
  }

  function hello(changes: Partial<Hello> = {}): Hello {
    return {
      clusterName: 'test',
      map: 'a map',
      node: MAP.nodes[1]!,
      join: [],
      settings: '',
      wantsAnswer: false,
      knownIncarnation: 'n1',
      starts: { number: 1, ids: '00000001' },
      testimony: { incarnation: 'n1', start: undefined, promises: [{ group: 1, ...SEEN }] },
      ...changes,
    };
  }

  test('does not stop a node of a ring whose new directory the other side of a partition has missed', () => {
    const node = nodeOf('n1');
    const before = firstRingMap({ ...MAP, nodes: [{ ...node, incarnation: 'former' }, nodeOf('n2')] });
    const { map } = withChange(
      before,
      { id: 'renewal', by: 'n2', change: { change: 'renew-node', node, replaces: 'former' } },
      false,
    );
    const { continuity } = fixture(7, { map });
    const forked = encodeMap({ ...before, epoch: map.epoch + 1 }).toString();
    expect(continuity.receive(hello({ map: forked, knownIncarnation: 'former' }), true)).toBeUndefined();
    const change = { change: 'renew-node', node: { ...node, incarnation: 'later' }, replaces: 'n1' } as const;
    const later = encodeMap(withChange(map, { id: 'next', by: 'n2', change }, false).map).toString();
    expect(continuity.receive(hello({ map: later, knownIncarnation: 'later' }), true)).toMatchObject({
      code: 'LOST_DISK',
    });
  });

  test('counts only if it comes from the accepted process of a peer', () => {
    const { continuity, starts } = fixture(6);
    expect(continuity.receive(hello(), false)).toBeUndefined();
    expect(starts.seen('n2', 'n2')).toBeUndefined();
    expect(continuity.receive(hello(), true)).toMatchObject({ code: 'LOST_DISK' });
    expect(fixture(7).continuity.receive(hello(), true)).toBeUndefined();
  });

  test('does not count when it is about a disk that the node has lost since', () => {
    const { continuity } = fixture(7);
    const start = { number: 9, id: 'ffffffff' };
    const before = { incarnation: 'an earlier one', start, promises: [{ group: 1, ...SEEN, index: 99 }] };
    expect(continuity.receive(hello({ testimony: before }), true)).toBeUndefined();
    const now = { ...before, incarnation: 'n1' };
    expect(continuity.receive(hello({ testimony: now }), true)).toMatchObject({ code: 'LOST_DISK' });
  });

  test('counts during the wait only if it comes from the address that the node has asked', () => {
    const elsewhere = { ...MAP.nodes[1]!, grpc: 'staging:3' };
    for (const [node, isHeard] of [
      [MAP.nodes[1]!, true],
      [elsewhere, false],
    ] as const) {
      const { continuity } = fixture(6);
      continuity.hold(MAP, [], 0, () => {});
      expect(continuity.receive(hello({ node }), false) !== undefined).toBe(isHeard);
    }
  });

  test('does not end a node that has lost power, which hears from it what the others hold', () => {
    const { continuity, starts, heard } = fixture(6, { lostPower: true });
    const log = { term: 3, index: 7, isInDoubt: false };
    const testimony = { ...hello().testimony!, logs: [{ group: 1, ...log }], highestVersion: 12 };
    expect(continuity.receive(hello({ testimony }), true)).toBeUndefined();
    expect(heard).toEqual([{ node: 'n2', term: 3, index: 7, mayLackEntries: false }, { version: 12 }]);
    expect(starts.isUnsettled).toBe(true);
    continuity.settle();
    expect(starts.isUnsettled).toBe(false);
    // Terms and votes are synced in any case.
    const later = { ...testimony, promises: [{ group: 1, ...SEEN, term: 4 }] };
    expect(continuity.receive(hello({ testimony: later }), true)).toMatchObject({ code: 'LOST_DISK' });
  });

  test('lets a copy open only if it has every entry that the node had reported as committed', () => {
    for (const [lastIndex, opens] of [
      [8, false],
      [9, true],
    ] as const) {
      const { continuity, starts } = fixture(lastIndex, { copied: true });
      expect(starts.isCopy).toBe(true);
      let isOpen = false;
      continuity.hold(MAP, [], 0, () => {
        isOpen = true;
      });
      continuity.unreachable('n2:3');
      continuity.tick(1e9);
      expect(isOpen).toBe(false);
      expect(continuity.receive(hello(), false) === undefined).toBe(opens);
      continuity.tick(1e9);
      expect(isOpen).toBe(opens);
      expect(starts.isCopy).toBe(!opens);
    }
  });

  test.each([
    ['a copy', { copied: true }, {}, 'LOST_DISK'],
    ['a group that syncs each entry', {}, { mayForget: false }, 'LOST_DISK'],
    ['a group that the node has left', {}, { mayForget: false, hasPromised: false }, undefined],
  ])('about entries that a power failure has lost is judged for %s', (_what, options, changes, code) => {
    const { continuity, replica } = fixture(6, { lostPower: true, ...options });
    Object.assign(replica, changes);
    expect(continuity.receive(hello(), true)?.code).toBe(code);
  });

  test('about an earlier term does not stop a node whose log was truncated since', () => {
    const testimony = { ...hello().testimony!, promises: [{ group: 1, ...SEEN, term: 2 }] };
    expect(fixture(6).continuity.receive(hello({ testimony }), true)).toBeUndefined();
  });

  test('about another group does not stop the node', () => {
    const testimony = { ...hello().testimony!, promises: [{ group: 2, ...SEEN }] };
    expect(fixture(6).continuity.receive(hello({ testimony }), true)).toBeUndefined();
  });

  test.each([
    [0, undefined],
    [1, 'LOST_DISK'],
  ])('about another directory, with a map that is %i epochs ahead, gives %s', (lead, code) => {
    const map = encodeMap({ ...MAP, epoch: MAP.epoch + lead }).toString();
    expect(fixture(7).continuity.receive(hello({ map, knownIncarnation: 'other' }), true)?.code).toBe(code);
  });

  test('without a log of the group counts as a log that may lack entries', () => {
    const { continuity, heard } = fixture(7, { lostPower: true });
    continuity.receive(hello(), true);
    expect(heard).toEqual([{ node: 'n2', term: 0, index: 0, mayLackEntries: true }]);
  });

  test('includes what they hold themselves, and whether they may lack entries', () => {
    const { continuity, replica, eventual } = fixture(7);
    replica.mayLackEntries = true;
    eventual.highestVersion = 12;
    continuity.receive(hello(), true);
    expect(continuity.buildObservations('n2')).toMatchObject({
      incarnation: 'n2',
      start: { number: 1, id: '00000001' },
      logs: [{ group: 1, term: 3, index: 7, isInDoubt: true }],
      highestVersion: 12,
    });
  });

  test.each(['entries', 'records'])('does not end the doubt of a node that still lacks %s', (what) => {
    const { continuity, starts, replica, eventual } = fixture(6, { lostPower: true });
    replica.mayLackEntries = what === 'entries';
    eventual.isFilling = what === 'records';
    continuity.settle();
    expect(starts.isUnsettled).toBe(true);
  });

  test.each<[string, boolean, (check: RollbackCheck) => unknown]>([
    ['it has responded', false, (check) => check.receive(hello(), false)],
    ['it is unreachable', false, (check) => check.unreachable('n2:3')],
    ['another address is unreachable', true, (check) => check.unreachable('n3:3')],
    ['its hello says nothing yet', true, (check) => check.receive(hello({ testimony: undefined }), false)],
    ['it has no map', false, (check) => check.receive(hello({ testimony: undefined, map: '' }), false)],
    ['it is silent for less than two election timeouts', true, (check) => check.tick(199)],
    ['it is silent for two election timeouts', false, (check) => check.tick(200)],
  ])('is awaited from a peer when %s: %s', (_when, isHeld, act) => {
    const { continuity } = fixture(7);
    let proceedCount = 0;
    continuity.hold(MAP, [], 0, () => proceedCount++);
    act(continuity);
    continuity.tick(1);
    expect([continuity.isHeld, proceedCount]).toEqual([isHeld, Number(!isHeld)]);
  });

  test('does not record the start of a peer that is itself being checked', () => {
    const { continuity, starts } = fixture(7);
    continuity.hold(MAP, [], 0, () => {});
    continuity.receive(hello(), false);
    expect(starts.seen('n2', 'n2')).toBeUndefined();
  });
});

/** Makes a directory what a version without end notes, records of starts and checksums would have left. */
function makeOld(world: NodeWorld, number: number): void {
  const { disk } = world.machines[number]!.start().env;
  for (const name of ['node.json', 'cluster.json', 'log.json']) {
    const { checksum: _, ...rest } = JSON.parse(disk.read(`/data/${name}`).toString('utf8')) as object & {
      checksum?: string;
    };
    disk.replace(`/data/${name}`, Buffer.from(JSON.stringify(rest)));
  }
  for (const name of ['starts.json', 'log.end']) disk.remove(`/data/${name}`);
  disk.syncDirectory('/data');
  world.machines[number]!.kill('keep');
}

describe('a directory of a version that kept no record of starts', () => {
  test('opens without waiting for all peers, and gets one', async () => {
    const world = new NodeWorld('upgrade', 3, { keys: 'spread' });
    await world.startAll(OPTIONS);
    for (const number of [0, 1, 2]) {
      world.crash(number, 'keep');
      makeOld(world, number);
    }
    const nodes = [await world.start(0, OPTIONS), await world.start(1, OPTIONS)];
    await world.until('two nodes serve', () => nodes.every((node) => node.status.ready()));
    const names = world.machines[1]!.disk.image().files.map(({ path }) => path);
    expect(names).toEqual(expect.arrayContaining(['/data/starts.json', '/data/log.end']));
  });

  test('is refused when the node has started in a newer one since', async () => {
    const world = new NodeWorld('before the upgrade', 3, { keys: 'spread' });
    await world.startAll(OPTIONS);
    world.crash(1, 'keep');
    makeOld(world, 1);
    await world.start(1, OPTIONS);
    await expectLostDisk(world, 1, /has started in a newer copy/);
  });
});

testCaughtBugs({ 'trusts-its-directory': 'of the whole volume' });
