/**
 * Balances the groups on request: all nodes report the size and load of their slots, this node makes a plan, and group 0 decides
 * it. The same reports place a new bucket whose keys live together. Without a request no reports are made or sent.
 */
import { decode, encode, varint } from '../../base/encoding/codec.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { ClusterMap, OwnedSlots } from '../../cluster/map.js';
import type { EngineHost } from '../../engine/engine-host.js';
import type { Clock } from '../../env/env.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { Membership } from '../../peers/membership.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import { PeerPolls } from '../../peers/peer-polls.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';
import type { Driver } from '../../replication/driver.js';
import type { Leaders } from '../../replication/log/leadership/leaders.js';
import { toGroupId } from '../../replication/log/log-protocol.js';
import type { ReplicatedLogs } from '../../replication/log/replicated-logs.js';
import type { MessageReceiver } from '../../replication/runtime.js';
import type { SlotLoads } from '../../store/slots/slot-loads.js';
import type { Topology } from '../../topology/topology.js';
import { findEmptiestGroups } from './emptiest-groups.js';
import { checkBalanceable, planRebalancing } from './plan.js';
import { ProgressMeter } from './progress-meter.js';
import { type SlotMeasurement, type SlotReport, slotReport } from './slot-report.js';
import type { Measure, MoveProgress, RebalancePlan } from './types.js';

/** Nodes that have not responded are queried again after this time. If the leader of a group is missing, all nodes are asked. */
const RETRY_MS = 300;
const RESPONSE_TIMEOUT_MS = 5000;
/** A new bucket is placed with the reports that have arrived within this time. */
const PLACEMENT_TIMEOUT_MS = 1000;
/** Reading or writing this number of bytes counts as one more request. */
const BYTES_PER_REQUEST = 4096;
/**
 * Maximum number of plans per request. Slot migrations that complete during planning change the map, and the plan is then redone
 * for the newer map.
 */
const MAX_ATTEMPTS = 10;

export interface RebalancerHost {
  readonly clock: Clock;
  readonly self: NodeId;
  readonly peers: PeerHub;
  readonly engines: EngineHost;
  readonly loads: SlotLoads;
  readonly known: KnownMap;
  readonly conditions: ConditionWaiter;
  readonly membership: Membership;
  readonly leaders: Leaders;
  readonly logs: ReplicatedLogs;
  readonly topology: Topology;
  readonly driver: Driver;
}

interface ReportCollection {
  /** Reports by node. */
  readonly reports: Map<NodeId, SlotReport>;
  /** The groups that own slots. */
  readonly groups: readonly number[];
  readonly nodes: readonly NodeId[];
}

/** Returns the groups whose leader has not responded. */
function findLeaderlessGroups({ groups, reports }: ReportCollection): number[] {
  const led = new Set(
    [...reports.values()].flatMap((report) =>
      report.groups.filter(({ isLed }) => isLed).map(({ group }) => group),
    ),
  );
  return groups.filter((group) => !led.has(group));
}

function hasAllLeaders(collection: ReportCollection): boolean {
  return findLeaderlessGroups(collection).length === 0;
}

export class Rebalancer implements MessageReceiver {
  readonly messageKinds: readonly MessageKind[] = [MESSAGE.slotReportRequest, MESSAGE.slotReport];
  readonly #host: RebalancerHost;
  readonly #meter = new ProgressMeter();
  readonly #polls: PeerPolls<SlotReport>;
  /** The last known leader of each log. */
  readonly #leaders = new Map<number, NodeId>();
  #map: ClusterMap | undefined;

  constructor(host: RebalancerHost) {
    this.#host = host;
    this.#polls = new PeerPolls(host, RETRY_MS);
    host.leaders.onChange((logNumber, leader) => this.#followLeader(logNumber, leader));
  }

  get progress(): MoveProgress {
    return this.#meter.progress;
  }

  /** Makes a plan. Unless it is a dry run, the slots then move. */
  async rebalance(by: Measure, isDryRun: boolean): Promise<RebalancePlan> {
    const { known, conditions } = this.#host;
    if (known.current === undefined) throw new QuoinError('STARTING', 'the cluster has not formed yet');
    checkBalanceable(known.current, by);
    const reports = await this.#collectReports(known.current);
    for (let attempt = 1; ; attempt++) {
      const map = known.current;
      const plan = planRebalancing(map, by, reports);
      if (isDryRun || plan.movedSlotCount === 0) return plan;
      try {
        await this.#host.topology.slots.plan(toOwnedSlots(plan), plan.epoch);
        return plan;
      } catch (error) {
        if (!(error instanceof QuoinError) || error.code !== 'MOVES_REFUSED' || attempt >= MAX_ATTEMPTS)
          throw error;
        await conditions.until(() => known.epoch > map.epoch, RETRY_MS);
      }
    }
  }

  /** Returns the groups with the least data, or undefined if the cluster has no choice. Never rejects. */
  async measureEmptiestGroups(): Promise<readonly number[] | undefined> {
    const map = this.#host.known.current;
    // Group 0 holds no keys, and a single other group leaves nothing to compare.
    if (map === undefined || map.groups.length <= 2) return undefined;
    const { reports } = await this.#collect(map, hasAllLeaders, PLACEMENT_TIMEOUT_MS);
    return findEmptiestGroups(map, [...reports.values()]);
  }

  async #collectReports(map: ClusterMap): Promise<readonly SlotReport[]> {
    const isComplete = (collection: ReportCollection): boolean =>
      hasAllLeaders(collection) && this.#findSilentNodes(collection).length === 0;
    const collection = await this.#collect(map, isComplete, RESPONSE_TIMEOUT_MS);
    if (isComplete(collection)) return [...collection.reports.values()];
    const leaderless = findLeaderlessGroups(collection);
    throw new QuoinError(
      'NO_LEADER',
      leaderless.length > 0
        ? `the leader of group ${leaderless.join(', ')} did not report the size of its slots in time; no slot has been moved`
        : `${this.#findSilentNodes(collection).join(', ')} did not report the load of the slots in time; no slot has been moved`,
    );
  }

  /** Collects reports until they are complete or the time is over. */
  async #collect(
    map: ClusterMap,
    isComplete: (collection: ReportCollection) => boolean,
    timeoutMs: number,
  ): Promise<ReportCollection> {
    const collection: ReportCollection = {
      reports: new Map(),
      groups: [...new Set(map.slotOwners)],
      nodes: map.nodes.map(({ id }) => id),
    };
    await this.#polls.run(timeoutMs, {
      responses: collection.reports,
      // Another node may be the leader by now.
      listRecipients: () =>
        hasAllLeaders(collection) ? this.#findSilentNodes(collection) : collection.nodes,
      send: (node, id) => this.#requestReport(node, id),
      isComplete: () => isComplete(collection),
    });
    return collection;
  }

  /** Returns the nodes that are reachable but have not responded. */
  #findSilentNodes({ nodes, reports }: ReportCollection): NodeId[] {
    return nodes.filter((node) => !reports.has(node) && this.#host.membership.reachable(node));
  }

  #requestReport(node: NodeId, id: number): void {
    const { peers, self, driver } = this.#host;
    if (node === self) this.#take(self, this.#measure(id));
    else peers.sendMessage(node, MESSAGE.slotReportRequest, 0, encode(varint, id));
    driver.schedule();
  }

  #measure(request: number): SlotReport {
    const { clock, engines, loads, known, logs } = this.#host;
    const nowMs = clock.monotonicMs();
    const bytes = engines.slotBytes((id) => known.bucketsById.has(id));
    const groups = new Map<number, { readonly group: number; readonly isLed: boolean; measuredMs: number }>();
    const slots: SlotMeasurement[] = [];
    for (const [slot, owner] of known.current?.slotOwners.entries() ?? []) {
      const ageMs = Math.floor(loads.ageMs(slot, nowMs));
      const group = groups.get(owner) ?? {
        group: owner,
        isLed: logs.data(logs.getLogNumber(owner))?.leading === true,
        measuredMs: ageMs,
      };
      group.measuredMs = Math.min(group.measuredMs, ageMs);
      groups.set(owner, group);
      const { requestsPerSecond, readBytesPerSecond, writtenBytesPerSecond } = loads.of(slot, nowMs);
      const load = requestsPerSecond + (readBytesPerSecond + writtenBytesPerSecond) / BYTES_PER_REQUEST;
      const held = group.isLed ? bytes[slot]! : 0;
      if (held + load > 0) slots.push({ slot, bytes: held, load });
    }
    return { request, groups: [...groups.values()], slots };
  }

  #take(from: NodeId, report: SlotReport): void {
    this.#polls.receive(report.request, from, report);
  }

  receive(from: NodeId, kind: MessageKind, _group: number, body: Buffer): void {
    if (kind === MESSAGE.slotReport) {
      this.#take(from, decode(slotReport, body));
      return;
    }
    const response = encode(slotReport, this.#measure(decode(varint, body)));
    const { peers } = this.#host;
    if (response.length > LIMITS.maxFrameBytes) peers.sendLarge(from, MESSAGE.slotReport, 0, [response]);
    else peers.sendMessage(from, MESSAGE.slotReport, 0, response);
    this.#host.driver.schedule();
  }

  /**
   * Records the leader of a group's log. A new leader shifts requests to other nodes, so the load measurement of the group's
   * slots restarts.
   */
  #followLeader(logNumber: number, leader: NodeId | undefined): void {
    if (leader === undefined) return;
    const before = this.#leaders.get(logNumber);
    this.#leaders.set(logNumber, leader);
    if (before === undefined || before === leader) return;
    const nowMs = this.#host.clock.monotonicMs();
    const group = toGroupId(logNumber);
    this.#host.known.current?.slotOwners.forEach((owner, slot) => {
      if (owner === group) this.#host.loads.begin(slot, nowMs);
    });
  }

  tick(nowMs: number): void {
    this.#host.loads.tick(nowMs);
    const map = this.#host.known.current;
    if (map === undefined || map === this.#map) return;
    const before = this.#map?.slotOwners;
    if (before !== undefined && before !== map.slotOwners)
      map.slotOwners.forEach((owner, slot) => {
        if (owner !== before[slot]) this.#host.loads.begin(slot, nowMs);
      });
    this.#map = map;
    this.#meter.follow(map, nowMs);
  }
}

function toOwnedSlots({ moves }: RebalancePlan): OwnedSlots[] {
  return moves.flatMap(({ to, ranges }) => ranges.map((range) => ({ ...range, group: to })));
}
