/**
 * An operator who upgrades nodes to a newer release and rolls them back while clients work and faults occur. The operator also
 * requests a level increase at any time, and often rolls a node back at the moment when the level rises. A node that refuses to
 * continue with the older release gets the newer one.
 *
 * With `oldLevel` the run begins at that level. All nodes are then killed under load, and have their first start on these directories.
 *
 * Both releases are the current code; the older one supports one level less. In these runs `DECRBY` also belongs to the newer
 * release, and the checks here stand in for an older node that does not know it.
 */

import { QuoinError } from '../../src/base/errors.js';
import { getLevel, HIGHEST_LEVEL, type Release, THIS_RELEASE } from '../../src/base/levels.js';
import { commandById } from '../../src/commands/registry.js';
import { decrby } from '../../src/commands/string/decrby.js';
import type { LogEntry } from '../../src/protocol/log-core.js';
import { toGroupId } from '../../src/replication/log/log-protocol.js';
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import { BatchCursor } from '../../src/store/machine/batch.js';
import { isSlotEntry } from '../../src/store/slots/slot-entries.js';
import { Administration } from '../../src/topology/managed/administration.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { ClusterNode } from '../cluster-node.js';
import type { CrashMode } from '../env/inode.js';
import type { SeededRandom } from '../env/random.js';
import { patchHidden, undoAll } from '../patch.js';
import type { Swarm } from '../swarm.js';
import type { CleanStops } from './clean-stops.js';

const NEWER_LEVEL = HIGHEST_LEVEL;
export const NEWER_RELEASE = THIS_RELEASE;
export const OLDER_RELEASE: Release = { ...THIS_RELEASE, version: 'older', highestLevel: NEWER_LEVEL - 1 };

/**
 * Returns a release that stays at a level below the lowest, and so makes directories of that level. It stands in for the formats
 * and the rules of entries only: its nodes behave as today's.
 */
export function createOldRelease(level: number): Release {
  return { version: 'old', lowestLevel: level, highestLevel: level };
}

type UpdateSettings = Pick<Swarm, 'updateEveryMs' | 'oldLevel'>;

export function chooseFirstRelease({ updateEveryMs, oldLevel }: UpdateSettings): Release {
  if (updateEveryMs === 0) return NEWER_RELEASE;
  return oldLevel === 0 ? OLDER_RELEASE : createOldRelease(oldLevel);
}

/** Clients work for this long at the old level. */
const OLD_LEVEL_MS = 1000;
const RESTART_MEAN_MS = 50;
/** A node that is rolled back as the level rises is often down for long enough to need a snapshot. */
const AWAY_MEAN_MS = 1000;
const RAISE_EVERY_MS = 300;
/** The manual stops a node cleanly for an update. The other nodes are killed. */
const CLEAN_STOP_RATE = 0.7;

/** Returns whether a node has stopped because it runs the older release in a cluster at the newer level. */
export function isTooOld({ release }: Pick<ClusterNode, 'release'>, error: unknown): boolean {
  if (release === NEWER_RELEASE || !(error instanceof QuoinError)) return false;
  return error.message.includes(`is at level ${NEWER_LEVEL}`);
}

/** What the operator does with a `SimulatedCluster`. */
interface UpdatedCluster {
  readonly nodes: readonly ClusterNode[];
  readonly stops: CleanStops;
  later(delayMs: number, callback: () => void): void;
  within(id: string, work: () => void): void;
  kill(node: ClusterNode, mode: CrashMode): void;
  startLater(node: ClusterNode, delayMs: number): void;
  report(error: unknown): void;
}

export class Updates {
  readonly counters = { updatedNodes: 0, nodesTakenBack: 0, raisedUnderFaults: 0, firstStarts: 0 };
  readonly #cluster: UpdatedCluster;
  readonly #random: SeededRandom;
  readonly #stops: SeededRandom;
  readonly #everyMs: number;
  /** Nodes that have been given the newer release at some time. */
  readonly #updated = new Set<ClusterNode>();
  /** The level of each log, as its latest leader has it. */
  readonly #logLevels = new Map<number, number>();
  #isStopped = false;
  #isAtOldLevel: boolean;

  /** `updateEveryMs` is the mean time between two restarts; 0: all nodes run one release. */
  constructor(cluster: UpdatedCluster, random: SeededRandom, { updateEveryMs, oldLevel }: UpdateSettings) {
    this.#cluster = cluster;
    this.#random = random;
    this.#stops = random.fork('clean stops');
    this.#everyMs = updateEveryMs;
    this.#isAtOldLevel = updateEveryMs > 0 && oldLevel > 0;
  }

  /** Makes `DECRBY` a newer command, and watches what nodes do with levels. Returns a function that ends this. */
  observe(): () => void {
    if (this.#everyMs === 0) return () => {};
    Reflect.set(decrby, 'level', NEWER_LEVEL);
    const after = (name: string, check: (replica: DataReplica, args: unknown[]) => void): (() => void) =>
      patchHidden(DataReplica.prototype, name, (replica, args, next) => {
        const result = next(args);
        if (replica instanceof DataReplica) check(replica, args);
        return result;
      });
    return undoAll([
      () => Reflect.deleteProperty(decrby, 'level'),
      after('applyEntry', (replica, [entry]) => this.#checkEntry(replica, entry as LogEntry)),
      after('replaceState', (replica) => this.#checkState(replica, 'a snapshot')),
      after('lead', (replica) => this.#checkLeader(replica)),
      patchHidden(Administration.prototype, 'raiseLevel', (_administration, args, next) => {
        if (args[0] === NEWER_LEVEL) this.#levelRises();
        return next(args);
      }),
    ]);
  }

  #checkEntry(replica: DataReplica, { index, payload }: LogEntry): void {
    if (payload.length === 0 || isSlotEntry(payload)) return;
    this.#checkState(replica, `entry ${index}`);
    const cursor = new BatchCursor(payload);
    while (cursor.next()) {
      const definition = commandById(cursor.commandId);
      if (definition !== undefined && getLevel(definition) > cursor.level)
        this.#report(
          `entry ${index} of log ${replica.logNumber} has ${definition.name} at level ${cursor.level}`,
        );
    }
  }

  #checkState({ host, machine, logNumber }: DataReplica, source: string): void {
    if (machine.level > host.level.release.highestLevel)
      this.#report(
        `${host.self} runs the older release, and has read ${source} of level ${machine.level} in log ${logNumber}`,
      );
  }

  #checkLeader({ host: { self, level }, logNumber, machine }: DataReplica): void {
    this.#logLevels.set(logNumber, machine.level);
    if (level.inUse < level.release.lowestLevel)
      this.#report(
        `${self} leads log ${logNumber} at level ${level.inUse}, which its release does not speak`,
      );
  }

  #levelRises(): void {
    const older = this.#cluster.nodes.find(
      (node) => node.release !== NEWER_RELEASE && !this.#updated.has(node),
    );
    if (older !== undefined)
      this.#report(`the level rises although ${older.id} has never run the newer release`);
    if (this.#isStopped) return;
    this.counters.raisedUnderFaults++;
    if (!this.#random.chance(0.7)) return;
    this.#cluster.later(0, () => {
      if (this.#isStopped) return;
      this.#restart(
        this.#random.pick(this.#cluster.nodes),
        OLDER_RELEASE,
        this.#random.exponential(AWAY_MEAN_MS),
      );
    });
  }

  #report(message: string): void {
    this.#cluster.report(new SimulationViolation('levels', message));
  }

  start(): void {
    if (this.#everyMs === 0) return;
    if (this.#isAtOldLevel) this.#cluster.later(OLD_LEVEL_MS, () => this.#leaveOldLevel());
    else this.#beginUpdates();
  }

  #beginUpdates(): void {
    this.#restartLater();
    this.#raiseLater();
  }

  /** One node often comes back late, so that a majority has to raise the level without it. */
  #leaveOldLevel(): void {
    if (!this.#isAtOldLevel) return;
    this.#isAtOldLevel = false;
    const running = this.#cluster.nodes.filter(({ state }) => state !== 'down');
    for (const node of running) this.#cluster.kill(node, 'keep');
    for (const node of this.#cluster.nodes) node.release = OLDER_RELEASE;
    for (const [position, node] of running.entries())
      this.#cluster.startLater(
        node,
        this.#random.exponential(position === 0 ? AWAY_MEAN_MS : RESTART_MEAN_MS),
      );
    this.counters.firstStarts += running.length;
    this.#beginUpdates();
  }

  #restartLater(): void {
    this.#cluster.later(this.#random.exponential(this.#everyMs), () => {
      if (this.#isStopped) return;
      const { nodes } = this.#cluster;
      const older = nodes.filter(({ release }) => release !== NEWER_RELEASE);
      const downMs = this.#random.exponential(RESTART_MEAN_MS);
      if (this.#random.chance(0.15)) this.#restart(this.#random.pick(nodes), OLDER_RELEASE, downMs);
      // A node that is away gets its release when it is back.
      else if (older.length > 0) {
        const node = this.#random.pick(older);
        if (node.state !== 'down') this.#restart(node, NEWER_RELEASE, downMs);
      }
      this.#restartLater();
    });
  }

  #restart(node: ClusterNode, release: Release, downMs: number): void {
    if (release === NEWER_RELEASE) this.#updated.add(node);
    if ((node.nextRelease ?? node.release) === release) return;
    this.counters[release === NEWER_RELEASE ? 'updatedNodes' : 'nodesTakenBack']++;
    if (node.state === 'down') {
      node.release = release;
      return;
    }
    node.nextRelease = release;
    if (this.#stops.chance(CLEAN_STOP_RATE)) this.#cluster.stops.restart(node, 'keep', downMs);
    else {
      this.#cluster.kill(node, 'keep');
      this.#cluster.startLater(node, downMs);
    }
  }

  #raiseLater(): void {
    this.#cluster.later(this.#random.exponential(RAISE_EVERY_MS), () => {
      const { id, server } = this.#random.pick(this.#cluster.nodes);
      // Once faults have ended, a managed cluster must raise its level by itself.
      if (!this.#isStopped || server?.topology !== 'managed')
        this.#cluster.within(id, () => void server?.admin.level.raise().catch(() => {}));
      if (!this.isOver) this.#raiseLater();
    });
  }

  /** Upgrades all nodes permanently. */
  complete(): void {
    this.#leaveOldLevel();
    this.#isStopped = true;
    if (this.#everyMs > 0) for (const node of this.#cluster.nodes) this.#restart(node, NEWER_RELEASE, 0);
  }

  /** Whether all nodes, their maps and all logs are at the newer level. */
  get isOver(): boolean {
    if (this.#everyMs === 0) return true;
    const maps = this.#cluster.nodes.map(({ server }) => getLevel(server?.status.map() ?? {}));
    // A group that has been removed keeps the level that it had then.
    const groups = new Set(
      this.#cluster.nodes.flatMap(({ server }) => server?.status.map()?.groups.map(({ id }) => id) ?? []),
    );
    const logs = [...this.#logLevels].flatMap(([log, level]) => (groups.has(toGroupId(log)) ? [level] : []));
    return [...maps, ...logs].every((level) => level === NEWER_LEVEL);
  }

  /** Describes the state for the message of a failed run. */
  describe(): string {
    const nodes = this.#cluster.nodes.map(
      ({ id, server }) => `${id} ${getLevel(server?.status.map() ?? {})}`,
    );
    return `maps ${nodes.join(', ')}; logs ${JSON.stringify([...this.#logLevels])}`;
  }
}
