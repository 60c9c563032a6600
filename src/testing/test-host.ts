/** The nodes' side of a test store: owns the ports and the clients' connections, and executes the test's commands. */

import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { setTimeout as delay, setImmediate as nextIteration } from 'node:timers/promises';
import { SOCKET_OPTIONS } from '../api/resp/server.js';
import { REDIS_DATABASES } from '../base/databases.js';
import { checkConfiguration, parseBucket } from '../config/index.js';
import type { NodeConfiguration } from '../config/types.js';
import { newSecret } from '../embed/cluster-files/secret-file.js';
import type { Packet } from '../embed/packet.js';
import type { FromWorker } from '../embed/protocol.js';
import { ClientMemory } from './client-memory.js';
import { startHttpRelay } from './http-relay.js';
import { NodeSet } from './node-set.js';
import type { TestCommand, TestCommandResult, TestPorts, TestStart } from './protocol.js';
import { RedisRelay } from './redis-relay.js';

/** A connection that still waits for replies after this many checks is closed by a reset. */
const MAX_DRAIN_CHECKS = 200;

function configure(
  { origin, ids, buckets, preset, logLevel }: TestStart,
  { byNode }: TestPorts,
  httpPorts: readonly number[],
): NodeConfiguration[] {
  // No socket is opened for these: the nodes' network is in memory.
  const peers = ids.map((_, index) => `127.0.0.1:${index + 1}`);
  const secret = newSecret();
  return ids.map((id, index) =>
    checkConfiguration(
      {
        node: { id, dataDir: `/${id}` },
        listen: {
          resp: `127.0.0.1:${byNode[id]}`,
          http: `127.0.0.1:${httpPorts[index]}`,
          grpc: peers[index],
        },
        // Every node is in every group, so a majority of the nodes is a majority everywhere.
        cluster: {
          join: ids.length === 1 ? [] : peers,
          replicas: ids.length,
          secret,
          ...(preset === 'redis' && { databases: REDIS_DATABASES }),
        },
        storage: { scrubInterval: 'never', syncStrategy: 'blocking' },
        log: { level: logLevel },
        buckets,
      },
      origin,
    ),
  );
}

/** Opens a free port, which stays open until the thread ends. */
async function listen(accept: (socket: Socket) => void): Promise<number> {
  const server = createServer(SOCKET_OPTIONS, accept);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

export class TestHost {
  readonly #start: TestStart;
  readonly #post: (node: string, message: FromWorker) => void;
  readonly #relays = new Set<RedisRelay>();
  readonly #memory = new ClientMemory();
  #configurations: readonly NodeConfiguration[] = [];
  #nodes: NodeSet;
  /** The nodes for the next reset, which start while the test runs. */
  #spare: Promise<NodeSet> | undefined;

  constructor(start: TestStart, post: (node: string, message: FromWorker) => void) {
    this.#start = start;
    this.#post = post;
    this.#memory.install();
    this.#nodes = new NodeSet([], post);
  }

  wallMs(): number {
    return this.#nodes.time.wallMs();
  }

  receive(node: string, packet: Packet): void {
    this.#nodes.find(node)?.calls.receive(packet);
  }

  async execute(order: TestCommand): Promise<TestCommandResult> {
    const nodes = this.#nodes;
    switch (order.kind) {
      case 'start':
        return await this.#open();
      case 'leader':
        return await nodes.leader();
      case 'reset':
        await this.#reset();
        break;
      case 'advance':
        await nodes.advance(order.durationMs);
        break;
      case 'kill':
        nodes.kill(order.node);
        break;
      case 'restart':
        await nodes.restart(order.node);
        break;
      case 'isolate':
        nodes.isolate(order.node);
        for (const relay of this.#relays)
          if (relay.nodeId === undefined && relay.isServedBy(order.node)) relay.close();
        break;
      case 'create-bucket':
        await nodes.createBucket(order.node, parseBucket(order.policy));
        break;
      case 'heal':
        await nodes.heal();
        break;
      case 'end-waits':
        for (const { calls } of nodes.running) calls.endWaits();
        break;
      case 'ping':
        break;
    }
    return undefined;
  }

  async #open(): Promise<TestPorts> {
    const { ids } = this.#start;
    const any = await this.#listenForRedis(undefined);
    const byNode: Record<string, number> = {};
    for (const id of ids) byNode[id] = ids.length === 1 ? any : await this.#listenForRedis(id);
    const httpPorts = await Promise.all(ids.map((id) => this.#listenForHttp(id)));
    const ports = { any, byNode, http: await startHttpRelay(() => this.#nodes.find()) };
    this.#configurations = configure(this.#start, ports, httpPorts);
    await this.#reset();
    return ports;
  }

  #listenForHttp(nodeId: string): Promise<number> {
    return listen((socket) => {
      // The error does not matter, because `close` follows.
      socket.on('error', () => undefined);
      const process = this.#nodes.find(nodeId);
      if (process === undefined) socket.destroy();
      else process.serveHttp(socket).catch(() => socket.destroy());
    });
  }

  #listenForRedis(nodeId: string | undefined): Promise<number> {
    return listen((socket) => {
      const relay = new RedisRelay(socket, nodeId);
      this.#relays.add(relay);
      socket.once('close', () => this.#relays.delete(relay));
      relay.attach(this.#nodes.find(nodeId));
    });
  }

  async #reset(): Promise<void> {
    const fresh = await (this.#spare ?? this.#startNodes());
    const drainAll = (): boolean => [...this.#relays].map((relay) => relay.drain()).every(Boolean);
    for (let check = 0; !drainAll() && check < MAX_DRAIN_CHECKS; check++) await delay(1);
    await this.#memory.restore(fresh.find()!.node);
    const old = this.#nodes;
    this.#nodes = fresh;
    for (const relay of this.#relays) relay.attach(fresh.find(relay.nodeId));
    old.killAll();
    // Defer the start, so that the reply to the test is sent first. A failure is reported by the next reset.
    this.#spare = nextIteration().then(() => this.#startNodes());
    this.#spare.catch(() => undefined);
  }

  async #startNodes(): Promise<NodeSet> {
    const nodes: NodeSet = new NodeSet(this.#configurations, (node, message) => {
      if (nodes === this.#nodes) this.#post(node, message);
    });
    await nodes.start();
    return nodes;
  }
}
