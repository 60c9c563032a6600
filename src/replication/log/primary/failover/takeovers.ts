/**
 * Gives a shard with manual failover another primary. An operator's order, a hand-over and a shard that is left
 * without a primary all take the same steps, which follow the first phase of Paxos:
 *
 * 1. survey: the nodes report their epochs and logs. Nothing changes, so a rejected order leaves no trace;
 * 2. fence: the members that have reported move to an epoch above all known ones, and acknowledge nothing to an earlier primary;
 * 3. store: all nodes that have reported store that epoch (`shard-epochs.ts`);
 * 4. lead: the chosen member begins.
 *
 * Invariants:
 * - a member leads only after every candidate of the survey is durably fenced, with the log that it had reported;
 * - a response counts only for its own poll, and an order expires (`takeover-responder.ts`). Any failed step leads to a new survey;
 * - a working primary that reports, or that a reporting member still follows, is replaced only by its own hand-over;
 * - an order never passes over a member that has responded to it, as long as that member may be the primary;
 * - without an order or a hand-over, a primary is appointed only if every member that can have the log has reported.
 */
import { decode } from '../../../../base/encoding/codec.js';
import { invariant } from '../../../../base/errors.js';
import { type GroupDescription, hasManualFailover } from '../../../../cluster/map.js';
import { MESSAGE } from '../../../../peers/frame.js';
import type { ShardEpoch } from '../../../../peers/hello.js';
import { PeerPolls } from '../../../../peers/peer-polls.js';
import type { NodeId } from '../../../../protocol/log-core.js';
import { toGroupId, toLogNumber } from '../../log-protocol.js';
import type { DataReplica } from '../../replica/data-replica.js';
import { PRIMARY } from '../primary-protocol.js';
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
  NO_RESPONSE,
  type ShardReport,
  type TakeoverMessage,
  type TakeoverRequest,
  takeoverMessage,
} from './messages.js';
import {
  lossyFailoverError,
  noCandidateError,
  noNewPrimaryError,
  reachablePrimaryError,
} from './rejections.js';
import { type Candidate, Survey } from './survey.js';
import { TakeoverResponder } from './takeover-responder.js';

/** Polls repeat their requests to all nodes, so that the reports are recent when a poll ends. */
const RESEND_MS = 40;
/** The pause between two attempts of an order. */
const RETRY_MS = 200;
/** A longer gap between two ticks is a pause of this process, which says nothing about the silence of others. */
const LONGEST_TICK_MS = 200;

const SURVEY: TakeoverRequest = { kind: 'survey' };

export class Takeovers {
  readonly #host: FailoversHost;
  readonly #responder: TakeoverResponder;
  readonly #polls: PeerPolls<ShardReport>;
  /** A node belongs to one shard, so it has one check at most. */
  #isChecking = false;
  #nextCheckMs = 0;

  constructor(host: FailoversHost) {
    this.#host = host;
    this.#responder = new TakeoverResponder(host);
    this.#polls = new PeerPolls(host, RESEND_MS);
    host.leaders.onChange((log, leader, term) => {
      if (leader !== undefined && this.#findShard(toGroupId(log)) !== undefined)
        host.epochs.note(host.epochs.describe(toGroupId(log), term));
    });
  }

  #findShard(group: number): GroupDescription | undefined {
    return this.#host.known.current?.groups.find((one) => one.id === group && hasManualFailover(one));
  }

  /** Resolves with the new primary. The most up-to-date member leads first, and hands over if `to` is another one. */
  async order(shard: GroupDescription, to: NodeId | undefined, options: FailoverOptions): Promise<NodeId> {
    const { clock, conditions, leaders, logger } = this.#host;
    const log = toLogNumber(PRIMARY, shard.id);
    const deadlineMs = clock.monotonicMs() + PRIMARY_CHANGE_MS;
    const isOver = (): boolean =>
      clock.monotonicMs() > deadlineMs || conditions.isStopped || options.signal?.aborted === true;
    let incumbent = leaders.of(log);
    let reason: string | undefined;
    const responded = new Set<NodeId>();
    while (!isOver()) {
      const survey = await this.#surveyStore(shard, to);
      if (isOver()) break;
      const primary = survey.findLatest('primary');
      const follower = survey.findFollower();
      const [best] = survey.candidates;
      const lost = survey.silent.find((node) => responded.has(node) && survey.mayBePrimary(node));
      for (const { node } of survey.candidates) responded.add(node);
      let expected = to;
      if (primary !== undefined && (to ?? primary.node) === primary.node) {
        if (to === undefined && primary.node === incumbent) throw reachablePrimaryError(shard.id, incumbent);
        if (await conditions.until(() => leaders.of(log) === primary.node, RETRY_MS)) return primary.node;
      } else if (primary !== undefined && to !== undefined) {
        reason = `${primary.node} stays, because ${to} ${survey.reports.has(to) ? 'has not caught up' : 'does not respond'}`;
        if (survey.findCandidate(to) !== undefined)
          this.#notify(primary.node, shard.id, { kind: 'hand-over', to, seen: primary });
      } else if (follower !== undefined) {
        reason = `${follower.node} still hears from ${String(follower.leader)}`;
      } else if (lost !== undefined && survey.findLatest('resigned') === undefined) {
        reason = `${lost} has stopped responding`;
      } else if (best === undefined) throw noCandidateError();
      else if (options.force === true || !(survey.mayLoseReplicated() || survey.wouldUndoFailover())) {
        incumbent = undefined;
        expected ??= best.node;
        reason = `${best.node} has not taken over`;
        logger.info({ group: shard.id, to: best.node, silent: survey.silent }, 'appointing a primary');
        await this.#appoint(survey, best, isOver, survey.mayLoseReplicated());
      } else if (survey.findLatest('resuming')?.isInDoubt !== false)
        throw lossyFailoverError(shard, survey.silent);
      const before = leaders.of(log);
      await conditions.until(() => (leaders.of(log) ?? before) !== before || isOver(), RETRY_MS);
      if (expected !== undefined && expected !== before && leaders.of(log) === expected) return expected;
    }
    throw noNewPrimaryError(shard.id, reason);
  }

  /** Nodes without a link get their time too, because this node's links may only be opening. */
  #surveyStore(shard: GroupDescription, to: NodeId | undefined): Promise<Survey> {
    const nodes = this.#host.known.current?.nodes.map(({ id }) => id) ?? [];
    return this.#poll(
      shard,
      nodes,
      () => SURVEY,
      (survey, waitedMs) => {
        const { reports, candidates, silent } = survey;
        if (reports.size === nodes.length) return true;
        const hasPrimary = survey.findLatest('primary') !== undefined;
        if (waitedMs < REPORT_TIMEOUT_MS) return hasPrimary && (to === undefined || reports.has(to));
        // If a member besides the primary is missing, it may be the only one that has acknowledged a write.
        const hasEnough = hasPrimary || candidates.length >= shard.members.length - 1;
        return hasEnough || !silent.some((node) => isLinked(this.#host, node));
      },
    );
  }

  async #appoint(
    survey: Survey,
    chosen: Candidate,
    isCancelled = (): boolean => false,
    isForced = false,
  ): Promise<void> {
    const { shard, reports } = survey;
    const epoch = survey.chooseEpochFor(chosen);
    if (!(await this.fence(survey, epoch)) || isCancelled()) return;
    const described = this.#host.epochs.describe(shard.id, epoch);
    // If the chosen member may lack entries although all have reported, the longest log belongs to a member that cannot lead.
    const isLossy = isForced || (chosen.isInDoubt && survey.silent.length === 0);
    const appointment = { ...described, base: chosen.end, isLossy };
    const witnesses = [...reports.keys()];
    // Fenced members have the epoch as their term. A witness whose disk is slow or full must not prevent a failover.
    const isStored = (report: ShardReport | undefined): boolean =>
      report !== undefined && Math.max(report.storedEpoch, report.member?.term ?? 0) >= epoch;
    const stored = await this.#poll(
      shard,
      witnesses,
      () => ({ kind: 'store', epoch: appointment }),
      (now, waitedMs) =>
        waitedMs >= REPORT_TIMEOUT_MS || witnesses.every((node) => isStored(now.reports.get(node))),
    );
    const seen = stored.findCandidate(chosen.node);
    if (seen?.term === epoch && stored.chooseEpochFor(seen) === epoch && !isCancelled())
      this.#notify(chosen.node, shard.id, { kind: 'lead', seen });
  }

  /** Resolves with whether all candidates have durably moved to the epoch, with the logs that they had reported. */
  async fence({ shard, candidates }: Survey, epoch: number): Promise<boolean> {
    invariant(
      candidates.every(({ term }) => term <= epoch),
      'a new epoch is not below a reported one',
    );
    const hasAgreed = (now: Survey, { node, end }: Candidate): boolean => {
      const member = now.findCandidate(node);
      return member?.term === epoch && member.end.term === end.term && member.end.index === end.index;
    };
    const isFenced = (now: Survey): boolean =>
      candidates.every((one) => hasAgreed(now, one) && now.findCandidate(one.node)?.isSynced === true);
    const hasFailed = (now: Survey, waitedMs: number): boolean =>
      candidates.some((one) =>
        now.reports.has(one.node) ? !hasAgreed(now, one) : waitedMs >= REPORT_TIMEOUT_MS,
      );
    const outcome = await this.#poll(
      shard,
      candidates.map(({ node }) => node),
      (to) => ({ kind: 'fence', epoch, seen: candidates.find(({ node }) => node === to)! }),
      (now, waitedMs) => isFenced(now) || hasFailed(now, waitedMs),
    );
    return isFenced(outcome);
  }

  tick(nowMs: number): void {
    const { known, self, epochs } = this.#host;
    const shard = known.current?.groups.find((one) => hasManualFailover(one) && one.members.includes(self));
    const replica = shard && this.#responder.findReplica(shard.id);
    if (shard === undefined || replica === undefined) return;
    // The primary may have been appointed before the level rose, or the stored epochs may have been damaged.
    epochs.note(epochs.describe(shard.id, replica.leader === undefined ? replica.logEnd.term : replica.term));
    const restart = replica.core.primary?.appointment?.lossyRestart;
    if (restart !== undefined)
      epochs.note({ ...epochs.describe(shard.id, restart.epoch), restarts: [restart] });
    if (this.#isChecking) return;
    if (replica.leader !== undefined) this.#nextCheckMs = 0;
    else if (nowMs >= this.#nextCheckMs) void this.#check(shard, replica);
  }

  /** Looks for a primary that needs no order, while this member knows none. */
  async #check(shard: GroupDescription, replica: DataReplica): Promise<void> {
    this.#isChecking = true;
    const seat = replica.core.primary?.appointment?.status.successorSeat;
    const member = seat === undefined ? undefined : replica.status().configuration.voters[seat];
    const successor = member === undefined ? undefined : replica.host.memberIds.getNodeId(member);
    if (successor === undefined) await this.#fillVacancy(shard, replica.memberLookup.successors);
    else await this.#completeHandOver(shard, replica, successor);
    this.#nextCheckMs =
      this.#host.clock.monotonicMs() + (successor === undefined ? VACANCY_CHECK_MS : RETRY_MS);
    this.#isChecking = false;
  }

  /** The successor has the whole log of this member, which was the primary, so these two need no other member. */
  async #completeHandOver(shard: GroupDescription, replica: DataReplica, successor: NodeId): Promise<void> {
    const { self, conditions } = this.#host;
    // The resignation goes out once it is durable, and changes what the successor reports.
    if (!(await conditions.until(() => replica.isSynced, REPORT_TIMEOUT_MS))) return;
    const survey = await this.#surveyNodes(shard, [self, successor]);
    const own = survey.reports.get(self)?.member;
    const [best] = survey.candidates;
    if (own?.role !== 'resigned' || !survey.reports.has(successor)) return;
    if (best !== undefined && survey.isLatest(own)) await this.#appoint(survey, best);
    else await this.#fillVacancy(shard, undefined);
  }

  /**
   * Takes over if no member is going to lead: the primary has lost its directory, or a takeover was interrupted. `survivors` are the
   * members that have kept their directories, if any has not.
   */
  async #fillVacancy(shard: GroupDescription, survivors: readonly NodeId[] | undefined): Promise<void> {
    const members = survivors ?? shard.members;
    if (!members.every((node) => isLinked(this.#host, node))) return;
    const survey = await this.#surveyNodes(shard, members);
    const [best] = survey.candidates;
    const isVacant = members.every((node) => {
      const role = survey.reports.get(node)?.member?.role;
      return !survey.silent.includes(node) && role !== 'primary' && role !== 'resuming';
    });
    if (!isVacant || survey.findFollower() !== undefined || (survey.isNew && survivors === undefined)) return;
    if (best?.node === this.#host.self) await this.#appoint(survey, best);
  }

  #surveyNodes(shard: GroupDescription, nodes: readonly NodeId[]): Promise<Survey> {
    return this.#poll(
      shard,
      nodes,
      () => SURVEY,
      ({ reports }, waitedMs) => reports.size === nodes.length || waitedMs >= REPORT_TIMEOUT_MS,
    );
  }

  async #poll(
    shard: GroupDescription,
    nodes: readonly NodeId[],
    buildRequest: (to: NodeId) => TakeoverRequest,
    isComplete: (survey: Survey, waitedMs: number) => boolean,
  ): Promise<Survey> {
    const { clock, known, conditions } = this.#host;
    const responses = new Map<NodeId, ShardReport>();
    const conclude = (): Survey => new Survey(shard, known.current?.buckets ?? [], responses);
    if (conditions.isStopped) return conclude();
    let waitedMs = 0;
    let checkedAtMs = clock.monotonicMs();
    await this.#polls.run(Number.POSITIVE_INFINITY, {
      responses,
      listRecipients: () => nodes,
      send: (to, id) => this.#send(to, shard.id, { id, content: buildRequest(to) }),
      isComplete: () => {
        waitedMs += Math.min(clock.monotonicMs() - checkedAtMs, LONGEST_TICK_MS);
        checkedAtMs = clock.monotonicMs();
        return waitedMs >= REPORT_TIMEOUT_MS + SLOW_REPORT_MS || isComplete(conclude(), waitedMs);
      },
    });
    return conclude();
  }

  /** Passes a later epoch on to the members of its shard, since a former primary may be cut off from all other nodes. */
  spread(epoch: ShardEpoch): void {
    for (const node of this.#findShard(epoch.group)?.members ?? [])
      if (node !== this.#host.self) this.#notify(node, epoch.group, { kind: 'store', epoch });
  }

  #notify(to: NodeId, group: number, content: TakeoverRequest): void {
    this.#send(to, group, { id: NO_RESPONSE, content });
  }

  #send(to: NodeId, group: number, message: TakeoverMessage): void {
    const { self, peers, driver, conditions } = this.#host;
    if (conditions.isStopped) return;
    if (to === self) {
      this.#handle(self, group, message);
      return;
    }
    const writer = peers.beginMessage(to, MESSAGE.takeover, group);
    if (writer === undefined) return;
    takeoverMessage.write(writer, message);
    peers.endMessage(to);
    driver.schedule();
  }

  receive(from: NodeId, group: number, body: Buffer): void {
    this.#handle(from, group, decode(takeoverMessage, body));
  }

  #handle(from: NodeId, group: number, { id, content }: TakeoverMessage): void {
    if (content.kind === 'report') this.#polls.receive(id, from, content);
    else if (this.#findShard(group) !== undefined) {
      this.#responder.execute(group, content);
      if (id !== NO_RESPONSE)
        this.#send(from, group, { id, content: { kind: 'report', ...this.#responder.report(group) } });
    }
  }
}
