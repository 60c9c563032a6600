/**
 * Raises the level of the cluster. In a managed cluster the leader of group 0 does so automatically; elsewhere an operator
 * requests it on any node. A map below the lowest level of this release is raised to that one at once, by every node.
 *
 * Invariants:
 * - above that, the level rises only to one that every node of the map has just confirmed it supports. So a node that is down blocks the
 *   raise until it is removed;
 * - it reaches 6 only when all nodes accept each other's proofs, which they demand from then on;
 * - it rises automatically only when every node is ready, and has run for its `cluster.raiseLevelAfter`.
 *
 * A node can still be downgraded between its response and the decision. It then sees the higher level and stops before it has
 * used any of it (`base/node-level.ts`).
 */

import { QuoinError } from '../../base/errors.js';
import { getLevel, type Release } from '../../base/levels.js';
import type { Logger } from '../../base/logger.js';
import type { NodeLevel } from '../../base/node-level.js';
import type { NodeConfiguration } from '../../config/types.js';
import { hasUsers, PROOF_LEVEL, PROOF_REMEDY } from '../../peers/peer-credentials.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ReadinessReason } from '../../replication/readiness-reason.js';
import type { Topology } from '../../topology/topology.js';
import { EarlierReleases } from './earlier-releases.js';
import { MemberCredentials, type MemberCredentialsParts } from './member-credentials.js';
import { PeerReleases, type PeerReleasesParts, type ReleaseReport } from './peer-releases.js';

/** How often the leader of group 0 polls while a node is older, down or not ready. */
const POLL_INTERVAL_MS = 1000;
/** How often it polls while nodes want to keep the level for longer: they may have been restarted with another setting since. */
const MAX_PAUSE_MS = 5000;

export interface ClusterLevelParts extends PeerReleasesParts, MemberCredentialsParts {
  readonly peers: PeerReleasesParts['peers'] & MemberCredentialsParts['peers'];
  readonly logger: Logger;
  readonly level: NodeLevel;
  readonly topology: Pick<Topology, 'raiseLevel'>;
  readonly logs: { getLeader(group: number): NodeId | undefined };
}

/** Reports whether the node is ready. */
interface Readiness {
  readonly notServing: string | undefined;
  readinessReasons(): readonly ReadinessReason[];
}

export interface RaisedLevel {
  readonly level: number;
  readonly levelBefore: number;
}

/** What a node tells its clients about levels. */
export interface LevelStatus {
  readonly inUse: number;
  readonly report: ReleaseReport;
  readonly earlierReleases: Pick<EarlierReleases, 'warnings'>;
  readonly credentials: Pick<MemberCredentials, 'warnings'>;
  /** What needs the present level on this node, such as a process of the last release on its directory. */
  readonly keptBy: string | undefined;
  /** Returns undefined if the node has not been heard from since this one started. */
  getRelease(node: NodeId): Release | undefined;
  /** Raises the level to the highest that all nodes support. Rejects with UPDATE_INCOMPLETE while some node is older, down or fails the others' proofs, and while the level is kept. */
  raise(): Promise<RaisedLevel>;
  /** Keeps the level from rising while the function returns a reason. */
  keepWhile(findReason: () => string | undefined): void;
}

export class ClusterLevel implements LevelStatus {
  readonly releases: PeerReleases;
  readonly earlierReleases: EarlierReleases;
  readonly credentials: MemberCredentials;
  readonly #parts: ClusterLevelParts;
  readonly #lifecycle: Readiness;
  /** The monotonic time until which this node wants the level to stay. Infinite if only an operator raises it. */
  readonly #keepsUntilMs: number;
  #nextPollMs = 0;
  #findReasonToKeep = (): string | undefined => undefined;

  constructor(parts: ClusterLevelParts, lifecycle: Readiness, cluster: NodeConfiguration['cluster']) {
    this.#parts = parts;
    this.#lifecycle = lifecycle;
    const keepsMs = cluster.topology === 'managed' ? cluster.raiseLevelAfterMs : Number.POSITIVE_INFINITY;
    this.#keepsUntilMs = parts.clock.monotonicMs() + keepsMs;
    this.earlierReleases = new EarlierReleases(parts);
    this.credentials = new MemberCredentials(parts);
    this.releases = new PeerReleases(parts, this);
  }

  get inUse(): number {
    return this.#parts.level.inUse;
  }

  get report(): ReleaseReport {
    const { clock, level } = this.#parts;
    const isHeldUp =
      level.isBelowRelease &&
      (this.#lifecycle.notServing !== undefined ||
        this.#lifecycle.readinessReasons().length > 0 ||
        this.keptBy !== undefined);
    const keepsLevelMs = Math.max(this.#keepsUntilMs - clock.monotonicMs(), isHeldUp ? POLL_INTERVAL_MS : 0);
    return { ...level.release, keepsLevelMs };
  }

  get keptBy(): string | undefined {
    return this.#parts.level.isBelowRelease ? this.#findReasonToKeep() : undefined;
  }

  keepWhile(findReason: () => string | undefined): void {
    this.#findReasonToKeep = findReason;
  }

  getRelease(node: NodeId): Release | undefined {
    return this.releases.of(node);
  }

  async raise(): Promise<RaisedLevel> {
    const { notServing } = this.#lifecycle;
    if (notServing !== undefined) throw new QuoinError('STARTING', notServing);
    const reports = await this.releases.queryAll();
    const levelBefore = this.#levelOfMap;
    const level = Math.max(levelBefore, ...[...reports.values()].map(({ highestLevel }) => highestLevel));
    if (level === levelBefore) return { level, levelBefore };
    if (this.keptBy !== undefined)
      throw new QuoinError('UPDATE_INCOMPLETE', `the level stays ${levelBefore}: ${this.keptBy}`, {
        remedy: 'Stop that process, or restart it with this version.',
      });
    const common = this.#commonLevel(reports);
    if (common <= levelBefore) {
      const awaited = this.#nodes.flatMap((id) => {
        const report = reports.get(id);
        if (report === undefined) return `${id} does not answer`;
        return report.highestLevel > levelBefore ? [] : `${id} runs Quoin ${report.version}`;
      });
      if (awaited.length > 0)
        throw new QuoinError('UPDATE_INCOMPLETE', `the level stays ${levelBefore}: ${awaited.join(', ')}`);
      const conflicts = this.credentials.listConflicts().join('; ');
      throw new QuoinError(
        'UPDATE_INCOMPLETE',
        `the level stays ${levelBefore}, because the nodes would refuse each other: ${conflicts}`,
        { remedy: PROOF_REMEDY },
      );
    }
    await this.#parts.topology.raiseLevel(common);
    return { level: common, levelBefore };
  }

  /** Resolves if the cluster has users already, or if its nodes would still accept each other with one. */
  async checkFirstUser(): Promise<void> {
    const map = this.#parts.known.current;
    if (map === undefined || hasUsers(map) || map.nodes.length === 1) return;
    await this.releases.queryAll();
    this.credentials.checkFirstUser();
  }

  tick(nowMs: number): void {
    const { level, logs, self, topology } = this.#parts;
    const { lowestLevel, highestLevel } = level.release;
    const current = this.#levelOfMap;
    if (current >= highestLevel || nowMs < this.#nextPollMs || this.#lifecycle.notServing !== undefined)
      return;
    // No node is polled, because all nodes that this one accepts speak that level.
    if (current < lowestLevel) this.#attempt(topology.raiseLevel(lowestLevel).then(() => 0));
    // Nodes that are known to run an older release are polled too, because the hello of an updated node may not arrive here.
    else if (nowMs >= this.#keepsUntilMs && logs.getLeader(0) === self)
      this.#attempt(this.#raiseUnlessKept());
  }

  /** `raising` resolves with the time until the next attempt. */
  #attempt(raising: Promise<number>): void {
    this.#nextPollMs = Number.POSITIVE_INFINITY;
    void raising
      .catch((error: unknown) => {
        this.#parts.logger.debug({ error: String(error) }, 'the level was not raised');
        return POLL_INTERVAL_MS;
      })
      .then((pauseMs) => {
        this.#nextPollMs = this.#parts.clock.monotonicMs() + pauseMs;
      });
  }

  async #raiseUnlessKept(): Promise<number> {
    const reports = await this.releases.queryAll();
    const keptMs = Math.max(...[...reports.values()].map(({ keepsLevelMs }) => keepsLevelMs));
    if (keptMs > 0) return Math.min(keptMs, MAX_PAUSE_MS);
    const common = this.#commonLevel(reports);
    if (common > this.#levelOfMap) await this.#parts.topology.raiseLevel(common);
    return POLL_INTERVAL_MS;
  }

  /** Returns the highest level that all nodes can use together, or 0 if one has not responded. */
  #commonLevel(reports: ReadonlyMap<NodeId, Release>): number {
    const level = Math.min(...this.#nodes.map((id) => reports.get(id)?.highestLevel ?? 0));
    const beginsProofs = this.#levelOfMap < PROOF_LEVEL && level >= PROOF_LEVEL;
    return beginsProofs && this.credentials.listConflicts().length > 0 ? PROOF_LEVEL - 1 : level;
  }

  get #nodes(): NodeId[] {
    return this.#parts.known.current?.nodes.map(({ id }) => id) ?? [];
  }

  get #levelOfMap(): number {
    return getLevel(this.#parts.known.current ?? {});
  }
}
