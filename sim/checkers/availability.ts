/**
 * Checks that a connected majority serves while faults last: a healthy node that reaches a healthy majority of a key's group must
 * write and read that key within the recovery time of `docs/internals/membership.md`.
 *
 * The time counts from when a fault last began or ended on that node or on a member of that group. Faults elsewhere excuse nothing.
 */
import { ClusterTime } from '../../src/protocol/time/cluster-time.js';
import { describeReadinessReasons } from '../../src/replication/readiness-reason.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import { CALM_NETWORK } from '../env/network-faults.js';
import { awaitsAbsentCopy } from '../faults/last-copies.js';
import type { LongReads } from '../faults/long-reads.js';
import { patchMethod } from '../patch.js';
import { probeKeys, selectKeys, sendProbe } from '../probes.js';
import type { RunUntil } from '../scenario.js';
import type { Swarm } from '../swarm.js';
import { type Fault, type FaultKind, HALTS } from './fault-log.js';
import { findGroupQuorum, findQuorums, type GroupViews, type Quorum } from './quorums.js';
import { SimulationViolation } from './violation.js';

const CHECK_EVERY_MS = 100;
const PROBE_EVERY_MS = 300;
/** Up to four to notice a silent leader or a hanging disk, and the rest for elections. */
const RECOVERY_ELECTION_TIMEOUTS = 8;
/** For links to be dialled again, or to take a detour. */
const RECOVERY_LINKS_MS = 5000;
/** Frames and syncs in sequence that an election, a catch-up and a probe take. This matters only where they are slow. */
const RECOVERY_STEPS = 50;
/** How long two nodes wait for the clock of a third (`docs/reference/replication.md`). */
const THIRD_CLOCK_MS = 10_000;
/** These rejections come from a quorum that works, and other checkers judge them. */
const SERVED_CODES: readonly unknown[] = ['CLOCK_DRIFT', 'OUT_OF_MEMORY'];
const DISRUPTIONS: readonly FaultKind[] = ['crash', ...HALTS, 'disk', 'link', 'damage'];

export function computeRecoveryMs({ electionTimeoutMs, network, disk }: Swarm): number {
  const stepMs = network.minimumLatencyMs + network.meanExtraLatencyMs + disk.syncMeanMs;
  return Math.ceil(
    RECOVERY_ELECTION_TIMEOUTS * electionTimeoutMs + RECOVERY_LINKS_MS + RECOVERY_STEPS * stepMs,
  );
}

/** How long the vote of a silent node counts for cluster time. */
const VOTES_COUNT_MS = 10_000;

/** One key at one node. */
interface Target {
  readonly node: ClusterNode;
  readonly bucket: string;
  readonly key: string;
  /** The last time at which the node need not have served the key. */
  excusedAtMs: number;
  /** When the latest successful probe was sent. */
  servedAtMs: number;
  probedAtMs: number;
  lastError: string;
}

/** A node that has started at another address also needs a change of the map. */
function addMapQuorum(
  views: GroupViews,
  quorums: Quorum[] | undefined,
  node: ClusterNode,
  moved: readonly ClusterNode[],
): Quorum[] | undefined {
  if (quorums === undefined) return undefined;
  const isNeeded = moved.some(({ id }) => id === node.id || quorums.some(({ nodes }) => nodes.includes(id)));
  return isNeeded ? [...quorums, findGroupQuorum(views, 0)] : quorums;
}

export class Availability {
  readonly #cluster: SimulatedCluster;
  readonly #longReads: Pick<LongReads, 'measureBacklogMs'>;
  readonly #recoveryMs: number;
  readonly #maxClockDriftMs: number;
  readonly #suspendsMachines: boolean;
  readonly #loggedBuckets: readonly string[];
  /** When each node was last ready, and so had repaired all earlier damage. */
  readonly #readyAtMs = new Map<string, number>();
  /** When each node last reported an agreed cluster time. A report of its own clock removes the entry. */
  readonly #agreedAtMs = new Map<string, number>();
  /** The latest cluster time that each node has had, and so may have put into a version. */
  readonly #latestTimesMs = new Map<string, number>();
  #targets: Target[] = [];
  #checkedAtMs = 0;
  #isHolding = false;

  constructor(cluster: SimulatedCluster, swarm: Swarm, longReads: Pick<LongReads, 'measureBacklogMs'>) {
    this.#longReads = longReads;
    this.#cluster = cluster;
    this.#maxClockDriftMs = swarm.quorum.maxClockDriftMs;
    this.#suspendsMachines = swarm.suspendsMachines;
    this.#recoveryMs = computeRecoveryMs(swarm);
    // That fault gives slots other owners without telling their logs.
    this.#loggedBuckets = swarm.replicaChangesEveryMs > 0 ? [] : ['default', swarm.buckets.second];
  }

  /** Notes which nodes know cluster time, until the returned function is called. */
  observe(): () => void {
    const note = (node: string, isAgreed: boolean): void => {
      if (isAgreed) this.#agreedAtMs.set(node, this.#cluster.nowMs);
      else this.#agreedAtMs.delete(node);
    };
    return patchMethod(
      ClusterTime.prototype,
      'receive',
      (original) =>
        function (this: ClusterTime, from, boot, report, monotonicMs) {
          note(from, report.isAgreed);
          original.call(this, from, boot, report, monotonicMs);
        },
    );
  }

  start(): void {
    const { nodes, layout, nowMs } = this.#cluster;
    const keys = probeKeys(this.#cluster);
    const times = { excusedAtMs: nowMs, servedAtMs: 0, probedAtMs: 0 };
    for (const { name: bucket, quorum } of layout.buckets) {
      if (!(quorum === undefined ? this.#loggedBuckets : [this.#cluster.buckets.eventual]).includes(bucket))
        continue;
      for (const node of nodes)
        for (const key of selectKeys(node, keys))
          this.#targets.push({ node, bucket, key, ...times, lastError: 'no reply' });
    }
  }

  /**
   * Keeps the current partitions and dead nodes until every connected majority has served, and ends the check. Most faults would
   * otherwise be over sooner than the recovery time.
   */
  async holdFaults(until: RunUntil): Promise<void> {
    const { fabric, nodes, nowMs } = this.#cluster;
    const dead = nodes.filter(({ state }) => state === 'down');
    for (const node of dead) node.awayUntilMs = Number.POSITIVE_INFINITY;
    fabric.faults = CALM_NETWORK;
    const release = patchMethod(fabric, 'healAll', () => () => {});
    this.#isHolding = true;
    for (const target of this.#targets) target.servedAtMs = 0;
    for (const target of this.#targets) target.excusedAtMs = nowMs;
    // A fault that ends meanwhile starts the time again.
    await until(() => this.#targets.length === 0, 3 * this.#recoveryMs);
    this.#targets = [];
    release();
    for (const node of dead) node.awayUntilMs = 0;
  }

  /** Called after each event. */
  tick(): void {
    const { nodes, nowMs } = this.#cluster;
    if (this.#targets.length === 0 || nowMs < this.#checkedAtMs + CHECK_EVERY_MS) return;
    const statuses = nodes.map(({ server }) => server?.status.groupStatus() ?? []);
    const views: GroupViews = {
      maps: nodes.flatMap(({ server }) => server?.status.map() ?? []),
      statuses: statuses.flat(),
      quorums: new Map(),
    };
    for (const { id, server } of nodes) if (server?.status.ready() === true) this.#readyAtMs.set(id, nowMs);
    for (const { id, server } of nodes)
      this.#latestTimesMs.set(
        id,
        Math.max(this.#latestTimesMs.get(id) ?? 0, server?.status.clusterTimeMs() ?? 0),
      );
    const healthy = new Set(
      nodes.filter((node, position) => this.#isHealthy(node, statuses[position]!)).map(({ id }) => id),
    );
    const filled = new Set(
      nodes.filter((node) => healthy.has(node.id) && !this.#awaitsPeer(node)).map(({ id }) => id),
    );
    const moved = nodes.filter(({ id, machine: { address } }) =>
      views.maps.some((map) => map.nodes.find((known) => known.id === id)?.grpc !== address),
    );
    const quorumsByKey = new Map<string, Quorum[] | undefined>();
    this.#targets = this.#targets.filter((target) => {
      const serving = target.bucket === this.#cluster.buckets.eventual ? filled : healthy;
      const name = `${target.bucket}/${target.key}`;
      if (!quorumsByKey.has(name)) quorumsByKey.set(name, findQuorums(views, target.bucket, target.key));
      const quorums = addMapQuorum(views, quorumsByKey.get(name), target.node, moved);
      const isDue = quorums?.every((quorum) => this.#reaches(target.node.id, quorum, serving)) === true;
      if (this.#isHolding && (!isDue || target.servedAtMs > 0)) return false;
      if (!isDue || this.#isExcused(target, quorums)) target.excusedAtMs = nowMs;
      if (isDue) this.#check(target, quorums, serving);
      return true;
    });
    this.#checkedAtMs = nowMs;
  }

  #isHealthy(node: ClusterNode, statuses: GroupViews['statuses']): boolean {
    const { id, state, failure, isLeaving } = node;
    const { faults, nowMs } = this.#cluster;
    if (
      state === 'down' ||
      state === 'stopping' ||
      failure !== undefined ||
      isLeaving ||
      faults.has(id, [...HALTS, 'disk'], nowMs)
    )
      return false;
    // A node that has lost data, or has never had any, may need more than a majority to get it.
    const readyAtMs = this.#readyAtMs.get(id);
    if (readyAtMs === undefined || faults.has(id, ['damage'], readyAtMs)) return false;
    // A node is ready while it repairs single slots.
    if (awaitsAbsentCopy(this.#cluster, node)) return false;
    return statuses.every((status) =>
      [status, ...(status.furtherLogs ?? [])].every(({ local }) => local?.isInDoubt !== true),
    );
  }

  /** A node that has lost power serves no eventual reads until it has heard from all others (`docs/reference/replication.md`). */
  #awaitsPeer({ id, server }: ClusterNode): boolean {
    if (server?.status.eventual.statistics()?.filling !== true) return false;
    return this.#cluster.nodes.some((peer) => peer.state === 'down' || !this.#areConnected(id, peer.id));
  }

  #areConnected(one: string, other: string): boolean {
    const { nodes, fabric } = this.#cluster;
    const [from, to] = [one, other].map((wanted) => nodes.findIndex(({ id }) => id === wanted));
    return !fabric.isBlocked(from!, to!) && !fabric.isBlocked(to!, from!);
  }

  /** Returns whether the node and enough healthy members all reach each other. */
  #reaches(node: string, { nodes, tolerated }: Quorum, healthy: ReadonlySet<string>): boolean {
    const hasClique = (candidates: readonly string[], size: number): boolean =>
      size <= 0 ||
      candidates.some((one, position) =>
        hasClique(
          candidates.slice(position + 1).filter((other) => this.#areConnected(one, other)),
          size - 1,
        ),
      );
    const reached = nodes.filter((member) => healthy.has(member) && this.#areConnected(node, member));
    return healthy.has(node) && hasClique(reached, nodes.length - tolerated);
  }

  #isExcused({ node, bucket }: Target, quorums: readonly Quorum[]): boolean {
    const involved = this.#cluster.nodes.filter(
      ({ id }) => id === node.id || quorums.some(({ nodes }) => nodes.includes(id)),
    );
    return (
      this.#haveFaultsChanged(involved) ||
      (bucket === this.#cluster.buckets.eventual &&
        (this.#areChoosingClock(involved) ||
          this.#lacksClusterTime(node, involved) ||
          involved.some((one) => this.#wasSetBack(one))))
    );
  }

  /** Nodes that have started with very different clocks reject each other's versions until they have chosen one. */
  #areChoosingClock(involved: readonly ClusterNode[]): boolean {
    if (involved.every(({ startedAtMs }) => this.#cluster.nowMs - startedAtMs > THIRD_CLOCK_MS)) return false;
    return this.#doTimesDiffer(involved);
  }

  /** A node that has adopted an earlier time may keep records that no write can replace yet (`docs/reference/replication.md`). */
  #wasSetBack({ id, server }: ClusterNode): boolean {
    const timeMs = server?.status.clusterTimeMs() ?? Number.POSITIVE_INFINITY;
    return (this.#latestTimesMs.get(id) ?? 0) - timeMs > this.#maxClockDriftMs;
  }

  /** Nodes that meet only each other after a start or a suspension, as a minority, keep their own clocks (`docs/reference/replication.md`). */
  #lacksClusterTime(node: ClusterNode, involved: readonly ClusterNode[]): boolean {
    const members = node.server?.status.map()?.nodes ?? [];
    const reached = this.#cluster.nodes.filter(
      ({ id, state }) =>
        state !== 'down' && members.some((member) => member.id === id) && this.#areConnected(node.id, id),
    );
    return (
      reached.length <= members.length / 2 &&
      (reached.every(({ id, startedAtMs }) => (this.#agreedAtMs.get(id) ?? 0) <= startedAtMs) ||
        reached.some((one) => this.#cannotCatchUp(one, reached))) &&
      this.#doTimesDiffer(involved.filter((one) => reached.includes(one)))
    );
  }

  /** A suspended node catches up once the votes of absent nodes have expired, and only as far as its wall clock confirms. */
  #cannotCatchUp({ id, startedAtMs, machine }: ClusterNode, reached: readonly ClusterNode[]): boolean {
    const { faults, nowMs } = this.#cluster;
    if (!this.#suspendsMachines || !faults.has(id, ['pause'], startedAtMs)) return false;
    const limitMs = machine.clock.getWallRange(nowMs).earliestMs + this.#maxClockDriftMs;
    return (
      faults.has(id, ['pause'], nowMs - VOTES_COUNT_MS) ||
      reached.some(({ server }) => (server?.status.clusterTimeMs() ?? 0) > limitMs)
    );
  }

  #doTimesDiffer(nodes: readonly ClusterNode[]): boolean {
    const timesMs = nodes.flatMap(({ server }) => server?.status.clusterTimeMs() ?? []);
    return Math.max(...timesMs) - Math.min(...timesMs) > this.#maxClockDriftMs;
  }

  /** Returns whether a fault of these nodes has begun or ended since the last check. */
  #haveFaultsChanged(involved: readonly ClusterNode[]): boolean {
    const { faults, nowMs } = this.#cluster;
    const sinceMs = this.#checkedAtMs;
    const isChange = (fault: Fault): boolean => {
      const { peer, fromMs, untilMs } = fault;
      if (peer !== undefined && !involved.some(({ id }) => id === peer)) return false;
      // On a link that is not blocked, each late or lost frame is a new fault.
      return (
        fromMs >= sinceMs || untilMs <= nowMs || (peer !== undefined && this.#areConnected(fault.node, peer))
      );
    };
    return involved.some(
      ({ id, startedAtMs }) => startedAtMs >= sinceMs || faults.list(id, DISRUPTIONS, sinceMs).some(isChange),
    );
  }

  #check(target: Target, quorums: readonly Quorum[], healthy: ReadonlySet<string>): void {
    const { nowMs } = this.#cluster;
    const { node, bucket, key, lastError } = target;
    const sinceMs = Math.max(target.excusedAtMs, target.servedAtMs);
    const waitedMs = nowMs - sinceMs;
    // A burst can begin just before the first probe, and last for longer than the half of the time that is left.
    if (waitedMs > this.#recoveryMs + this.#longReads.measureBacklogMs(sinceMs))
      throw new SimulationViolation(
        'availability',
        `${node.id} reaches a quorum of ${quorums.map(({ nodes }) => nodes.join(' ')).join(' and of ')}, and has not served ${bucket}/${key} for ${this.#recoveryMs} ms (${lastError}): ${this.#describeFaults(healthy)}`,
      );
    // Probes use up steps, so they are sent only when half of the time has passed.
    const isWanted = this.#isHolding || waitedMs > this.#recoveryMs / 2;
    if (isWanted && nowMs >= target.probedAtMs + PROBE_EVERY_MS) this.#probe(target, 'set', nowMs);
  }

  #probe(target: Target, command: 'set' | 'get', sentAtMs: number): void {
    target.probedAtMs = Math.max(target.probedAtMs, sentAtMs);
    sendProbe(this.#cluster, target, command, (result) => {
      if (result.kind !== 'reply' && !SERVED_CODES.includes(result.reply?.code))
        target.lastError = `${command}: ${result.reply?.text ?? 'no reply'}`;
      else if (command === 'set') this.#probe(target, 'get', sentAtMs);
      else target.servedAtMs = Math.max(target.servedAtMs, sentAtMs);
    });
  }

  #describeFaults(healthy: ReadonlySet<string>): string {
    const { nodes, fabric } = this.#cluster;
    return nodes
      .map(({ id, index, state, server }) => {
        const blocked = nodes
          .filter((peer) => fabric.isBlocked(index, peer.index))
          .map((peer) => `blocked to ${peer.id}`);
        const reasons = describeReadinessReasons(server?.status.lifecycle.readinessReasons() ?? []);
        return [`${id} ${state}`, ...(healthy.has(id) ? [] : ['unhealthy']), ...blocked, ...reasons].join(
          ', ',
        );
      })
      .join(' | ');
  }
}
