/** Opens a data directory and starts the node that it belongs to. */

import { asError, QuoinError } from '../base/errors.js';
import { type Release, THIS_RELEASE } from '../base/levels.js';
import { formatAddress, splitAddress } from '../base/network/address.js';
import { FIRST_MAP_FILE, KnownMap } from '../cluster/known-map.js';
import type { NodeDescription } from '../cluster/map.js';
import type { NodeConfiguration } from '../config/types.js';
import { EngineHost } from '../engine/engine-host.js';
import type { Env } from '../env/env.js';
import { DAMAGED_STORE_FILE, isStoreDamage } from '../recovery/damaged-store.js';
import { DiskSpaceMonitor, limitTransactions } from '../recovery/disk-space/disk-space-monitor.js';
import { LogAbandonedError, repairLog } from '../recovery/log-repair/log-repair.js';
import { lacksRecords } from '../recovery/log-repair/lost-records.js';
import { repairSmallFiles } from '../recovery/log-repair/small-files.js';
import { hasUnrecordedDoubts, listUnknownLosses, recordDoubts } from '../recovery/lost-notes.js';
import { DirectoryMirror } from '../recovery/mirror/mirror.js';
import { listCopyDirectories } from '../recovery/mirror/store-copy.js';
import { LOG_PROTOCOLS } from '../replication/log/protocols.js';
import { settingsBeforeStart } from '../topology/index.js';
import { holdsReplication } from '../topology/names.js';
import type { WriteAheadLog } from '../wal/types.js';
import { openLog } from '../wal/write-ahead-log.js';
import { ClockFile } from './directory/clock-file.js';
import { takeCopy } from './directory/copied-directory.js';
import { DirectoryFiles } from './directory/directory-files.js';
import { emptyDirectory } from './directory/empty-directory.js';
import {
  IDENTITY_FILE,
  type Identity,
  openIdentity,
  openLevel,
  requireReadable,
} from './directory/identity.js';
import { checkNoRecovery } from './directory/new-cluster/marker.js';
import { Starts } from './directory/starts.js';
import type { NodeDependencies } from './lifecycle.js';
import { loadMemoryBuckets } from './memory-loading.js';
import { Node } from './node.js';
import { checkPeerCredentials, readPeerCredentials } from './peer-access.js';

/**
 * Rejects with `QuoinError` when the configuration or the data directory does not allow a start. A damaged disk store is rebuilt
 * from its readable part, and other nodes supply the rest.
 */
export async function createNode(
  configuration: NodeConfiguration,
  dependencies: NodeDependencies,
): Promise<Node> {
  const { rebuildDiskStore } = dependencies;
  if (rebuildDiskStore === undefined) return openNode(configuration, dependencies, undefined);
  const { disk } = dependencies.env;
  const marker = `${configuration.node.dataDir}/${DAMAGED_STORE_FILE}`;
  const marking: NodeDependencies = {
    ...dependencies,
    onFailed: (error) => {
      try {
        if (isStoreDamage(error)) disk.replace(marker, Buffer.from(`${error.message}\n`));
      } catch (cause) {
        // If the marker cannot be written, the next start may still detect the damage itself.
        const reason = asError(cause).message;
        dependencies.logger.warn(
          { reason },
          'the disk store could not be marked as damaged, so the next start may not rebuild it: check the disk',
        );
      }
      dependencies.onFailed?.(error);
    },
  };
  const rebuild = async (store: string): Promise<void> => {
    dependencies.logger.warn(
      { directory: store },
      'the disk store is damaged and is rebuilt from its readable records: check the disk for faults',
    );
    // The marker is written first, so that after a crash the next start does not use an incomplete store.
    disk.replace(marker, Buffer.from('being rebuilt\n'));
    const report = await rebuildDiskStore(store);
    disk.remove(marker);
    dependencies.logger.warn(
      { ...report },
      'the disk store has been rebuilt; missing records are fetched from other replicas, if there are any',
    );
  };
  try {
    return await openNode(configuration, marking, disk.exists(marker) ? rebuild : undefined);
  } catch (error) {
    if (!isStoreDamage(error)) throw error;
    return openNode(configuration, marking, rebuild);
  }
}

async function openNode(
  configuration: NodeConfiguration,
  dependencies: NodeDependencies,
  rebuild: ((storeDirectory: string) => Promise<void>) | undefined,
): Promise<Node> {
  const directory = configuration.node.dataDir;
  const { mirrorDir } = configuration.storage;
  const { release: ownRelease = THIS_RELEASE } = dependencies;
  // Check the version first, because even taking the lock writes a file.
  for (const one of [directory, ...(mirrorDir === undefined ? [] : [mirrorDir])])
    requireReadable(dependencies.env.disk, one, ownRelease);
  dependencies.env.disk.makeDirectory(directory);
  const lock = dependencies.heldLock ?? dependencies.env.disk.lock(directory);
  if (lock.weakness !== undefined)
    dependencies.logger.warn(
      { directory, reason: lock.weakness },
      'the data directory is guarded by its file LOCK alone: a node in another container could take it over while this one is suspended',
    );
  let log: WriteAheadLog | undefined;
  let engines: EngineHost | undefined;
  let node: Node | undefined;
  let mirror: DirectoryMirror | undefined;
  const diskSpaceMonitor = new DiskSpaceMonitor({
    disk: dependencies.env.disk,
    clock: dependencies.env.clock,
    logger: dependencies.logger,
    directory,
  });
  const release = (): void => {
    mirror?.release();
    lock.release();
  };
  let reserveAgain: (() => void) | undefined;
  try {
    checkNoRecovery(dependencies.env.disk, directory);
    await dependencies.beforeWriting?.();
    reserveAgain = diskSpaceMonitor.lendReserveToStart();
    const copied =
      dependencies.acceptsCopy === true ? takeCopy(dependencies.env, configuration.node) : undefined;
    if (copied !== undefined) {
      dependencies.removeDiskStore?.();
      dependencies.logger.warn(
        { directory, ...copied },
        'this copy of another node now has its own identity, and fetches the current keys from that node: keep the folder oldData until the store serves all keys',
      );
    }
    if (mirrorDir !== undefined)
      mirror = new DirectoryMirror({
        env: dependencies.env,
        logger: dependencies.logger,
        dataDir: directory,
        mirrorDir,
      });
    const env: Env = {
      ...dependencies.env,
      disk: diskSpaceMonitor.guard(mirror?.disk ?? dependencies.env.disk),
    };
    for (const { engine } of configuration.buckets) dependencies.checkEngine?.(engine);
    const logProtocols = (dependencies.logProtocols ?? LOG_PROTOCOLS).filter(({ replication }) =>
      holdsReplication(configuration.cluster.topology, replication),
    );
    const storeDirectory = `${directory}/store`;
    await rebuild?.(storeDirectory);
    const host = new EngineHost({
      openDiskStore: () => dependencies.openDiskStore(storeDirectory),
      clock: env.clock,
      revisions: env.revisions,
    });
    engines = host;
    repairSmallFiles({
      disk: env.disk,
      logger: dependencies.logger,
      directory,
      nodeId: configuration.node.id,
      clusterName: configuration.cluster.name,
      syncsLater: configuration.storage.sync !== 'always',
      note: (name) => host.note(name),
    });
    checkPeerCredentials(
      configuration,
      (dependencies.users ?? []).length > 0,
      () => new KnownMap(env.disk, directory).stored()?.newest,
    );
    const isNew = !env.disk.exists(`${directory}/${IDENTITY_FILE}`);
    const identity = openIdentity(
      env,
      directory,
      configuration.node.id,
      configuration.cluster.name,
      ownRelease,
    );
    if (isNew) dependencies.onDirectoryCreated?.(directory);
    // A new node stores its first map when it is admitted, and cannot wait for space then.
    if (!env.disk.exists(`${directory}/${FIRST_MAP_FILE}`)) diskSpaceMonitor.requireSmallReserve();
    const files = new DirectoryFiles(env.disk);
    const level = openLevel(env.disk, directory, identity, ownRelease, dependencies.logger, files);
    const self = describe(configuration, identity, ownRelease);
    const open = (): WriteAheadLog =>
      openLog(env.disk, env.clock, `${directory}/log`, {
        sync: configuration.storage.sync,
        // Both directories are synced at the same time, which is not possible with a blocking sync.
        syncStrategy: mirror === undefined ? configuration.storage.syncStrategy : 'background',
        manifestPath: `${directory}/log.json`,
        endPath: `${directory}/log.end`,
        owner: identity.incarnation,
      });
    const readStarts = (): Starts =>
      new Starts({
        disk: env.disk,
        files,
        random: env.random,
        directory,
        mayBeMissing: identity.isOld === true || !env.disk.exists(`${directory}/${FIRST_MAP_FILE}`),
      });
    env.disk.makeDirectory(storeDirectory);
    protectStores(dependencies, [
      storeDirectory,
      ...(mirrorDir === undefined ? [] : listCopyDirectories(mirrorDir)),
    ]);
    let repairedLocations = mirror?.repairedLocations ?? 0;
    try {
      log = open();
    } catch (error) {
      if (!(error instanceof QuoinError) || error.code !== 'LOG_DAMAGED') throw error;
      repairedLocations += await repairLog({
        env,
        logger: dependencies.logger,
        self,
        directory,
        address: configuration.listen.grpc,
        elsewhere: configuration.cluster.join,
        credentials: readPeerCredentials(configuration),
        settings: settingsBeforeStart(configuration.cluster.topology, {
          cluster: configuration.cluster,
          buckets: configuration.buckets,
          users: dependencies.users ?? [],
        }),
        protocols: logProtocols,
        keepsJournal: holdsReplication(configuration.cluster.topology, 'quorum'),
        map: new KnownMap(env.disk, directory).stored()?.newest,
        note: (name) => host.note(name),
        cause: error,
        onRecordsLost: () => readStarts().loseRecords(),
        onWritesLost: () => readStarts().loseWrites(),
      });
      log = open();
    }
    if (lacksRecords(host, log)) readStarts().loseRecords();
    if (host.storeFile !== undefined) await limitTransactions(host.storeFile, env.disk, directory);
    const starts = readStarts();
    const clockFile = new ClockFile({
      disk: env.disk,
      logger: dependencies.logger,
      directory,
      start: starts.line.number + 1,
    });
    starts.begin({ syncsLater: log.syncsLater });
    if (starts.mayLackWrites)
      dependencies.logger.warn(
        {},
        'the machine has restarted, and the latest writes may not have been synced: fetching them from the other nodes; start any that are down',
      );
    const hasLostNotes = hasUnrecordedDoubts(host);
    await engines.recover({ mayDefer: !hasLostNotes });
    const stored = new KnownMap(env.disk, directory).stored()?.newest;
    if (hasLostNotes) await recordDoubts(host, stored, self.id, log);
    const losses = stored === undefined ? [] : listUnknownLosses(host, stored, self.id);
    if (losses.length > 0)
      dependencies.logger.error(
        { directory, buckets: losses.map(({ name }) => name) },
        'every copy of these buckets may lack keys, and reads of them fail: restore a backup, or stop the node and run `quoin recover DIR --accept-loss`',
      );
    if (stored !== undefined)
      await loadMemoryBuckets({
        engines,
        map: stored,
        clock: env.clock,
        logger: dependencies.logger,
        begins: async () => dependencies.beforeLoading?.(stored.nodes.length === 1),
      });
    reserveAgain();
    mirror?.keepLog(log);
    mirror?.keepStore((copy) => host.copyTo(copy));
    node = new Node(
      configuration,
      { ...dependencies, env },
      {
        self,
        level,
        log,
        mirror,
        diskSpaceMonitor,
        repairedLocations,
        starts,
        clockFile,
        files,
        engines,
        users: dependencies.users ?? [],
        skippedCommands: dependencies.skippedCommands,
        releaseDirectory: release,
        lockGuard: lock.guard,
        logProtocols,
      },
    );
    await node.open();
    engines.forgetLoaded();
    return node;
  } catch (cause) {
    const error = lock.guard?.findLoss() ?? cause;
    if (node === undefined) {
      diskSpaceMonitor.stop();
      await log?.close();
      await engines?.close();
      if (error instanceof LogAbandonedError) {
        const { disk } = dependencies.env;
        dependencies.removeDiskStore?.();
        for (const one of [directory, ...(mirrorDir === undefined ? [] : [mirrorDir])])
          emptyDirectory(disk, one);
      }
      // Other programs could take the space before the next start. A directory that is lost must not be written.
      if (error === cause) reserveAgain?.();
      release();
    } else await node.stop();
    if (!(error instanceof LogAbandonedError)) throw error;
    dependencies.logger.warn(
      { directory },
      'the log cannot be repaired while members of its groups are down: the node starts without data, and needs a full resync; start those members',
    );
    return await openNode(configuration, dependencies, undefined);
  }
}

/** Up to 0.5, all users could read the stores. A node that cannot change that still starts. */
function protectStores({ env, logger }: NodeDependencies, directories: readonly string[]): void {
  for (const directory of directories)
    for (const { message } of env.disk.protectFiles?.(directory) ?? [])
      logger.warn(
        { reason: message },
        'other users of this machine may be able to read the stored values: restrict the data directory and any mirror with chmod 700',
      );
}

function describe(configuration: NodeConfiguration, identity: Identity, release: Release): NodeDescription {
  const { node, listen, advertise } = configuration;
  const reachable = (address: string): string => formatAddress(advertise, splitAddress(address).port);
  return {
    id: node.id,
    resp: reachable(listen.resp),
    http: reachable(listen.http),
    grpc: reachable(listen.grpc),
    roles: node.roles,
    zone: node.zone,
    weight: node.weight,
    incarnation: identity.incarnation,
    release,
    ...(node.spare === true ? { spare: true } : {}),
    ...(node.virtualNodes === undefined ? {} : { virtualNodes: node.virtualNodes }),
    ...(node.positions === undefined ? {} : { positions: node.positions }),
  };
}
