/**
 * Makes another node the primary of a group when an operator orders it. Any node accepts the order and forwards it. Without an
 * order this happens only when the primary has come back without its data directory, because it can neither hand over nor lead
 * again.
 *
 * Invariants:
 * - a primary that can be reached hands over, and loses nothing. One that has lost its state counts as gone;
 * - if the primary is gone and the members do not elect another one, the member with the longest log replaces it first, even if another one
 *   was requested. That member has every write that a replica has acknowledged, and hands over to the requested one;
 * - the node that takes an order may not know the current primary. So the chosen member declines while its own primary still
 *   responds, and while it is handing over because of another order;
 * - without an order, the change waits until every member with the log has reported its end. So nothing that a replica has is
 *   lost, and all members choose the same successor, because logs do not grow while the group has no leader.
 */
import { type Codec, decode, text, variants, varint } from '../../../base/encoding/codec.js';
import { QuoinError } from '../../../base/errors.js';
import type { KnownMap } from '../../../cluster/known-map.js';
import { keepsLogsFor } from '../../../cluster/logs.js';
import { type GroupDescription, hasManualFailover } from '../../../cluster/map.js';
import { MESSAGE, type MessageKind } from '../../../peers/frame.js';
import type { PeerHub } from '../../../peers/peer-hub.js';
import type { LastEntry, NodeId } from '../../../protocol/log-core.js';
import type { ConditionWaiter } from '../../condition-waiter.js';
import type { Driver } from '../../driver.js';
import type { MessageReceiver } from '../../runtime.js';
import { toLogNumber } from '../log-protocol.js';
import { PRIMARY } from '../primary-protocol.js';
import type { DataReplica } from '../replica/data-replica.js';
import type { ReplicatedLogs } from '../replicated-logs.js';
import type { Leaders } from './leaders.js';

/** Commands and responses about the log whose number the message contains. */
type FailoverMessage =
  /** Makes the receiver the primary. */
  | { readonly kind: 'lead' }
  | { readonly kind: 'hand-over'; readonly to: NodeId }
  | { readonly kind: 'log-end-wanted' }
  | ({ readonly kind: 'log-end' } & LastEntry)
  | { readonly kind: 'no-state' };

const failoverMessage: Codec<FailoverMessage> = variants('kind', {
  lead: [1, {}],
  'hand-over': [2, { to: text }],
  'log-end-wanted': [3, {}],
  'log-end': [4, { term: varint, index: varint }],
  'no-state': [5, {}],
});

/** How long members have to report the ends of their logs. */
const RESPONSE_TIMEOUT_MS = 1000;
/** How much longer a member has if it may hold the only copy of a write. With the other waits this fits the timeout of the CLI. */
const SLOW_RESPONSE_MS = 3000;
/** How often members check whether their group needs a successor. */
const CHECK_INTERVAL_MS = 1000;
/** How long a successor may take to receive missing entries and to become known as the leader. */
const CHANGE_MS = 10_000;

interface LogEndRequest {
  readonly log: number;
  readonly members: readonly NodeId[];
  /** The log ends that were reported so far. Undefined means that the member has no state. */
  readonly ends: Map<NodeId, LastEntry | undefined>;
}

export interface FailoversHost {
  readonly self: NodeId;
  readonly peers: PeerHub;
  readonly known: KnownMap;
  readonly logs: ReplicatedLogs;
  readonly leaders: Leaders;
  readonly conditions: ConditionWaiter;
  readonly driver: Driver;
}

export class Failovers implements MessageReceiver {
  readonly messageKinds = [MESSAGE.failover];
  readonly #host: FailoversHost;
  /** Orders can overlap with each other and with the regular check, so one log can have several requests. */
  readonly #requests = new Set<LogEndRequest>();
  /** The logs that this node has handed over, until the successor is known to lead or is gone. */
  readonly #handedOver = new Set<number>();
  #nextCheckMs = 0;

  constructor(host: FailoversHost) {
    this.#host = host;
  }

  /**
   * Returns the primary of a group as far as this node knows. Returns undefined if there is none, or if no bucket uses primary
   * replication.
   */
  getPrimary(group: number): NodeId | undefined {
    return this.#host.leaders.of(toLogNumber(PRIMARY, group));
  }

  /** Resolves with the new primary of the group. Without `to`, the most up-to-date member replaces a primary that is gone. */
  async order(group: number, to?: NodeId): Promise<NodeId> {
    const description = this.#getGroupDescription(group);
    const { members } = description;
    if (to !== undefined && !members.includes(to))
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `${to} does not belong to group ${group}: ${members.join(', ')}`,
      );
    const log = toLogNumber(PRIMARY, group);
    const current = this.#host.leaders.of(log);
    const isUp = current !== undefined && this.#isUp(current);
    if (!isUp || (await this.#lacksState(log, current))) {
      const isNew = (node: NodeId): boolean => node !== current || (!isUp && this.#isUp(node));
      if (hasManualFailover(description)) {
        const best = await this.#mostUpToDate(log, members);
        // The reported ends are out of date if a primary has appeared in the meantime.
        const primary = this.#host.leaders.of(log);
        if (primary === undefined || !isNew(primary)) this.#send(best, log, { kind: 'lead' });
      }
      await this.#primaryAmong(log, group, isNew);
    } else if (to === undefined)
      throw new QuoinError(
        'CONDITION_FAILED',
        `${current} is the primary of group ${group} and can be reached; name the node that is to replace it`,
        { remedy: 'On the command line with --to, over HTTP and gRPC with `to`.' },
      );
    // Another order may have made the primary resign in the meantime.
    const leading = this.#host.leaders.of(log) ?? (await this.#primaryAmong(log, group, () => true));
    if (to === undefined || to === leading) return leading;
    this.#send(leading, log, { kind: 'hand-over', to });
    return await this.#primaryAmong(log, group, (node) => node === to);
  }

  /** Call this regularly. */
  tick(nowMs: number): void {
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    for (const group of this.#host.known.current?.groups ?? []) {
      if (!hasManualFailover(group)) continue;
      const log = toLogNumber(PRIMARY, group.id);
      const replica = this.#host.logs.data(log);
      const successors =
        replica === undefined || replica.failed ? undefined : replica.memberLookup.successors;
      // The check is skipped while an order or an earlier check is waiting for responses.
      if (successors !== undefined && this.#listRequests(log).length === 0)
        void this.#appointSuccessor(log, successors);
    }
  }

  async #appointSuccessor(log: number, successors: readonly NodeId[]): Promise<void> {
    const ends = await this.#fetchLogEnds(log, successors);
    const best = mostUpToDate(ends);
    if (ends.size === successors.length && best !== undefined) this.#send(best, log, { kind: 'lead' });
  }

  #getGroupDescription(group: number): GroupDescription {
    const map = this.#host.known.current;
    if (map === undefined) throw new QuoinError('STARTING', 'this node does not know its cluster yet');
    const known = group === 0 ? undefined : map.groups.find(({ id }) => id === group);
    if (known === undefined) throw new QuoinError('NOT_FOUND', `there is no group ${group} that holds keys`);
    if (!keepsLogsFor(map, PRIMARY.replication))
      throw new QuoinError('NOT_SUPPORTED', 'no bucket of this cluster has primary replication');
    return known;
  }

  #isUp(node: NodeId): boolean {
    return node === this.#host.self || this.#host.peers.connected(node);
  }

  async #primaryAmong(log: number, group: number, isWanted: (node: NodeId) => boolean): Promise<NodeId> {
    const find = (): NodeId | undefined => {
      const leader = this.#host.leaders.of(log);
      return leader !== undefined && isWanted(leader) ? leader : undefined;
    };
    if (await this.#host.conditions.until(() => find() !== undefined, CHANGE_MS)) return find()!;
    throw new QuoinError(
      'NO_LEADER',
      `group ${group} has no new primary yet; its members may lack a replica`,
    );
  }

  /** Returns the most up-to-date member that can be reached. */
  async #mostUpToDate(log: number, members: readonly NodeId[]): Promise<NodeId> {
    const connected = members.filter((member) => this.#isUp(member));
    // If a member besides the primary is missing, it may be the only one that has acknowledged a write.
    const ends = await this.#fetchLogEnds(log, connected, members.length - 1);
    const best = mostUpToDate(ends);
    if (best === undefined)
      throw new QuoinError('NO_LEADER', 'no member of the group with data can be reached');
    return best;
  }

  async #lacksState(log: number, node: NodeId): Promise<boolean> {
    const ends = await this.#fetchLogEnds(log, [node]);
    return ends.has(node) && ends.get(node) === undefined;
  }

  /** Waits longer for silent members while fewer than `wantedLogs` members have reported a log. */
  async #fetchLogEnds(
    log: number,
    members: readonly NodeId[],
    wantedLogs = 0,
  ): Promise<ReadonlyMap<NodeId, LastEntry | undefined>> {
    const ends = new Map<NodeId, LastEntry | undefined>();
    const request = { log, members, ends };
    this.#requests.add(request);
    for (const member of members) this.#send(member, log, { kind: 'log-end-wanted' });
    const { conditions } = this.#host;
    const hasAll = (): boolean => ends.size === members.length;
    const hasEnough = (): boolean =>
      [...ends.values()].filter((end) => end !== undefined).length >= wantedLogs;
    if (!(await conditions.until(hasAll, RESPONSE_TIMEOUT_MS)))
      await conditions.until(() => hasAll() || hasEnough() || conditions.isStopped, SLOW_RESPONSE_MS);
    this.#requests.delete(request);
    return ends;
  }

  #listRequests(log: number): LogEndRequest[] {
    return [...this.#requests].filter((request) => request.log === log);
  }

  #recordLogEnd(from: NodeId, log: number, end: LastEntry | undefined): void {
    for (const { members, ends } of this.#listRequests(log)) if (members.includes(from)) ends.set(from, end);
  }

  #send(to: NodeId, log: number, message: FailoverMessage): void {
    const { self, peers, conditions } = this.#host;
    // Stopping ends all waits early, so a choice may rest on incomplete responses.
    if (message.kind === 'lead' && conditions.isStopped) return;
    if (to === self) {
      this.#execute(self, log, message);
      return;
    }
    const writer = peers.beginMessage(to, MESSAGE.failover, log);
    if (writer === undefined) return;
    failoverMessage.write(writer, message);
    peers.endMessage(to);
    this.#host.driver.schedule();
  }

  receive(from: NodeId, _kind: MessageKind, log: number, body: Buffer): void {
    this.#execute(from, log, decode(failoverMessage, body));
  }

  #execute(from: NodeId, log: number, message: FailoverMessage): void {
    const { kind } = message;
    const replica = this.#host.logs.data(log);
    const end = replica?.state.copyEnd;
    if (kind === 'log-end') this.#recordLogEnd(from, log, { term: message.term, index: message.index });
    else if (kind === 'no-state') this.#recordLogEnd(from, log, undefined);
    else if (replica === undefined || replica.failed) return;
    else if (kind === 'log-end-wanted')
      this.#send(from, log, end === undefined ? { kind: 'no-state' } : { kind: 'log-end', ...end });
    else if (end === undefined) return;
    else if (kind === 'lead') void this.#lead(replica);
    else void this.#handOver(replica, message.to);
  }

  /** A member that installs a snapshot can lead once the snapshot's entries are in its log. */
  async #lead(replica: DataReplica): Promise<void> {
    const { self, conditions, leaders, logs } = this.#host;
    const log = replica.logNumber;
    if (this.#handedOver.has(log)) return;
    const primary = leaders.of(log);
    if (primary !== undefined && primary !== self && this.#isUp(primary)) {
      const ends = await this.#fetchLogEnds(log, [primary]);
      const isReplaced = (leaders.of(log) ?? primary) !== primary;
      if (ends.get(primary) !== undefined || isReplaced || conditions.isStopped) return;
      if (logs.data(log) !== replica || replica.state.copyEnd === undefined) return;
    }
    if (replica.appoint(self) || replica.state.rules.snapshot !== 'decided') return;
    await conditions.until(() => !replica.state.rules.hasCopy || replica.appoint(self), CHANGE_MS);
  }

  /** Writes are held until the successor has all entries, but not while it is down, since it cannot catch up then. */
  async #handOver(replica: DataReplica, to: NodeId): Promise<void> {
    const { conditions, leaders } = this.#host;
    const log = replica.logNumber;
    let hasResigned = false;
    const holdName = `failover to ${to}`;
    const tryHandOver = (): boolean => {
      if (this.#isUp(to)) replica.cuts.holdWrites(holdName, CHANGE_MS);
      else replica.cuts.releaseWrites(holdName);
      hasResigned = replica.leading && this.#isUp(to) && replica.appoint(to);
      return hasResigned || !replica.leading;
    };
    await conditions.until(tryHandOver, CHANGE_MS);
    replica.cuts.releaseWrites(holdName);
    if (!hasResigned) return;
    this.#handedOver.add(log);
    await conditions.until(() => leaders.of(log) === to || !this.#isUp(to), CHANGE_MS);
    this.#handedOver.delete(log);
  }
}

/** All nodes with the same responses choose the same member, regardless of the order in which the responses arrived. */
function mostUpToDate(ends: ReadonlyMap<NodeId, LastEntry | undefined>): NodeId | undefined {
  const known = [...ends].flatMap(([node, end]) => (end === undefined ? [] : [{ node, ...end }]));
  const [best] = known.sort((a, b) => b.term - a.term || b.index - a.index || (a.node < b.node ? -1 : 1));
  return best?.node;
}
