/**
 * A Redis connection to a simulated node. The parser, the session, the reply queue and the I/O loop are those that ship; only the
 * socket is simulated.
 *
 * Invariants:
 * - the server's code runs in events of its node's process, and the client's in events of the simulator;
 * - bytes arrive in order, divided into chunks at random positions.
 */
import { EventEmitter } from 'node:events';
import { AccessControl } from '../../src/api/auth/access-control.js';
import { createCommandTable } from '../../src/api/resp/commands/index.js';
import { ServerState } from '../../src/api/resp/server-state.js';
import { ClientConnection } from '../../src/api/resp/session/connection.js';
import { IoLoop } from '../../src/api/resp/wire/io-loop.js';
import { IterationThrottle } from '../../src/api/resp/wire/iteration-throttle.js';
import { ReplyWriter } from '../../src/api/resp/wire/writer.js';
import { invariant } from '../../src/base/errors.js';
import { LIMITS } from '../../src/base/limits.js';
import { RespReader, type RespValue } from '../../src/client/transport/resp-reader.js';
import type { CommandArgv } from '../../src/client/transport/resp-transport.js';
import type { NodeServer } from '../../src/node/types.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';

type Socket = ConstructorParameters<typeof ClientConnection>[2];

const LATENCY_MS = 0.2;
/** Clients outwait an election, so that they see the replies to requests that their node has retried. */
const TIMEOUT_MS = 6000;
const POLL_MS = 200;

interface RespEndpoint {
  readonly state: ServerState;
  readonly loop: IoLoop;
}

/** A process gets its endpoint with its first connection. */
const ENDPOINTS = new WeakMap<NodeServer, RespEndpoint>();

function getEndpoint(server: NodeServer, defer: (callback: () => void) => void): RespEndpoint {
  let endpoint = ENDPOINTS.get(server);
  if (endpoint === undefined) {
    const access = new AccessControl(() => server.status.users());
    const idleHost = { nowMs: () => 0, processorTimes: () => undefined, rest: () => {} };
    endpoint = {
      state: new ServerState(server, LIMITS, access, createCommandTable(), () => {}),
      loop: new IoLoop(server, defer, new IterationThrottle(idleHost)),
    };
    endpoint.state.absences.defer = defer;
    ENDPOINTS.set(server, endpoint);
  }
  return endpoint;
}

/** The server's end. A stream of Node.js cannot stand in, because it emits its events in the real event loop. */
class ServerSocket extends EventEmitter {
  readonly writableLength = 0;
  readonly writableNeedDrain = false;
  readonly write: (bytes: Buffer) => void;
  readonly #defer: (callback: () => void) => void;
  destroyed = false;

  constructor(write: (bytes: Buffer) => void, defer: (callback: () => void) => void) {
    super();
    this.#defer = defer;
    this.write = write;
  }

  // Buffers are unbounded here, so there is no flow control.
  pause(): void {}
  resume(): void {}
  cork(): void {}
  uncork(): void {}

  end(): void {
    this.destroy();
  }

  destroy(): void {
    this.destroyed = true;
    this.#defer(() => this.emit('close'));
  }
}

function encodeCommands(commands: readonly CommandArgv[]): Buffer {
  const writer = new ReplyWriter();
  for (const argv of commands)
    writer.write(
      argv.map((arg) => Buffer.from(arg)),
      2,
    );
  return writer.take();
}

export class SimulatedConnection {
  readonly #cluster: SimulatedCluster;
  readonly #node: ClusterNode;
  readonly #server: NodeServer;
  readonly #random: SeededRandom;
  readonly #socket: ServerSocket;
  /** Whether the node closed the connection before the client did. */
  wasClosedByNode = false;
  #isClosed = false;
  /** Set while a pipeline is in flight. */
  #onReply: ((reply: RespValue) => void) | undefined;

  constructor(cluster: SimulatedCluster, node: ClusterNode, random: SeededRandom) {
    const { server } = node;
    invariant(server !== undefined, 'a client connects to a node that does not run');
    this.#cluster = cluster;
    this.#node = node;
    this.#server = server;
    this.#random = random;
    const reader = new RespReader((reply) => {
      if (this.#onReply !== undefined) this.#onReply(reply);
      else if (!this.#isClosed)
        throw new SimulationViolation('connections', `${node.id} sent a reply without a request`);
    });
    this.#socket = new ServerSocket(
      (bytes) => {
        const copy = Buffer.from(bytes);
        cluster.later(LATENCY_MS, () => reader.push(copy));
      },
      (callback) => this.#atNode(callback),
    );
    this.#atNode(() => {
      const { state, loop } = getEndpoint(server, (callback) => this.#atNode(callback));
      const socket: EventEmitter = this.#socket;
      const { session } = new ClientConnection(state, loop, socket as Socket, ++state.connectionsReceived);
      state.sessions.set(session.id, session);
    });
  }

  get isOpen(): boolean {
    return !this.#isClosed && !this.#socket.destroyed && this.#node.server === this.#server;
  }

  /** Sends a pipeline. If the connection breaks or times out, `done` receives only the replies that have arrived. */
  send(commands: readonly CommandArgv[], done: (replies: readonly RespValue[]) => void): void {
    invariant(this.#onReply === undefined, 'a connection has two pipelines in flight');
    const cluster = this.#cluster;
    const replies: RespValue[] = [];
    const deadlineMs = cluster.nowMs + TIMEOUT_MS;
    const finish = (): void => {
      timer.cancel();
      this.#onReply = undefined;
      if (replies.length < commands.length) this.close();
      done(replies);
    };
    const poll = (): void => {
      if (this.isOpen && cluster.nowMs < deadlineMs) timer = cluster.later(POLL_MS, poll);
      else finish();
    };
    let timer = cluster.later(POLL_MS, poll);
    this.#onReply = (reply) => {
      if (replies.push(reply) === commands.length) finish();
    };
    this.#transmit(encodeCommands(commands));
  }

  close(): void {
    this.wasClosedByNode ||= !this.#isClosed && this.#socket.destroyed;
    this.#isClosed = true;
    this.#atNode(() => this.#socket.destroy());
  }

  #transmit(bytes: Buffer): void {
    const length = this.#random.chance(0.3) ? 1 + this.#random.integer(bytes.length) : bytes.length;
    this.#atNode(() => {
      if (this.#socket.destroyed) return;
      this.#socket.emit('data', bytes.subarray(0, length));
      if (length < bytes.length)
        this.#cluster.later(LATENCY_MS, () => this.#transmit(bytes.subarray(length)));
    });
  }

  #atNode(work: () => void): void {
    if (this.#node.server === this.#server) this.#cluster.within(this.#node.id, work);
  }
}
