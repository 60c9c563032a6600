/**
 * Makes another node the primary of a group when an operator orders it. Any node accepts the order and forwards it. Without an
 * order this happens only when the primary has come back without its data directory, because it can neither hand over nor lead
 * again. From level 5 on, shards with manual failover use `takeovers.ts`, and the messages here serve only groups with elections.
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
import { type Codec, decode, text, variants, varint } from '../../../../base/encoding/codec.js';
import { QuoinError } from '../../../../base/errors.js';
import { keepsLogsFor } from '../../../../cluster/logs.js';
import { type GroupDescription, hasManualFailover } from '../../../../cluster/map.js';
import { MESSAGE, type MessageKind } from '../../../../peers/frame.js';
import type { LastEntry, NodeId } from '../../../../protocol/log-core.js';
import type { MessageReceiver } from '../../../runtime.js';
import { toLogNumber } from '../../log-protocol.js';
import type { DataReplica } from '../../replica/data-replica.js';
import { PRIMARY } from '../primary-protocol.js';
import { resignWhenCaughtUp } from './hand-over.js';
import {
  type FailoverOptions,
  type FailoversHost,
  isLinked,
  PRIMARY_CHANGE_MS,
  REPORT_TIMEOUT_MS,
  SLOW_REPORT_MS,
  VACANCY_CHECK_MS,
} from './host.js';
import {
  lossyFailoverError,
  noCandidateError,
  noNewPrimaryError,
  reachablePrimaryError,
} from './rejections.js';
import { countSpareLogs } from './survey.js';
import { Takeovers } from './takeovers.js';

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

interface LogEndRequest {
  readonly log: number;
  readonly members: readonly NodeId[];
  /** The log ends that were reported so far. Undefined means that the member has no state. */
  readonly ends: Map<NodeId, LastEntry | undefined>;
}

export class Failovers implements MessageReceiver {
  readonly messageKinds = [MESSAGE.failover, MESSAGE.takeover];
  readonly takeovers: Takeovers;
  readonly #host: FailoversHost;
  /** Orders can overlap with each other and with the regular check, so one log can have several requests. */
  readonly #requests = new Set<LogEndRequest>();
  /** The logs that this node has handed over, until the successor is known to lead or is gone. */
  readonly #handedOver = new Set<number>();
  #nextCheckMs = 0;

  constructor(host: FailoversHost) {
    this.#host = host;
    this.takeovers = new Takeovers(host);
  }

  /**
   * Returns the primary of a group as far as this node knows. Returns undefined if there is none, or if no bucket uses primary
   * replication.
   */
  getPrimary(group: number): NodeId | undefined {
    return this.#host.leaders.of(toLogNumber(PRIMARY, group));
  }

  /** Resolves with the new primary of the group. Without `to`, the most up-to-date member replaces a primary that is gone. */
  async order(group: number, to?: NodeId, options: FailoverOptions = {}): Promise<NodeId> {
    const description = this.#getGroupDescription(group);
    const { members } = description;
    if (to !== undefined && !members.includes(to))
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `${to} does not belong to group ${group}: ${members.join(', ')}`,
      );
    if (hasManualFailover(description) && this.#host.epochs.isEnabled)
      return await this.takeovers.order(description, to, options);
    const log = toLogNumber(PRIMARY, group);
    const current = this.#host.leaders.of(log);
    const isUp = current !== undefined && this.#isUp(current);
    if (!isUp || (await this.#lacksState(log, current))) {
      const isNew = (node: NodeId): boolean => node !== current || (!isUp && this.#isUp(node));
      if (hasManualFailover(description)) {
        const connected = members.filter((member) => this.#isUp(member));
        // If a member besides the primary is missing, it may be the only one that has acknowledged a write.
        const ends = await this.#fetchLogEnds(log, connected, members.length - 1);
        // The reported ends are out of date if a primary has appeared in the meantime.
        const primary = this.#host.leaders.of(log);
        if (primary === undefined || !isNew(primary))
          this.#send(this.#chooseSuccessor(description, ends, options), log, { kind: 'lead' });
      }
      await this.#primaryAmong(log, group, isNew);
    } else if (to === undefined) throw reachablePrimaryError(group, current);
    // Another order may have made the primary resign in the meantime.
    const leading = this.#host.leaders.of(log) ?? (await this.#primaryAmong(log, group, () => true));
    if (to === undefined || to === leading) return leading;
    this.#send(leading, log, { kind: 'hand-over', to });
    return await this.#primaryAmong(log, group, (node) => node === to);
  }

  /** Call this regularly. */
  tick(nowMs: number): void {
    if (this.#host.epochs.isEnabled) {
      this.takeovers.tick(nowMs);
      return;
    }
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + VACANCY_CHECK_MS;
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
    return isLinked(this.#host, node);
  }

  async #primaryAmong(log: number, group: number, isWanted: (node: NodeId) => boolean): Promise<NodeId> {
    const find = (): NodeId | undefined => {
      const leader = this.#host.leaders.of(log);
      return leader !== undefined && isWanted(leader) ? leader : undefined;
    };
    if (await this.#host.conditions.until(() => find() !== undefined, PRIMARY_CHANGE_MS)) return find()!;
    throw noNewPrimaryError(group);
  }

  /** Returns the most up-to-date member that has reported, unless that may lose writes which have waited for a replica. */
  #chooseSuccessor(
    shard: GroupDescription,
    ends: ReadonlyMap<NodeId, LastEntry | undefined>,
    { force }: FailoverOptions,
  ): NodeId {
    const best = mostUpToDate(ends);
    if (best === undefined) throw noCandidateError();
    const silent = shard.members.filter((member) => !ends.has(member));
    const lacking = shard.members.filter((member) => ends.get(member) === undefined);
    const spare = countSpareLogs(this.#host.known.current?.buckets ?? []);
    if (force !== true && silent.length > 0 && lacking.length > spare)
      throw lossyFailoverError(shard, silent);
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
    if (!(await conditions.until(hasAll, REPORT_TIMEOUT_MS)))
      await conditions.until(() => hasAll() || hasEnough() || conditions.isStopped, SLOW_REPORT_MS);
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

  receive(from: NodeId, kind: MessageKind, log: number, body: Buffer): void {
    if (kind === MESSAGE.takeover) this.takeovers.receive(from, log, body);
    else this.#execute(from, log, decode(failoverMessage, body));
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
    if (this.#handedOver.has(log) || this.#host.epochs.isEnabled) return;
    const primary = leaders.of(log);
    if (primary !== undefined && primary !== self && this.#isUp(primary)) {
      const ends = await this.#fetchLogEnds(log, [primary]);
      const isReplaced = (leaders.of(log) ?? primary) !== primary;
      if (ends.get(primary) !== undefined || isReplaced || conditions.isStopped) return;
      if (logs.data(log) !== replica || replica.state.copyEnd === undefined) return;
    }
    if (replica.appoint(self) || replica.state.rules.snapshot !== 'decided') return;
    await conditions.until(() => !replica.state.rules.hasCopy || replica.appoint(self), PRIMARY_CHANGE_MS);
  }

  async #handOver(replica: DataReplica, to: NodeId): Promise<void> {
    const { conditions, leaders } = this.#host;
    const log = replica.logNumber;
    if (!(await resignWhenCaughtUp(this.#host, replica, to, PRIMARY_CHANGE_MS))) return;
    this.#handedOver.add(log);
    await conditions.until(() => leaders.of(log) === to || !this.#isUp(to), PRIMARY_CHANGE_MS);
    this.#handedOver.delete(log);
  }
}

/** All nodes with the same responses choose the same member, regardless of the order in which the responses arrived. */
function mostUpToDate(ends: ReadonlyMap<NodeId, LastEntry | undefined>): NodeId | undefined {
  const known = [...ends].flatMap(([node, end]) => (end === undefined ? [] : [{ node, ...end }]));
  const [best] = known.sort((a, b) => b.term - a.term || b.index - a.index || (a.node < b.node ? -1 : 1));
  return best?.node;
}
