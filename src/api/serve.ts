/**
 * Assembles a running node: the real environment, the node, its servers. All programs that run a real node start here: `quoin
 * start` and the embedding API's worker thread.
 */

import type { Socket } from 'node:net';
import { asError, QuoinError } from '../base/errors.js';
import type { RevisionWriter } from '../base/key-revisions.js';
import { type Logger, SILENT_LOGGER } from '../base/logger.js';
import { divideMemoryBudget } from '../base/memory/budget.js';
import { MEMORY_GUARD } from '../base/memory/guard.js';
import { OLD_SPACE_BYTES } from '../base/memory/heap.js';
import { isLoopbackHost, splitAddress } from '../base/network/address.js';
import { isBunOrDeno } from '../base/runtime.js';
import type { NodeConfiguration } from '../config/types.js';
import { checkEngine, openCheckedStores } from '../engine/disk/open-stores.js';
import { rebuildStores } from '../engine/repair/rebuild-stores.js';
import type { Network } from '../env/env.js';
import type { OffPool } from '../env/real/background/off-pool.js';
import { ignoreInGit } from '../env/real/git-ignore.js';
import type { ClientServices } from '../env/real/grpc-network.js';
import { realEnv } from '../env/real/index.js';
import type { HeldLockFile } from '../env/real/locking/held-lock.js';
import { computeOwnBudget, createMemoryProbe } from '../env/real/memory.js';
import { countFreeClientDescriptors, descriptorBounds } from '../env/real/open-files.js';
import { listenOnLocalEndpoint } from '../env/real/platform/local-endpoint.js';
import { removeLocalSocket } from '../env/real/platform/local-socket.js';
import { collectWhenQuiet } from '../env/real/quiet-collection.js';
import type { NodeDependencies } from '../node/lifecycle.js';
import type { Node } from '../node/node.js';
import { ClientTraffic } from '../node/statistics/client-traffic.js';
import { NodeTls } from '../security/node-tls.js';
import { AccessControl } from './auth/access-control.js';
import { AuditLog } from './auth/audit.js';
import { configuredUsers, createRehasher } from './auth/configured-users.js';
import { LocalLogin } from './auth/local-login.js';
import { ConnectionLimiter } from './connection-limiter.js';
import { listExposureWarnings } from './exposure.js';
import { createNodeOrWait, createNodeUnlessFull } from './full-disk-start.js';
import { SAME_ORIGIN_ONLY } from './http/origins.js';
import { checkListenAddresses } from './listen-addresses.js';
import { createPortlessResp } from './portless-resp.js';
import type { WaitingClients } from './resp/waiting-clients.js';
import { createSharedServers } from './shared-directory.js';
import { checkSlackServer, startSlackServer } from './slack/index.js';

/** `host:port` of each of a node's servers. */
export interface NodeAddresses {
  readonly resp: string;
  readonly http: string;
  readonly grpc: string;
}

/** The network of a node without ports. It refuses to dial, because a member of a cluster must be reachable. */
function createClosedNetwork(onDial: (error: Error) => void): Network {
  return {
    listen: async (address) => ({ address, close: async () => {} }),
    dial: (remoteAddress) => {
      const message = `the node has other members in its cluster, such as ${remoteAddress}, so it needs listen`;
      onDial(new QuoinError('CONFIG_INVALID', message));
      return { remoteAddress, send: () => false, close: () => {} };
    },
  };
}

export interface ServedNode {
  readonly node: Node;
  /** The addresses in use (a configured port 0 is replaced by the actual one). */
  readonly addresses: NodeAddresses;
  /** Resolves with the reason when the node has failed, or with undefined when a client sent SHUTDOWN. */
  readonly ended: Promise<Error | undefined>;
  /** Reloads the certificate files. Undefined if the node does not use TLS. */
  readonly reloadCertificates: (() => void) | undefined;
  /** Serves a Redis-protocol connection from this process. Only a node without ports has it. */
  readonly acceptResp?: (socket: Socket) => void;
  /** Begins to serve the processes that attach to a shared directory. */
  readonly admitAttached?: (() => void) | undefined;
  /** Returns a warning if other machines can reach the node without a password. */
  readonly findPasswordWarning?: () => string | undefined;
  /** Looks whether the path of the directory has ceased to lead to this node's. Only a node without ports has it. */
  readonly isLost?: () => boolean;
  stop(): Promise<void>;
}

/** Limits client connections to the number that the process can open, less the descriptors for its log, its store and other nodes. */
function capToOpenFileLimit(
  limits: NodeConfiguration['limits'],
  logger: Logger,
): NodeConfiguration['limits'] {
  const maxClients = countFreeClientDescriptors();
  if (maxClients >= limits.maxConnections) return limits;
  logger.warn(
    { configured: limits.maxConnections, maxConnections: maxClients },
    'limits.maxConnections is lowered: the process may open too few files (ulimit -n)',
  );
  return { ...limits, maxConnections: maxClients };
}

/** Returns undefined if the node's connections are not encrypted. */
function createNodeTls({ security, cluster, node }: NodeConfiguration, logger: Logger): NodeTls | undefined {
  if (security?.tls === undefined) return undefined;
  const hasPeers = cluster.join.length > 0;
  return new NodeTls({
    configuration: security.tls,
    clusterName: cluster.name,
    node: hasPeers ? node.id : undefined,
    logger,
  });
}

/** Moving a connection between servers relies on the HTTP server of Node.js, which Bun and Deno replace with their own. */
function sharesRespPort({ security }: NodeConfiguration): boolean {
  return security?.httpOnRespPort !== false && !isBunOrDeno();
}

/** Users are stored in the cluster map, so `report` is called once, when the map is first known. */
function onceMapIsKnown(node: Node, report: () => void): void {
  let isKnown = false;
  node.status.lifecycle.watchTicks(() => {
    if (isKnown || node.status.map() === undefined) return;
    isKnown = true;
    report();
  });
}

/** Enforces the memory budget until the returned function is called. */
function guardMemory(
  { status }: Node,
  budgetBytes: number,
  logger: Logger,
  revisions?: RevisionWriter,
): () => void {
  MEMORY_GUARD.holders.logger = logger;
  status.lifecycle.watchTicks(() => MEMORY_GUARD.refresh());
  const detach = MEMORY_GUARD.attach(
    createMemoryProbe(
      budgetBytes,
      () => status.counters().memoryBytes,
      () => revisions?.keptBytes ?? 0,
    ),
  );
  return () => {
    detach();
    divideMemoryBudget();
  };
}

export interface ServeOptions extends Pick<NodeDependencies, 'acceptsCopy' | 'skippedCommands'> {
  /** Whether to wait on a full disk instead of rejecting with DISK_FULL. Meant for programs that only run the node. */
  readonly waitsForFreeSpace?: boolean;
  /** If false, the node listens nowhere, and serves only its own process. Default: true. */
  readonly opensPorts?: boolean;
  /** The lock of a shared directory, which the caller holds. A node without ports then listens on the directory's socket. */
  readonly sharedLock?: HeldLockFile | undefined;
  /** The directory's lock, if the caller holds it. Default: `sharedLock`. */
  readonly heldLock?: HeldLockFile | undefined;
  /** An embedded node does not share the thread pool with its application. */
  readonly offPool?: OffPool | undefined;
  /** Lets the application's thread answer reads of a node without ports. */
  readonly revisions?: RevisionWriter | undefined;
}

export async function serveNode(
  configuration: NodeConfiguration,
  logger: Logger = SILENT_LOGGER,
  {
    acceptsCopy = false,
    waitsForFreeSpace = false,
    opensPorts = true,
    sharedLock,
    heldLock = sharedLock,
    skippedCommands,
    offPool,
    revisions,
  }: ServeOptions = {},
): Promise<ServedNode> {
  // Loading blocks the thread, so it comes before the node has peers that wait for it.
  const serverModule = opensPorts ? await import('./servers.js') : undefined;
  let end: (error: Error | undefined) => void = () => {};
  const ended = new Promise<Error | undefined>((resolve) => {
    end = resolve;
  });
  // The node's gRPC port opens before the node exists.
  const created: { node?: Node; access?: AccessControl } = {};
  const limits = capToOpenFileLimit(configuration.limits, logger);
  const memoryBytes = limits.memoryBytes ?? computeOwnBudget();
  divideMemoryBudget(memoryBytes, OLD_SPACE_BYTES);
  const auditTarget = configuration.security?.audit;
  const audit = auditTarget === undefined ? undefined : new AuditLog(auditTarget, logger);
  const security = createNodeTls(configuration, logger);
  const isCounted = (limits.maxConnectionsPerAddress ?? limits.maxConnectionsPerUser) !== undefined;
  const connectionLimiter = isCounted ? new ConnectionLimiter(limits) : undefined;
  const traffic = new ClientTraffic();
  const offer: ClientServices = {
    maxConnections: limits.maxConnections,
    idleTimeoutMs: limits.idleTimeoutMs,
    enter: (socket) => {
      if (connectionLimiter?.admit(socket) === false) {
        traffic.grpc.refuse();
        return false;
      }
      traffic.grpc.accept(socket);
      return true;
    },
    loadServices: async () => {
      try {
        const { addClientServices } = await import('./grpc/index.js');
        return (server) =>
          addClientServices(server, {
            node: () => created.node,
            limits,
            access: () => created.access,
            connectionLimiter,
          });
      } catch (error) {
        logger.error(
          { reason: asError(error).message },
          'gRPC clients cannot be served: fix the reported cause, then restart the node',
        );
        throw error;
      }
    },
  };
  const env = realEnv(offer, security, offPool);
  const isShared = sharedLock !== undefined;
  let waiting: WaitingClients | undefined;
  const users = await configuredUsers(configuration);
  const create = waitsForFreeSpace ? createNodeOrWait : createNodeUnlessFull;
  const node = await create(configuration, {
    env: opensPorts ? env : { ...env, network: createClosedNetwork(end), revisions },
    logger,
    traffic,
    openDiskStore: (directory) =>
      openCheckedStores({ directory, clock: env.clock, disk: env.disk, revisions }),
    rebuildDiskStore: (directory) => rebuildStores({ directory, clock: env.clock, disk: env.disk }),
    checkEngine,
    users,
    onFailed: end,
    onDirectoryCreated: ignoreInGit,
    acceptsCopy,
    servesClients: opensPorts,
    skippedCommands,
    rehashPassword: createRehasher(configuration),
    heldLock: heldLock && env.disk.borrowLock(heldLock),
    beforeWriting: async () => {
      if (opensPorts) await checkListenAddresses(configuration);
      if (configuration.slack !== undefined) await checkSlackServer(configuration.slack);
    },
    beforeLoading: async (isAlone) => {
      if (isAlone && serverModule !== undefined)
        waiting ??= await serverModule.WaitingClients.at(configuration.listen.resp, limits.maxConnections);
    },
  }).catch((error: unknown) => {
    waiting?.refuse();
    security?.close();
    throw error;
  });
  const localLogin = new LocalLogin(configuration.node.dataDir, env.disk);
  const access = new AccessControl(() => node.status.users(), {
    audit,
    localLogin,
    trustsNetwork: configuration.security?.trustedNetwork,
  });
  created.node = node;
  if (security !== undefined) security.nodes = () => node.status.map()?.nodes;
  created.access = access;
  const warnings = (): readonly string[] => [
    ...listExposureWarnings({
      listen: configuration.listen,
      hasTls: security !== undefined,
      hasUsersInFile: node.topology === 'static',
      access,
    }),
    ...(security?.warnings() ?? []),
    ...node.status
      .listSetAsideFiles()
      .map(
        (file) =>
          `keys that may be the last copy are set aside in ${file}: restore what you need, then remove the file`,
      ),
  ];
  const stopCollecting = collectWhenQuiet(() => node.status.counters().memoryBytes);
  const stopGuarding = guardMemory(node, memoryBytes, logger, revisions);
  const servers: { close(): Promise<void>; hasAttachments?(): boolean }[] = [];
  const early = waiting?.take() ?? [];
  const earlyHttp: Socket[] = [];
  const close = async (): Promise<void> => {
    stopCollecting();
    localLogin.close();
    security?.close();
    // The node's timers do not keep the process alive, and its last checkpoint may wait for one when all sockets are closed.
    const keepAlive = setInterval(() => {}, 1000);
    const isAwaited = servers.some((server) => server.hasAttachments?.() === true);
    try {
      await Promise.all([...servers.map((server) => server.close()), env.network.drainClients()]);
    } finally {
      await node.stop({ isAwaited }).finally(() => {
        clearInterval(keepAlive);
        stopGuarding();
      });
    }
  };
  try {
    // A member opens its servers at once, because it may wait long for the others, and probes must see why.
    if (node.status.map()?.nodes.length === 1) await node.whenConfigured();
    const { listen } = configuration;
    const { dataDir } = configuration.node;
    const isLost = (): boolean => env.disk.findLoss(dataDir) !== undefined;
    if (!isLost()) removeLocalSocket(dataDir);
    if (serverModule === undefined) {
      const options = { node, limits, access, logger, onShutdown: () => end(undefined) };
      const shared = isShared
        ? createSharedServers({ ...options, sync: configuration.storage.sync })
        : undefined;
      const local = shared ?? createPortlessResp(options);
      servers.push(local);
      if (isShared) {
        access.trustAllClients();
        servers.unshift(await listenOnLocalEndpoint(dataDir, local.accept, isLost));
      }
      localLogin.open(listen.resp, false, logger);
      const acceptResp = local.accept;
      return {
        node,
        addresses: listen,
        ended,
        reloadCertificates: undefined,
        acceptResp,
        isLost,
        admitAttached: shared?.admit,
        stop: close,
      };
    }
    const descriptorBound = descriptorBounds().clients;
    // The HTTP server needs the Redis server, and so starts after it.
    let serveHttp = (socket: Socket): void => void earlyHttp.push(socket);
    const resp = await serverModule.startRespServer({
      node,
      address: listen.resp,
      sentinelAddress: listen.sentinel,
      limits,
      access,
      sync: configuration.storage.sync,
      sentinel: configuration.sentinel,
      descriptorBound,
      connectionLimiter,
      security,
      logger,
      onShutdown: () => end(undefined),
      serveHttp: sharesRespPort(configuration) ? (socket) => serveHttp(socket) : undefined,
    });
    servers.push(resp);
    localLogin.open(resp.address, security !== undefined, logger);
    for (const socket of early) resp.admit(socket);
    const http = await serverModule.startHttpServer({
      node,
      address: listen.http,
      limits,
      access,
      descriptorBound,
      connectionLimiter,
      security,
      warnings,
      resp,
      origins: { ...SAME_ORIGIN_ONLY, ...configuration.security },
    });
    servers.push(http);
    const isLocal = isLoopbackHost(splitAddress(listen.resp).host);
    serveHttp = (socket) => http.admit(socket, { isLocal });
    for (const socket of earlyHttp.splice(0)) serveHttp(socket);
    onceMapIsKnown(node, () => {
      for (const warning of warnings()) logger.warn({}, warning);
    });
    const { slack } = configuration;
    if (slack !== undefined)
      servers.push(await startSlackServer({ node, configuration: slack, limits, access, logger }));
    return {
      node,
      addresses: { resp: resp.address, http: http.address, grpc: listen.grpc },
      ended,
      reloadCertificates: security === undefined ? undefined : () => void security.reload(),
      findPasswordWarning: () =>
        listExposureWarnings({ listen, hasTls: true, hasUsersInFile: node.topology === 'static', access })[0],
      stop: close,
    };
  } catch (error) {
    for (const socket of [...early, ...earlyHttp]) socket.destroy();
    await close();
    throw error;
  }
}
