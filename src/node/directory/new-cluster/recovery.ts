/**
 * Makes a new cluster of one node from a stopped node's directory, as `--force-new-cluster` does in etcd.
 *
 * 1. The old logs are applied to their ends (`log-replay.ts`).
 * 2. One checkpoint replaces their notes by those of the new cluster (`new-state.ts`). This is the commit point.
 * 3. The log and the small files are rewritten to match these notes.
 *
 * Invariants:
 * - the data is not changed before `run`;
 * - from the first checkpoint to the end the directory has a marker (`marker.ts`), and after a crash each step can be repeated;
 * - no record is removed for being part of an incomplete slot.
 */
import { sealJson, unsealJson } from '../../../base/encoding/sealed-json.js';
import { invariant, QuoinError } from '../../../base/errors.js';
import { getLevel, THIS_RELEASE } from '../../../base/levels.js';
import { LIMITS } from '../../../base/limits.js';
import { SILENT_LOGGER } from '../../../base/logger.js';
import { NodeLevel } from '../../../base/node-level.js';
import { KnownMap, type StoredMaps } from '../../../cluster/known-map.js';
import { getMapReplication, keepsLogsFor } from '../../../cluster/logs.js';
import { type ClusterMap, hasManualFailover, type NodeDescription } from '../../../cluster/map.js';
import { MapState } from '../../../cluster/map-state.js';
import { EngineHost } from '../../../engine/engine-host.js';
import { decodeNoteLoss, encodeNoteLoss, LOST_NOTES_NOTE } from '../../../engine/repair/note-loss.js';
import type { DiskStore } from '../../../engine/types.js';
import type { Env } from '../../../env/env.js';
import { DAMAGED_STORE_FILE } from '../../../recovery/damaged-store.js';
import { groupNoteName } from '../../../replication/group-note.js';
import { toLogNumber } from '../../../replication/log/log-protocol.js';
import { LOG_PROTOCOLS, listGroupLogs } from '../../../replication/log/protocols.js';
import { JOURNAL_LOG } from '../../../replication/quorum/journal.js';
import { decodeStoreMetadata } from '../../../store/eventual/metadata-codec.js';
import { writeEndMarker } from '../../../wal/end-marker.js';
import { ownerTag } from '../../../wal/format.js';
import { rebuildLog } from '../../../wal/rebuild.js';
import { Salvage } from '../../../wal/salvage.js';
import { type ClockFileOptions, readClockLeadMs, renewClockFile } from '../clock-file.js';
import { openIdentity, openLevel, readIncarnation, readOwner } from '../identity.js';
import { Starts } from '../starts.js';
import { LogReplay, type LogReplayOptions } from './log-replay.js';
import { RECOVERY_FILE } from './marker.js';
import { buildRecoveredMap, encodeRecoveredNotes, RECOVERED_BASE, withLoggedBuckets } from './new-state.js';
import { describeRecoveredBuckets, type RecoveryReport } from './report.js';
import { extractStatePayload, type ReadNote, StoredLogs } from './stored-logs.js';

const OTHER_SOURCE_REMEDY = 'Recover from the directory of another node, or restore a backup.';
const MARKER_REMEDY =
  'Undo the change, or begin again with a copy of the directory from before the recovery.';
const FULL_DISK_CHECK_MS = 1000;

export interface ClusterRecoveryOptions {
  readonly env: Env;
  /** The caller holds the lock of this directory. */
  readonly directory: string;
  /** Reads a note of the last checkpoint without opening the store, which would change its files. */
  readonly readNote: ReadNote;
  readonly openDiskStore: () => DiskStore;
  /** Makes a new store from the readable part of the old one. It is given only if the store is damaged. */
  readonly rebuildDiskStore?: (() => Promise<unknown>) | undefined;
  readonly skippedCommands?: ReadonlySet<string> | undefined;
}

interface RecoveryMarker {
  readonly clusterId: string;
  readonly report: RecoveryReport;
}

export class ClusterRecovery {
  readonly report: RecoveryReport;
  readonly #options: ClusterRecoveryOptions;
  readonly #clusterId: string;
  readonly #maps: StoredMaps;
  readonly #self: NodeDescription;
  readonly #salvage: Salvage;
  readonly #starts: Starts;

  /** Inspects the directory. Throws `QuoinError` if it cannot be recovered. */
  constructor(options: ClusterRecoveryOptions) {
    const { env, directory } = options;
    const { disk, random } = env;
    this.#options = options;
    const maps = new KnownMap(disk, directory).stored();
    const owner = readOwner(disk, directory);
    const entry = maps?.newest.nodes.find(({ id }) => id === owner);
    if (maps === undefined || entry === undefined)
      throw cannotRecover(`the node of ${directory} has never been a member of a cluster`);
    // A node of a ring may have stored the map in which another directory has replaced this one.
    const self = { ...entry, incarnation: readIncarnation(disk, directory) ?? entry.incarnation };
    checkRecoverable(self);
    this.#maps = maps;
    this.#self = self;
    this.#starts = new Starts({ disk, random, directory, mayBeMissing: true });
    this.#salvage = new Salvage({
      disk,
      directory: `${directory}/log`,
      owner: ownerTag(self.incarnation),
      endPath: `${directory}/log.end`,
    });
    const marker = this.#readMarker();
    this.#clusterId = marker?.clusterId ?? random.hex(16);
    this.report = marker?.report ?? this.#inspect();
  }

  get #markerPath(): string {
    return `${this.#options.directory}/${RECOVERY_FILE}`;
  }

  #readMarker(): RecoveryMarker | undefined {
    const { disk } = this.#options.env;
    const path = this.#markerPath;
    if (!disk.exists(path)) return undefined;
    const { clusterId, report } = unsealJson(path, disk.read(path), MARKER_REMEDY)?.value ?? {};
    if (typeof clusterId === 'string') return { clusterId, report: report as RecoveryReport };
    throw new QuoinError('DIRECTORY_DAMAGED', `${path} cannot be read`, { remedy: MARKER_REMEDY });
  }

  get #clockFileOptions(): ClockFileOptions {
    const { env, directory } = this.#options;
    const start = this.#starts.line.number + 1;
    return { disk: env.disk, logger: SILENT_LOGGER, directory, start };
  }

  #openLogs(readNote: ReadNote): StoredLogs {
    const { env, directory } = this.#options;
    return new StoredLogs(this.#salvage, readNote, { disk: env.disk, directory: `${directory}/spool` });
  }

  #inspect(): RecoveryReport {
    const self = this.#self;
    const logs = this.#openLogs(this.#options.readNote);
    const map = this.#replayMap(logs);
    const replays = this.#openReplays({ logs, nodeLevel: new NodeLevel() });
    for (const replay of replays) for (const steps = replay.run(); steps.next().done !== true;);
    // The records are where the stored map puts them, even if the log has a later one.
    const buckets = describeRecoveredBuckets({ ...this.#maps.newest, buckets: map.buckets }, self, replays);
    if (buckets.every(({ slots, incompleteSlots }) => incompleteSlots === slots))
      throw cannotRecover(`node '${self.id}' has no complete copy of any slot`);
    const lastEntryMs = Math.max(0, ...replays.map((replay) => replay.lastEntryMs));
    return {
      node: self.id,
      clusterName: map.clusterName,
      formerMembers: map.nodes.map(({ id }) => id).filter((id) => id !== self.id),
      wasShard: map.groups.some(({ name }) => name !== undefined),
      wasRing: map.history !== undefined,
      lastEntryAt:
        lastEntryMs === 0
          ? null
          : new Date(lastEntryMs + readClockLeadMs(this.#clockFileOptions)).toISOString(),
      buckets,
      warnings: [...this.#listWarnings(logs), ...listAlternatives(map, self)],
    };
  }

  #listWarnings(logs: StoredLogs): string[] {
    const { id, forgot, roles } = this.#self;
    const warnings: string[] = [];
    const [damage] = this.#salvage.regions;
    if (damage !== undefined)
      warnings.push(`The log is damaged (${damage.path}: ${damage.held}). Writes from there on may be lost.`);
    else if (logs.hasUnrepairedEntry)
      warnings.push(
        'The log is damaged, and its repair has not ended. Writes from there on may be lost, so prefer another node.',
      );
    if (this.#options.rebuildDiskStore !== undefined)
      warnings.push('The store is damaged. The records that `quoin verify` names are lost.');
    if (this.#starts.mayLackWrites)
      warnings.push(
        'Writes were acknowledged before they were synced (storage.sync). The last ones may be lost.',
      );
    const journal = logs.readNote(JOURNAL_LOG);
    const isFilled =
      forgot !== true || (journal !== undefined && decodeStoreMetadata(journal.metadata).filled);
    if (!isFilled || logs.lacksRecords || this.#starts.lacksRecords)
      warnings.push(
        `${id} had lost records of eventual buckets, and may not have received all of them again.`,
      );
    if (!roles.includes('coordinator'))
      warnings.push(`${id} serves no clients until its node.roles include coordinator.`);
    return warnings;
  }

  /** Returns the newest map that the files or the log of group 0 have. After the commit point that is the new cluster's. */
  #replayMap(logs: StoredLogs): ClusterMap {
    const { first, newest } = this.#maps;
    const protocol = LOG_PROTOCOLS.find(({ replication }) => replication === getMapReplication(newest));
    invariant(protocol !== undefined, 'a known protocol decides the map');
    const group = newest.groups.find(({ id }) => id === 0) ?? { id: 0, members: [] };
    const note = logs.findStart(newest, this.#self, protocol, group);
    if (note === undefined || note.stateMissing) return newest;
    const state = new MapState(first);
    if (note.metadata.length > 0) state.restore(note.metadata);
    if (state.map.clusterId === this.#clusterId) return state.map;
    for (const entry of logs.readEntries(toLogNumber(protocol, 0), note)) {
      const payload = extractStatePayload(entry);
      if (payload.length > 0) state.apply(payload);
    }
    return state.map.epoch > newest.epoch ? state.map : newest;
  }

  #openReplays(options: Omit<LogReplayOptions, 'map' | 'self'>): LogReplay[] {
    const map = this.#maps.newest;
    return LOG_PROTOCOLS.filter(({ replication }) => keepsLogsFor(map, replication)).map(
      (protocol) => new LogReplay(protocol, { ...options, map, self: this.#self }),
    );
  }

  /** Changes the directory. Resolves with the id of the new cluster. */
  async run(): Promise<string> {
    const { env, directory, openDiskStore, rebuildDiskStore } = this.#options;
    if (rebuildDiskStore !== undefined) {
      env.disk.replace(`${directory}/${DAMAGED_STORE_FILE}`, Buffer.from('being rebuilt\n'));
      await rebuildDiskStore();
      env.disk.remove(`${directory}/${DAMAGED_STORE_FILE}`);
    }
    const engines = new EngineHost({ openDiskStore, clock: env.clock });
    try {
      await engines.recover();
      const logs = this.#openLogs((name) => engines.note(name));
      const map = this.#replayMap(logs);
      this.#rewriteFiles(
        map.clusterId === this.#clusterId ? map : await this.#commit(map, logs, engines),
        logs,
      );
    } finally {
      await engines.close();
    }
    return this.#clusterId;
  }

  async #commit(old: ClusterMap, logs: StoredLogs, engines: EngineHost): Promise<ClusterMap> {
    const { env, directory, skippedCommands } = this.#options;
    const identity = openIdentity(env, directory, this.#self.id, old.clusterName);
    const nodeLevel = openLevel(env.disk, directory, identity, THIS_RELEASE, SILENT_LOGGER);
    nodeLevel.reach({ name: 'the cluster map', level: getLevel(old) });
    const replays = this.#openReplays({ logs, nodeLevel, engines, skippedCommands });
    for (const replay of replays)
      for (const _ of replay.run())
        if (engines.ledgerBytes() > LIMITS.maxLedgerBytes / 2)
          await this.#checkpoint(engines, new Map(replays.flatMap((one) => one.encodeNotes())));
    const machines = replays.flatMap((replay) => replay.machines);
    const map = buildRecoveredMap(
      withLoggedBuckets(old, machines),
      this.#self,
      this.#clusterId,
      nodeLevel.inUse,
    );
    const notes = new Map<string, Buffer | undefined>();
    for (const logNumber of listLogs(this.#maps.newest)) notes.set(groupNoteName(logNumber), undefined);
    for (const [name, note] of encodeRecoveredNotes(map, machines, env.clock.wallMs())) notes.set(name, note);
    const loss = engines.note(LOST_NOTES_NOTE);
    // The new logs count their entries from the beginning.
    if (loss !== undefined)
      notes.set(LOST_NOTES_NOTE, encodeNoteLoss({ ...decodeNoteLoss(loss), logEnds: {} }));
    // The nodes for which the hints were kept are gone.
    engines.openInternal('hints').clear();
    await this.#checkpoint(engines, notes);
    return map;
  }

  #checkpoint(engines: EngineHost, notes: ReadonlyMap<string, Buffer | undefined>): Promise<void> {
    const { disk, clock } = this.#options.env;
    if (!disk.exists(this.#markerPath))
      disk.replace(
        this.#markerPath,
        sealJson({ format: 1, clusterId: this.#clusterId, report: this.report }),
      );
    return new Promise((resolve, reject) => {
      // On a full disk the store would wait without a message.
      const checkSpace = (): void => {
        if (engines.blockingError === undefined) timer = clock.setTimer(FULL_DISK_CHECK_MS, checkSpace);
        else reject(engines.blockingError);
      };
      let timer = clock.setTimer(FULL_DISK_CHECK_MS, checkSpace);
      engines.checkpoint(notes, (error) => {
        timer.cancel();
        if (error === undefined) resolve();
        else reject(error);
      });
    });
  }

  #rewriteFiles(map: ClusterMap, logs: StoredLogs): void {
    const { env, directory } = this.#options;
    const { disk, clock } = env;
    const empty = {
      base: RECOVERED_BASE,
      hardState: { term: RECOVERED_BASE.term, votedFor: '' },
      entries: [],
    };
    disk.makeDirectory(`${directory}/log`);
    const end = rebuildLog(
      {
        disk,
        clock,
        directory: `${directory}/log`,
        owner: ownerTag(this.#self.incarnation),
        reached: this.#salvage.reached,
      },
      [...listLogs(map).map((number) => ({ ...empty, number })), logs.readJournal()],
    );
    writeEndMarker(disk, `${directory}/log.end`, end, false);
    new KnownMap(disk, directory).replaceStored(map);
    this.#starts.beginNewCluster();
    renewClockFile(this.#clockFileOptions);
    for (const name of ['history', 'spool']) disk.removeDirectory(`${directory}/${name}`);
    disk.syncDirectory(directory);
    disk.remove(this.#markerPath);
    disk.syncDirectory(directory);
  }
}

function listLogs(map: ClusterMap): number[] {
  return map.groups.flatMap(({ id }) => listGroupLogs(map, id, LOG_PROTOCOLS));
}

function cannotRecover(reason: string, remedy = OTHER_SOURCE_REMEDY): QuoinError {
  return new QuoinError('NOT_SUPPORTED', `nothing was changed: ${reason}`, { remedy });
}

function checkRecoverable({ id, roles, spare }: NodeDescription): void {
  if (!roles.includes('storage') || spare === true)
    throw cannotRecover(
      `node '${id}' stores no data (${spare === true ? 'it is a spare' : `roles: ${roles.join(', ')}`})`,
    );
}

/** A ring and a shard with manual failover go on without a majority, so their operator may not need a new cluster. */
function listAlternatives(map: ClusterMap, { id }: NodeDescription): string[] {
  if (map.history !== undefined)
    return ['A ring needs no recovery for lost nodes: `quoin cluster remove ID` gives each of them up.'];
  return map.groups
    .filter((group) => group.members.length > 1 && group.members.includes(id) && hasManualFailover(group))
    .map(
      ({ name }) =>
        `This shard needs no recovery for a lost primary: use \`quoin cluster failover ${name}\`.`,
    );
}
