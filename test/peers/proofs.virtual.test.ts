/** Peers prove `cluster.secret` to each other: newcomers, members, and a cluster on its way to level 6. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { SimulatedFabric } from '../../sim/env/network.js';
import { CALM_NETWORK } from '../../sim/env/network-faults.js';
import { patchMethod } from '../../sim/patch.js';
import { OPEN_USER } from '../../src/access/user.js';
import { ByteWriter } from '../../src/base/encoding/bytes.js';
import { THIS_RELEASE } from '../../src/base/levels.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import type { ClusterMap } from '../../src/cluster/map.js';
import type { Link, LinkEvents } from '../../src/env/env.js';
import { isProofFrame } from '../../src/env/proving-link.js';
import type { Node } from '../../src/node/node.js';
import { PeerListener } from '../../src/node/peer-listener.js';
import { beginMessage, encodeFrameHeader, endMessage, MESSAGE } from '../../src/peers/frame.js';
import { encodeHello } from '../../src/peers/hello.js';
import { PeerGate } from '../../src/peers/peer-gate.js';
import { CLUSTER_SECRET, NodeWorld, type StartOptions } from '../support/nodes/nodes.js';
import { BUCKETS, shardsOn } from '../support/nodes/shards.js';

const LEVEL_5 = { ...THIS_RELEASE, highestLevel: 5 };
const ADMIN = { ...OPEN_USER, name: 'admin' };
const UNPROVED = 'it and this node do not prove the same cluster.secret to each other';
const REMEDY = /cluster\.secret.*quoin init.*security\.trustedNetwork/;

/** Three members, and a fourth machine for a newcomer. */
class Cluster {
  readonly world = new NodeWorld('proofs', 4);
  readonly #options: StartOptions;

  constructor(options: StartOptions = {}) {
    this.world.fabric.delaysProofs = true;
    const join = this.world.machines.slice(0, 3).map(({ address }) => address);
    this.#options = { join, raiseLevelAfterMs: 1000, ...options };
  }

  node(number: number): Node {
    return this.world.nodes.get(number)!;
  }

  get levels(): number[] {
    return [...this.world.nodes.values()].map(({ status }) => status.level.inUse);
  }

  async form(...options: readonly StartOptions[]): Promise<this> {
    for (const number of [0, 1, 2]) await this.start(number, options[number] ?? options[0]);
    await this.untilReady();
    return this;
  }

  start(number: number, options: StartOptions = {}): Promise<Node> {
    this.world.crash(number, 'keep');
    return this.world.start(number, { ...this.#options, ...options });
  }

  async restart(number: number, options: StartOptions = {}): Promise<void> {
    await this.start(number, options);
    await this.untilReady();
  }

  untilReady(): Promise<void> {
    const nodes = [...this.world.nodes.values()];
    return this.world.until('all are ready and connected', () =>
      nodes.every(({ status }) => status.ready() && nodes.every(({ id }) => status.peerConnected(id))),
    );
  }

  /** Sends frames to the first node from the fourth machine, and returns what comes back. */
  async call(frames: readonly Uint8Array[]): Promise<{ readonly frames: Buffer[]; isClosed: boolean }> {
    const received = { frames: [] as Buffer[], isClosed: false };
    this.world.crash(3);
    const link = this.world.machines[3]!.start().env.network.dial(this.world.machines[0]!.address, {
      onOpen: () => {
        for (const frame of frames) link.send(frame);
      },
      onFrame: (frame) => void (isProofFrame(frame) || received.frames.push(frame)),
      onDrain: () => {},
      onClose: () => {
        received.isClosed = true;
      },
    });
    await this.world.pass(500);
    return received;
  }

  /** Returns the frame with which a node of 0.9 asks for the map in the name of the second node. */
  askForMap(incarnation = this.node(1).status.self().incarnation, level = 5): Buffer {
    const node = { ...this.node(1).status.self(), incarnation, release: LEVEL_5 };
    const writer = new ByteWriter(512);
    encodeFrameHeader(writer, {
      clusterTag: 0,
      from: node.id,
      boot: 'a'.repeat(16),
      incarnation,
      epoch: 0,
      level,
    });
    const position = beginMessage(writer, MESSAGE.hello, 0);
    const hello = { clusterName: 'test', map: '', node, join: [], settings: '', knownIncarnation: '' };
    writer.raw(encodeHello({ ...hello, wantsAnswer: true, wantsMap: true }));
    endMessage(writer, position);
    return writer.take();
  }
}

interface Recording {
  readonly from: number;
  readonly to: string;
  readonly frames: Buffer[];
}

/** Records what each link's caller sends. */
function recordLinks(): Recording[] {
  const recordings: Recording[] = [];
  const undo = patchMethod(
    SimulatedFabric.prototype,
    'view',
    (original) =>
      function (this: SimulatedFabric, process) {
        const network = original.call(this, process);
        const dial = (to: string, events: LinkEvents): Link => {
          const link = network.dial(to, events);
          const frames: Buffer[] = [];
          recordings.push({ from: process.node, to, frames });
          const send = (frame: Uint8Array): boolean =>
            frames.push(Buffer.from(frame)) > 0 && link.send(frame);
          return { remoteAddress: to, send, close: () => link.close() };
        };
        return { listen: (address, accept) => network.listen(address, accept), dial };
      },
  );
  onTestFinished(undo);
  return recordings;
}

const TOPOLOGIES: readonly (readonly [string, StartOptions])[] = [
  ['managed', {}],
  ['chord', { topology: 'chord', placement: 'ring' }],
  ['static', { shards: shardsOn([0], [1], [2]), buckets: BUCKETS }],
];

describe.for(TOPOLOGIES)('topology %s', ([, options]) => {
  test('a member that comes back with another secret is shut out, and both sides say why', async () => {
    const cluster = await new Cluster(options).form();
    await cluster.start(2, { secrets: ['mistyped'] });
    await cluster.world.pass(3000);
    const [first, last] = [cluster.node(0), cluster.node(2)];
    expect(first.status.peerConnected(last.id)).toBe(false);
    expect(first.status.peers.getProblem(last.id)).toContain(UNPROVED);
    expect(last.status.peers.getProblem(first.id)).toContain(UNPROVED);
    expect(last.status.counters().framesReceived).toBe(0);
    await cluster.restart(2);
  });

  test('the level stays 5 while a secret is mistyped, the cluster stays whole, and the status names the node', async () => {
    const cluster = await new Cluster(options).form({ release: LEVEL_5, secrets: [], trustedNetwork: true });
    await cluster.restart(0);
    await cluster.restart(1);
    await cluster.restart(2, { secrets: ['mistyped'] });
    await cluster.world.pass(3000);
    const conflict = `${cluster.node(2).id} proves a cluster.secret that ${cluster.node(0).id} does not have`;
    await expect(cluster.world.settled(cluster.node(1).admin.level.raise())).rejects.toMatchObject({
      code: 'UPDATE_INCOMPLETE',
      message: `the level stays 5, because the nodes would refuse each other: ${conflict}`,
    });
    expect(cluster.levels).toEqual([5, 5, 5]);
    for (const { status } of cluster.world.nodes.values())
      expect(status.level.credentials.warnings).toEqual([`the cluster cannot reach level 6: ${conflict}`]);
    expect(await cluster.world.run(cluster.node(2), ['SET', 'key', 'value'])).toBe('+OK');

    await cluster.restart(2);
    await cluster.world.settled(cluster.node(1).admin.level.raise());
    await cluster.world.until('all are at level 6', () => cluster.levels.every((level) => level === 6));
    expect(cluster.node(0).status.level.credentials.warnings).toEqual([]);
    expect(await cluster.world.run(cluster.node(2), ['GET', 'key'])).toBe('value');
  });
});

describe('a newcomer', () => {
  test.for([
    ['another secret', { secrets: ['guessed'] }],
    ['no secret', { secrets: [], trustedNetwork: true }],
  ] as const)('with %s gets no map, not even below level 6, and says why it waits', async ([, options]) => {
    const cluster = await new Cluster().form({ release: LEVEL_5 });
    const newcomer = await cluster.start(3, options);
    await cluster.world.until('it knows why', () => newcomer.status.state().reason.includes(UNPROVED));
    await cluster.world.pass(2000);
    expect(newcomer.status.counters().framesReceived).toBe(0);
    expect(cluster.node(0).status.map()?.nodes).toHaveLength(3);
    await cluster.restart(3);
  });

  test('joins over a link with a round trip of 400 ms', async () => {
    const cluster = await new Cluster({ topology: 'chord', placement: 'ring' }).form();
    cluster.world.fabric.faults = { ...CALM_NETWORK, minimumLatencyMs: 200 };
    const newcomer = await cluster.start(3);
    await cluster.world.pass(10_000);
    expect(newcomer.status.map()?.nodes).toHaveLength(4);
  });

  test('takes no map from a cluster that proves nothing', async () => {
    const cluster = await new Cluster().form({ secrets: [], trustedNetwork: true });
    const newcomer = await cluster.start(3);
    await cluster.world.pass(2000);
    expect(newcomer.status.state().reason).toContain(UNPROVED);
    expect(cluster.node(0).status.map()?.nodes).toHaveLength(3);
  });

  test('that would demand a proof once it knows the users is not let into a trusted network', async () => {
    const cluster = await new Cluster().form({ secrets: [], trustedNetwork: true, users: [ADMIN] });
    const newcomer = await cluster.start(3, { secrets: [], isLoopback: true });
    await cluster.world.pass(2000);
    expect(newcomer.status.state().reason).toMatch(/does not let this node in: n4 has no cluster.secret/);
    expect(cluster.node(0).status.map()?.nodes).toHaveLength(3);
  });
});

describe('a caller that says that it runs 0.9', () => {
  test('gets the map below level 6 only as a member, and only in frames of such a level', async () => {
    const cluster = await new Cluster().form({ release: LEVEL_5 });
    expect((await cluster.call([cluster.askForMap()])).frames).toHaveLength(1);
    for (const frame of [cluster.askForMap('0123456789abcdef'), cluster.askForMap(undefined, 6)])
      expect(await cluster.call([frame])).toEqual({ frames: [], isClosed: true });
  });

  test('gets nothing in the name of a shard that has been added and has not started yet', async () => {
    const [node] = await new NodeWorld('one node', 1).startAll();
    const formed = node!.status.map()!;
    const map: ClusterMap = {
      ...formed,
      level: 5,
      nodes: [{ ...formed.nodes[0]!, id: 'n2', incarnation: '' }],
    };
    const credentials = {
      secrets: [CLUSTER_SECRET],
      isTrusted: false,
      isExposed: true,
      hasCertificate: false,
    };
    const gate = new PeerGate({
      env: new NodeWorld('proofs', 1).machines[0]!.start().env,
      self: 'n1',
      access: { credentials, hasConfiguredUsers: false, getMap: () => map },
      getLevel: () => 5,
      onRefused: () => {},
    });
    const writer = new ByteWriter(64);
    encodeFrameHeader(writer, { clusterTag: 0, from: 'n2', boot: '', incarnation: '', epoch: 0, level: 5 });
    expect(gate.mayReceive(writer.take())).toBe(false);
  });

  test('gets nothing at level 6', async () => {
    const cluster = await new Cluster().form();
    expect(await cluster.call([cluster.askForMap()])).toEqual({ frames: [], isClosed: true });
  });
});

test('a member whose disk is still at level 5 comes back into a cluster at level 6', async () => {
  const cluster = await new Cluster({ raiseLevelAfterMs: Number.POSITIVE_INFINITY }).form({
    release: LEVEL_5,
  });
  for (const number of [0, 1, 2]) await cluster.restart(number);
  // The last node confirms its release, and is cut off before it learns the decision.
  const undo = patchMethod(
    PeerListener.prototype,
    'onMessage',
    (original) =>
      function (this: PeerListener, from, kind, group, body) {
        if (from === 'n3' && kind === MESSAGE.releaseReply) cluster.world.separate([2], [0, 1]);
        original.call(this, from, kind, group, body);
      },
  );
  onTestFinished(undo);
  const leader = cluster.node(0).status.groupStatus()[0]?.leader === 'n2' ? 1 : 0;
  await cluster.world.settled(cluster.node(leader).admin.level.raise());
  expect(cluster.levels).toEqual([6, 6, 5]);
  cluster.world.crash(2, 'keep');
  cluster.world.fabric.healAll();
  await cluster.restart(2);
  expect(cluster.levels).toEqual([6, 6, 6]);
  expect(await cluster.world.run(cluster.node(2), ['SET', 'key', 'value'])).toBe('+OK');
});

test('a recorded link cannot be replayed, and no frame or line of the log has the secret', async () => {
  const recordings = recordLinks();
  const lines: string[] = [];
  const log = (...line: unknown[]): void => void lines.push(JSON.stringify(line));
  const cluster = await new Cluster({
    logger: { ...SILENT_LOGGER, debug: log, info: log, warn: log, error: log },
  }).form();
  const { address } = cluster.world.machines[0]!;
  const recorded = recordings.find(
    ({ from, to, frames }) => from === 1 && to === address && frames.length > 2,
  )!;
  const steps = recorded.frames.filter(isProofFrame);
  expect(steps).toHaveLength(2);
  expect(await cluster.call([...steps, cluster.askForMap()])).toEqual({ frames: [], isClosed: true });
  expect(lines.filter((line) => line.includes('has not proved cluster.secret'))).toHaveLength(1);
  const sent = Buffer.concat(recordings.flatMap(({ frames }) => frames));
  expect(`${sent.toString('latin1')} ${lines.join()}`).not.toContain(CLUSTER_SECRET);
});

test("a node's proof that is led back to it opens no link", async () => {
  const cluster = await new Cluster().form();
  const { world } = cluster;
  world.crash(2);
  const { network } = world.machines[2]!.start().env;
  const reflected: Buffer[] = [];
  await network.listen(world.machines[2]!.address, (caller) => {
    const waiting: Buffer[] = [];
    let isOpen = false;
    const events = { onDrain: () => {}, onClose: () => {} };
    const back = network.dial(`${caller.remoteAddress.replace('dialler', 'node')}:9001`, {
      ...events,
      onOpen: () => {
        isOpen = true;
        for (const frame of waiting) back.send(frame);
      },
      onFrame: (frame) => void caller.send(frame),
    });
    return {
      ...events,
      onFrame: (frame) => {
        reflected.push(frame);
        if (isOpen) back.send(frame);
        else waiting.push(frame);
      },
    };
  });
  await world.pass(3000);
  expect(reflected.length).toBeGreaterThan(0);
  expect(reflected.filter((frame) => !isProofFrame(frame))).toEqual([]);
  expect(cluster.node(0).status.peers.getProblem('n3')).toContain('this node itself listens there');
});

test('the secret is changed node by node in three rounds, and the old one then opens nothing', async () => {
  const cluster = await new Cluster().form();
  for (const secrets of [[CLUSTER_SECRET, 'new'], ['new', CLUSTER_SECRET], ['new']])
    for (const number of [0, 1, 2]) {
      await cluster.restart(number, { secrets });
      expect(await cluster.world.run(cluster.node(number), ['SET', 'key', 'value'])).toBe('+OK');
      expect(cluster.node(number).status.level.credentials.warnings).toEqual([]);
    }
  const newcomer = await cluster.start(3);
  await cluster.world.pass(1000);
  expect(newcomer.status.state().reason).toContain(UNPROVED);
});

test('the pulse thread proves the secret on its own links', async () => {
  const recordings = recordLinks();
  const cluster = await new Cluster().form();
  await cluster.world.pass(2000);
  const links = recordings.filter(({ frames }) => frames.length > 0);
  // A pulse thread has nothing to send while its node is not busy.
  expect(links.filter(({ frames }) => frames.length === 2).length).toBeGreaterThanOrEqual(6);
  expect(links.every(({ frames }) => isProofFrame(frames[0]!))).toBe(true);
});

describe('a node without a secret', () => {
  test.for([
    ['its gRPC port node-0:9001 is open beyond loopback', {}],
    ['its cluster has users', { isLoopback: true, users: [ADMIN] }],
  ] as const)('does not start with peers if %s', async ([cause, options]) => {
    await expect(new Cluster().start(0, { secrets: [], ...options })).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining(cause),
      remedy: expect.stringMatching(REMEDY),
    });
  });

  test('does not start as a member of a cluster with users, and leaves its directory to the last release', async () => {
    const cluster = await new Cluster({ isLoopback: true }).form({ release: LEVEL_5, users: [ADMIN] });
    await expect(cluster.start(0, { secrets: [], join: [] })).rejects.toThrow('its cluster has users');
    await cluster.restart(0, { release: LEVEL_5 });
  });

  test('serves alone, takes a user, and accepts no peer', async () => {
    const cluster = new Cluster({ secrets: [], isLoopback: true });
    await cluster.restart(0, { join: [] });
    await cluster.world.settled(cluster.node(0).admin.users.set(ADMIN));
    const newcomer = await cluster.start(3, { join: [cluster.world.machines[0]!.address] });
    await cluster.world.pass(2000);
    expect(newcomer.status.counters().framesReceived).toBe(0);
    expect(cluster.node(0).status.map()?.nodes).toHaveLength(1);
  });
});

describe.for(TOPOLOGIES.slice(0, 2))(
  'the first user of a cluster on loopback, topology %s',
  ([, options]) => {
    const addUser = (cluster: Cluster) => cluster.world.settled(cluster.node(0).admin.users.set(ADMIN));

    test('is refused while no node has a secret', async () => {
      const cluster = await new Cluster({ ...options, isLoopback: true, secrets: [] }).form();
      expect(cluster.node(0).status.level.credentials.warnings).toEqual([]);
      await expect(addUser(cluster)).rejects.toThrow(REMEDY);
      expect(cluster.node(0).status.map()?.users).toBeUndefined();
    });

    test('is refused while a secret is mistyped, and then shuts out newcomers without one', async () => {
      const cluster = await new Cluster({ ...options, isLoopback: true }).form(
        {},
        {},
        { secrets: ['mistyped'] },
      );
      const conflict = 'n3 proves a cluster.secret that n1 does not have';
      await expect(addUser(cluster)).rejects.toThrow(conflict);
      expect(cluster.node(1).status.level.credentials.warnings).toEqual([
        `the cluster cannot get a user: ${conflict}`,
      ]);
      await cluster.restart(2);
      await addUser(cluster);
      expect(await cluster.world.run(cluster.node(2), ['SET', 'key', 'value'])).toBe('+OK');
      const newcomer = await cluster.start(3, { secrets: [] });
      await cluster.world.pass(2000);
      expect(newcomer.status.counters().framesReceived).toBe(0);
    });

    test('is refused while a member is away that has never been heard', async () => {
      const cluster = await new Cluster({ ...options, isLoopback: true }).form();
      cluster.world.crash(2, 'keep');
      await cluster.restart(0);
      await expect(addUser(cluster)).rejects.toThrow('n3 does not answer');
    });
  },
);
