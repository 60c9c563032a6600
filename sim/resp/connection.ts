/**
 * A Redis connection to a simulated node. The parser, the session, the reply queue and the I/O loop are those that ship; only the
 * socket is simulated.
 *
 * Invariants:
 * - the server's code runs in events of its node's process, and the client's in events of the simulator;
 * - bytes arrive in order, divided into chunks at random positions.
 */
import { ReplyWriter } from '../../src/api/resp/wire/writer.js';
import { invariant } from '../../src/base/errors.js';
import type { CommandArgv } from '../../src/client/transport/resp-client.js';
import { RespReader, type RespValue } from '../../src/client/transport/resp-reader.js';
import type { NodeServer } from '../../src/node/types.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';
import { ServerSocket } from './server-socket.js';

const LATENCY_MS = 0.2;
/** Clients outwait an election, so that they see the replies to requests that their node has retried. */
const TIMEOUT_MS = 6000;
const POLL_MS = 200;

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
    this.#socket.connectTo(server);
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
