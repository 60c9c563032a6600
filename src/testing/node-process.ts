/** One test node from its start to its kill: the real node, its Redis server and its host for embedded calls, over a test `Env`. */
import { createHash } from 'node:crypto';
import { connect, type Socket } from 'node:net';
import type { HttpServer } from '../api/http/server.js';
import { RespServer } from '../api/resp/server.js';
import { QuoinError } from '../base/errors.js';
import { splitAddress } from '../base/network/address.js';
import type { NodeConfiguration } from '../config/types.js';
import { CallHost } from '../embed/call-host.js';
import type { FromWorker } from '../embed/protocol.js';
import { workerLogger } from '../embed/worker-logger.js';
import type { Env } from '../env/env.js';
import { RealRandom } from '../env/real/random.js';
import { RealWatchdog } from '../env/real/watchdog.js';
import { createNode } from '../node/create-node.js';
import { openIdentity } from '../node/directory/identity.js';
import type { Node } from '../node/node.js';
import { ProcessClock } from './env/clock.js';
import { type DiskImage, MemoryDisk } from './env/disk.js';
import type { MemoryNetwork } from './env/network.js';
import { MemoryStore, type StoreImage } from './env/store.js';
import type { MovableClock } from './movable-clock.js';

/** Shared, because each one creates a context of `node:vm`. */
const WATCHDOG = new RealWatchdog();

export interface ProcessStart {
  readonly configuration: NodeConfiguration;
  readonly time: MovableClock;
  readonly network: MemoryNetwork;
  readonly disk: DiskImage;
  readonly store: StoreImage;
  /** Sends a message to the test. */
  readonly post: (message: FromWorker) => void;
  /** Called when the node has failed, or a client has sent SHUTDOWN. */
  readonly onEnd: (reason: Error) => void;
}

/** The cluster's id follows from its nodes' identities. It must survive a reset, because `quoin/client` refuses another cluster. */
function writeStableIdentity(env: Env, { node, listen, cluster }: NodeConfiguration): void {
  const random = new RealRandom();
  random.hex = (sizeBytes) => createHash('sha256').update(listen.resp).digest().toString('hex', 0, sizeBytes);
  openIdentity({ ...env, random }, node.dataDir, node.id, cluster.name);
}

export class TestNodeProcess {
  readonly node: Node;
  readonly clock: ProcessClock;
  readonly resp: RespServer;
  readonly calls: CallHost;
  readonly #start: ProcessStart;
  readonly #httpSockets = new Set<Socket>();
  #http: Promise<HttpServer> | undefined;

  static async start(start: ProcessStart): Promise<TestNodeProcess> {
    const { configuration, post } = start;
    const clock = new ProcessClock(start.time);
    const env = {
      clock,
      random: new RealRandom(),
      disk: new MemoryDisk(start.disk, clock),
      network: start.network.attach({ address: configuration.listen.grpc, clock }),
      watchdog: WATCHDOG,
    };
    writeStableIdentity(env, configuration);
    const node = await createNode(configuration, {
      env,
      logger: workerLogger(configuration.log.level, (level, fields, message) =>
        post({ kind: 'log', level, fields: { node: configuration.node.id, ...fields }, message }),
      ),
      openDiskStore: () => new MemoryStore(start.store, clock),
      onFailed: start.onEnd,
    });
    return new TestNodeProcess(start, node, clock);
  }

  private constructor(start: ProcessStart, node: Node, clock: ProcessClock) {
    const { limits, listen } = start.configuration;
    this.#start = start;
    this.node = node;
    this.clock = clock;
    const onShutdown = (): void => start.onEnd(new QuoinError('CLOSED', 'a client has sent SHUTDOWN'));
    this.resp = new RespServer({ node, limits, onShutdown });
    this.resp.state.address = listen.resp;
    this.calls = new CallHost(node, limits, (packet) => start.post({ kind: 'answers', packet }));
  }

  /** True when requests are answered without waiting for an election. */
  get isReady(): boolean {
    const { node } = this;
    return (
      node.status.state().phase === 'serving' &&
      node.status.lifecycle.readinessReasons().every(({ isCovered }) => isCovered === true)
    );
  }

  /** Serves an HTTP connection. The server is loaded for the first one, because most tests have none. */
  async serveHttp(socket: Socket): Promise<void> {
    this.#httpSockets.add(socket);
    socket.once('close', () => this.#httpSockets.delete(socket));
    const { node, resp } = this;
    const { access, slowLog } = resp.state;
    const options = { node, address: '127.0.0.1:0', access, resp: { run: resp.run.bind(resp), slowLog } };
    this.#http ??= import('../api/http/index.js').then(({ startHttpServer }) => startHttpServer(options));
    const { address } = await this.#http;
    if (socket.destroyed) return;
    const server = connect({ ...splitAddress(address), noDelay: true });
    server.on('error', () => socket.destroy());
    socket.once('close', () => server.destroy());
    socket.pipe(server).pipe(socket);
  }

  kill(): void {
    for (const socket of this.#httpSockets) socket.destroy();
    this.#http?.then((server) => server.close()).catch(() => undefined);
    this.clock.kill();
    this.#start.network.detach(this.#start.configuration.listen.grpc);
    for (const { link } of this.resp.state.sessions.values()) link.destroy();
    // These release the real timers of the servers.
    this.calls.endWaits();
    void this.resp.closeConnections();
  }
}
