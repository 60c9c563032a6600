/**
 * The HTTP connections that have arrived at a Redis port (`resp/wire/protocol-splitter.ts`). A firewall may open that port to
 * clients that it keeps from the HTTP port, so it is not open for administration.
 *
 * Invariants: every request has the header `Sec-Quoin` and needs a login where Redis commands do; a change of the cluster or of an
 * existing bucket needs a password, unless only this machine reaches the port.
 */
import type { Socket } from 'node:net';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { QuoinError } from '../../base/errors.js';
import {
  createReplacedClusterError,
  EXPECTED_CLUSTER_HEADER,
  NEEDS_HTTP_PORT_HEADER,
  SHARED_PORT_HEADER,
} from '../../base/network/shared-port.js';
import type { Gateway } from '../operations/gateway.js';
import type { Caller } from './access-control.js';
import { LOCAL_ADMINISTRATOR } from './local-login.js';

export interface SharedPort {
  /** Whether only this machine reaches the listener. */
  readonly isLocal: boolean;
}

/** Applications create their buckets in `open`, which touches no existing data. */
const CLUSTER_CHANGE = /^quoin\.(cluster\||bucket\|(?!create$))/;

export class SharedPortConnections {
  readonly #node: Gateway['node'];
  readonly #open = new Set<Socket>();
  /** An entry outlives its connection, since a request may still run after its client has left. */
  readonly #ports = new WeakMap<Socket, SharedPort>();

  constructor(node: Gateway['node']) {
    this.#node = node;
  }

  add(socket: Socket, port: SharedPort): void {
    this.#ports.set(socket, port);
    this.#open.add(socket);
    socket.once('close', () => this.#open.delete(socket));
  }

  has(socket: Socket): boolean {
    return this.#ports.has(socket);
  }

  checkHeaders({ socket, headers }: FastifyRequest['raw']): void {
    if (!this.has(socket)) return;
    // A proxy may send the requests of several clients over one connection.
    if (headers[SHARED_PORT_HEADER] === undefined)
      throw new QuoinError('PROTOCOL_ERROR', 'on the Redis port, a request needs the header Sec-Quoin');
    const expected = headers[EXPECTED_CLUSTER_HEADER];
    const clusterId = this.#node.status.map()?.clusterId;
    if (expected === undefined || expected === clusterId) return;
    if (clusterId === undefined) throw new QuoinError('STARTING', 'the node does not know its cluster yet');
    throw createReplacedClusterError(headers.host ?? 'this address');
  }

  /** Throws NOT_PERMITTED if the request would change the cluster and may not do so at its port. */
  checkChange(request: FastifyRequest, reply: FastifyReply, right: string, { account }: Caller): void {
    if (this.#ports.get(request.raw.socket)?.isLocal !== false || !CLUSTER_CHANGE.test(right)) return;
    if (!account.user.withoutPassword || account.name === LOCAL_ADMINISTRATOR) return;
    reply.header(NEEDS_HTTP_PORT_HEADER, '1');
    throw new QuoinError(
      'NOT_PERMITTED',
      'on the Redis port, changing the cluster or its buckets needs a user with a password',
      {
        remedy: `Add one with quoin user add NAME --admin, or make the HTTP port reachable (${this.#node.status.self().http}).`,
      },
    );
  }

  async awaitClosed(): Promise<void> {
    await Promise.all([...this.#open].map((socket) => new Promise((done) => socket.once('close', done))));
  }
}
