/** The node's end of a simulated Redis connection. */
import { EventEmitter } from 'node:events';
import { AccessControl } from '../../src/api/auth/access-control.js';
import { createCommandTable } from '../../src/api/resp/commands/index.js';
import { ServerState } from '../../src/api/resp/server-state.js';
import { ClientConnection } from '../../src/api/resp/session/connection.js';
import { IoLoop } from '../../src/api/resp/wire/io-loop.js';
import { IterationThrottle } from '../../src/api/resp/wire/iteration-throttle.js';
import { LIMITS } from '../../src/base/limits.js';
import type { NodeServer } from '../../src/node/types.js';

interface RespEndpoint {
  readonly state: ServerState;
  readonly loop: IoLoop;
}

/** These are the times of `RespServer.closeConnections`, without its additional time for writes. */
const CLOSE_GRACE_MS = 1000;
const CLOSE_POLL_MS = 10;

/** A process gets its endpoint with its first connection. */
const ENDPOINTS = new WeakMap<NodeServer, RespEndpoint>();
const CLOSED = new WeakSet<NodeServer>();

function getEndpoint(server: NodeServer, defer: (callback: () => void) => void): RespEndpoint {
  let endpoint = ENDPOINTS.get(server);
  if (endpoint === undefined) {
    // Simulated clients have no address.
    const access = new AccessControl(() => server.status.users(), { trustsNetwork: true });
    const idleHost = { nowMs: () => 0, processorTimes: () => undefined, rest: () => {} };
    endpoint = {
      state: new ServerState(server, LIMITS, access, createCommandTable(), () => {}),
      loop: new IoLoop(server, defer, new IterationThrottle(idleHost)),
    };
    const { absences, sentinel } = endpoint.state;
    absences.defer = defer;
    server.status.lifecycle.watchTicks((lateMs, nowMs) => sentinel.tick(lateMs, nowMs));
    ENDPOINTS.set(server, endpoint);
  }
  return endpoint;
}

/**
 * Closes the connections of Sentinel clients, as a server does before its node stops. `later` runs its callback in the node's process.
 * `done` learns whether all writes were answered in time.
 */
export function closeSentinelClients(
  server: NodeServer,
  later: (delayMs: number, callback: () => void) => void,
  done: (isAnswered: boolean) => void,
): void {
  const endpoint = ENDPOINTS.get(server);
  const listLinks = () =>
    [...(endpoint?.state.sessions.values() ?? [])].flatMap(({ isIoredis, link }) => (isIoredis ? link : []));
  const poll = (waitedMs: number): void => {
    const links = listLinks();
    if (waitedMs === CLOSE_GRACE_MS / 2) {
      for (const link of links) link.abandon();
      server.data.recheckRequests();
    }
    if (links.length > 0 && waitedMs < CLOSE_GRACE_MS)
      later(CLOSE_POLL_MS, () => poll(waitedMs + CLOSE_POLL_MS));
    else done(links.length === 0);
  };
  CLOSED.add(server);
  endpoint?.state.sentinel.handovers.peers.announceClosing();
  endpoint?.loop.readArrived();
  for (const link of listLinks()) link.shutdown();
  poll(0);
}

export function acceptsSentinelClients(server: NodeServer): boolean {
  return !CLOSED.has(server);
}

/** A stream of Node.js cannot stand in, because it emits its events in the real event loop. */
export class ServerSocket extends EventEmitter {
  readonly writableEnded = false;
  readonly writableLength = 0;
  readonly writableNeedDrain = false;
  readonly write: (bytes: Buffer) => void;
  readonly #defer: (callback: () => void) => void;
  destroyed = false;

  /** `defer` runs a callback as an event of the node's process. */
  constructor(write: (bytes: Buffer) => void, defer: (callback: () => void) => void) {
    super();
    this.#defer = defer;
    this.write = write;
  }

  connectTo(server: NodeServer): void {
    this.#defer(() => {
      const { state, loop } = getEndpoint(server, this.#defer);
      const { session } = new ClientConnection(state, loop, {}, ++state.connectionsReceived, (onData) =>
        this.on('data', onData),
      );
      state.sessions.set(session.id, session);
    });
  }

  // Buffers are unbounded here, so there is no flow control.
  pause(): void {}
  resume(): void {}
  cork(): void {}
  uncork(): void {}
  unref(): void {}

  end(): void {
    this.destroy();
  }

  destroy(): void {
    this.destroyed = true;
    this.#defer(() => this.emit('close'));
  }
}
