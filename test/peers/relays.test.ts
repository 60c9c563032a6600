/** Hubs of three nodes on a simulated network, of whose links one does not work. */
import { describe, expect, test } from 'vitest';
import { SimulatedMachine } from '../../sim/env/env.js';
import { SimulatedFabric } from '../../sim/env/network.js';
import { SeededRandom } from '../../sim/env/random.js';
import { Scheduler } from '../../sim/env/scheduler.js';
import { Trace } from '../../sim/trace.js';
import { ByteWriter } from '../../src/base/encoding/bytes.js';
import { LIMITS } from '../../src/base/limits.js';
import type { Env, Link } from '../../src/env/env.js';
import { MESSAGE } from '../../src/peers/frame.js';
import { PeerOutbox } from '../../src/peers/outbox.js';
import { PeerHub } from '../../src/peers/peer-hub.js';
import { Relays } from '../../src/peers/relays.js';
import { describeNode } from '../support/fakes/fake-node.js';
import { handlersOf, helloOf } from '../support/fakes/hub.js';

const TICK_MS = 20;
const NOTICED_WITHIN_MS = 8000;

class World {
  readonly scheduler = new Scheduler(new Trace());
  readonly fabric: SimulatedFabric;
  readonly machines: readonly SimulatedMachine[];
  readonly hubs: readonly PeerHub[];
  /** `sender receiver length` of each message. */
  readonly received: string[] = [];
  /** The route changes to the last node that the first node has reported. */
  readonly detours: (string | undefined)[] = [];
  /** `node peer` for each time that a node was told to send its open requests to a peer again. */
  readonly resets: string[] = [];

  constructor() {
    const random = new SeededRandom('relays');
    const { scheduler } = this;
    const fabric = new SimulatedFabric(scheduler, random.fork('network'), 3);
    this.fabric = fabric;
    this.machines = [0, 1, 2].map(
      (node) =>
        new SimulatedMachine({
          node,
          scheduler,
          fabric,
          random,
          diskFaults: { syncFailureRate: 0, syncMeanMs: 1, slowSyncRate: 0 },
          clockSkewMs: 0,
          clockRate: 1,
        }),
    );
    const nodes = this.machines.map(({ address }, node) => ({ id: `n${node + 1}`, grpc: address }));
    this.hubs = this.machines.map((machine, node) => {
      const id = `n${node + 1}`;
      const { env } = machine.start();
      const hub = new PeerHub(
        env,
        id,
        `${id}-incarnation`,
        handlersOf(id, {
          hello: (_peer, wantsAnswer) =>
            helloOf(id, { node: { ...describeNode(id), grpc: machine.address }, wantsAnswer }),
          onDetour: (node, relay) => {
            if (id === 'n1' && node === 'n3') this.detours.push(relay);
          },
          onPeerUp: (peer) => this.resets.push(`${id} ${peer}`),
          onMessage: (from, _kind, _group, body) => this.received.push(`${from} ${id} ${body.length}`),
        }),
      );
      void hub.listen(machine.address);
      hub.setCluster('test', 1);
      hub.setPeers(nodes);
      this.#tick(env, hub);
      return hub;
    });
    this.pass(1000);
  }

  #tick(env: Env, hub: PeerHub): void {
    hub.tick(env.clock.monotonicMs());
    hub.flush();
    env.clock.setTimer(TICK_MS, () => this.#tick(env, hub));
  }

  pass(ms: number): void {
    const untilMs = this.scheduler.nowMs + ms;
    while (this.scheduler.nowMs < untilMs && this.scheduler.step());
  }

  cut(from: number, to: number): void {
    this.fabric.block(from, to);
    this.pass(NOTICED_WITHIN_MS);
  }

  /** Sends a message each way between the first and the last node; returns those that arrived. */
  exchange(sizeBytes = 5): string[] {
    this.received.length = 0;
    this.hubs[0]!.sendMessage('n3', MESSAGE.raft, 1, Buffer.alloc(sizeBytes));
    this.hubs[2]!.sendMessage('n1', MESSAGE.raft, 1, Buffer.alloc(sizeBytes));
    this.pass(1500);
    return [...this.received].sort();
  }
}

describe('two nodes that do not reach each other', () => {
  test('resend once more when the second has taken the detour, because its responses were lost until then', () => {
    const world = new World();
    world.resets.length = 0;
    world.fabric.block(0, 2);
    world.cut(2, 0);
    for (let round = 0; round < 3; round++) world.exchange();
    // Each node has resent for its own detour, and at least the earlier one has done so again.
    expect(world.resets.length).toBeGreaterThan(2);
    expect(world.resets.length).toBeLessThanOrEqual(4);
  });

  test('talk through a third one that reaches both, one way or both ways', () => {
    for (const cuts of [
      [
        [0, 2],
        [2, 0],
      ],
      [[0, 2]],
      [[2, 0]],
    ]) {
      const world = new World();
      for (const [from, to] of cuts) world.fabric.block(from!, to!);
      world.pass(NOTICED_WITHIN_MS);
      expect(world.exchange()).toEqual(['n1 n3 5', 'n3 n1 5']);
      expect(world.hubs[0]!.connected('n3')).toBe(true);
      expect(world.exchange(5_000_000)).toEqual(['n1 n3 5000000', 'n3 n1 5000000']);
    }
  });

  test('talk to each other again once their link works', () => {
    const world = new World();
    world.fabric.block(0, 2);
    world.cut(2, 0);
    world.fabric.healAll();
    world.pass(NOTICED_WITHIN_MS);
    expect(world.detours).toEqual(['n2', undefined]);
    const before = world.hubs[1]!.bytesReceived;
    expect(world.exchange(1_000_000)).toEqual(['n1 n3 1000000', 'n3 n1 1000000']);
    expect(world.hubs[1]!.bytesReceived - before).toBeLessThan(100_000);
  });

  test('are cut off when no node reaches both', () => {
    const world = new World();
    for (const other of [0, 1]) {
      world.fabric.block(other, 2);
      world.fabric.block(2, other);
    }
    world.pass(NOTICED_WITHIN_MS);
    expect(world.exchange()).toEqual([]);
  });
});

test('a process that has ended is unreachable through any relay', () => {
  const world = new World();
  world.fabric.processKilled(world.machines[2]!.process!);
  world.machines[2]!.kill('keep');
  for (let passedMs = 0; passedMs < NOTICED_WITHIN_MS; passedMs += 100) {
    world.pass(100);
    expect(world.hubs[0]!.connected('n3')).toBe(false);
  }
});

/** n1's view of its links to n2 and n3. `rerouted` records the relay to n2 after each change. */
class Sights {
  nowMs = 0;
  readonly rerouted: (string | undefined)[] = [];
  readonly relays: Relays;
  readonly outbox: PeerOutbox;

  constructor() {
    const header = { clusterTag: 1, from: 'n1', boot: '0'.repeat(16), incarnation: 'i', epoch: 1 };
    this.relays = new Relays({
      self: 'n1',
      monotonicMs: () => this.nowMs,
      header: () => header,
      needs: () => true,
      receive: () => {},
      rerouted: (_peer, relay) => this.rerouted.push(relay),
      followed: () => {},
    });
    // It takes one frame at a time.
    const link: Link = { remoteAddress: '', send: () => false, close: () => {} };
    const outboxes = ['n2', 'n3'].map((id) => {
      const outbox = new PeerOutbox(() => header);
      outbox.attach(link);
      this.relays.add({ id, open: true, link, outbox, address: '', detour: () => {}, isUsed: false });
      return outbox;
    });
    this.outbox = outboxes[0]!;
  }

  /** A peer reports that it has two-way links to these nodes. */
  say(from: string, ...reached: readonly string[]): void {
    const word = new ByteWriter();
    word.varint(reached.length);
    for (const id of reached) {
      word.string(id);
      word.u8(1);
    }
    this.relays.receiveReach(from, word.take());
  }

  pass(ms: number, eachTime: () => void): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += 100) {
      eachTime();
      this.relays.tick(this.nowMs);
    }
  }
}

test('a link that drains slowly gets no relay, and a stalled one does', () => {
  const sights = new Sights();
  const { outbox, rerouted } = sights;
  outbox.sendLarge(MESSAGE.raft, 1, [Buffer.alloc(300 * LIMITS.maxFrameBytes)]);
  outbox.flush();
  sights.pass(20_000, () => {
    sights.say('n3', 'n1', 'n2');
    outbox.onDrain();
  });
  expect(rerouted).toEqual([]);
  sights.pass(5000, () => sights.say('n3', 'n1', 'n2'));
  expect(rerouted).toEqual(['n3']);
});

test('a peer whose frames arrive gets no relay, unless it reports that it misses this node', () => {
  const sights = new Sights();
  const { rerouted, relays } = sights;
  const receive = (): void => {
    sights.say('n3', 'n1', 'n2');
    relays.heard('n2');
  };
  sights.say('n2', 'n1', 'n3');
  sights.pass(20_000, receive);
  expect(rerouted).toEqual([]);
  sights.say('n2', 'n3');
  sights.pass(5000, receive);
  expect(rerouted).toEqual(['n3']);
});

test('a node that was paused reads the pending reports before it chooses a relay', () => {
  const sights = new Sights();
  const { rerouted } = sights;
  const hearAll = (): void => {
    sights.say('n3', 'n1', 'n2');
    sights.say('n2', 'n1', 'n3');
  };
  for (let pauses = 0; pauses < 5; pauses++) {
    sights.pass(300, hearAll);
    sights.nowMs += 4000;
    // The other peer's report is the first one that n1 reads.
    sights.say('n3', 'n1', 'n2');
    sights.relays.tick(sights.nowMs);
  }
  sights.pass(2000, hearAll);
  expect(rerouted).toEqual([]);
});

test('a silent peer is not relayed through a node that has gone silent too', () => {
  const sights = new Sights();
  const { rerouted } = sights;
  sights.pass(1000, () => sights.say('n2', 'n1', 'n3'));
  sights.pass(1500, () => sights.say('n3', 'n1', 'n2'));
  sights.pass(1900, () => {});
  expect(rerouted).toEqual([]);
  sights.pass(1000, () => sights.say('n3', 'n1', 'n2'));
  expect(rerouted).toEqual(['n3']);
});
