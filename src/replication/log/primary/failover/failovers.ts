/**
 * Makes another node the primary of a group when an operator orders it. Any node accepts the order and forwards it. Shards with
 * manual failover use `takeovers.ts`, and the messages here serve groups with elections.
 *
 * Invariant: a primary that can be reached hands over, and loses nothing. One that is gone, or has lost its state, is replaced by an
 * election first, whose winner hands over to the requested member.
 */
import { type Codec, decode, text, variants, varint } from '../../../../base/encoding/codec.js';
import { QuoinError } from '../../../../base/errors.js';
import { keepsLogsFor } from '../../../../cluster/logs.js';
import { type GroupDescription, hasManualFailover } from '../../../../cluster/map.js';
import { MESSAGE, type MessageKind } from '../../../../peers/frame.js';
import type { LastEntry, NodeId } from '../../../../protocol/log-core.js';
import type { MessageReceiver } from '../../../runtime.js';
import { toLogNumber } from '../../log-protocol.js';
import { PRIMARY } from '../primary-protocol.js';
import { resignWhenCaughtUp } from './hand-over.js';
import {
  type FailoverOptions,
  type FailoversHost,
  isLinked,
  PRIMARY_CHANGE_MS,
  REPORT_TIMEOUT_MS,
} from './host.js';
import { noNewPrimaryError, reachablePrimaryError } from './rejections.js';
import { Takeovers } from './takeovers.js';

/** Commands and responses about the log whose number the message contains. */
type FailoverMessage =
  /** Only nodes below level 5 sent this. It keeps its number. */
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

interface StateRequest {
  readonly log: number;
  readonly member: NodeId;
  hasState?: boolean;
}

export class Failovers implements MessageReceiver {
  readonly messageKinds = [MESSAGE.failover, MESSAGE.takeover];
  readonly takeovers: Takeovers;
  readonly #host: FailoversHost;
  /** Orders can overlap, so one log can have several requests. */
  readonly #requests = new Set<StateRequest>();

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
    if (hasManualFailover(description)) return await this.takeovers.order(description, to, options);
    const log = toLogNumber(PRIMARY, group);
    const current = this.#host.leaders.of(log);
    const isUp = current !== undefined && this.#isUp(current);
    if (!isUp || (await this.#lacksState(log, current))) {
      const isNew = (node: NodeId): boolean => node !== current || (!isUp && this.#isUp(node));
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
    this.takeovers.tick(nowMs);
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

  async #lacksState(log: number, member: NodeId): Promise<boolean> {
    const request: StateRequest = { log, member };
    this.#requests.add(request);
    this.#send(member, log, { kind: 'log-end-wanted' });
    await this.#host.conditions.until(() => request.hasState !== undefined, REPORT_TIMEOUT_MS);
    this.#requests.delete(request);
    return request.hasState === false;
  }

  #send(to: NodeId, log: number, message: FailoverMessage): void {
    const { self, peers } = this.#host;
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
    if (kind === 'log-end' || kind === 'no-state') {
      for (const request of this.#requests)
        if (request.log === log && request.member === from) request.hasState = kind === 'log-end';
      return;
    }
    const replica = this.#host.logs.data(log);
    if (replica === undefined || replica.failed) return;
    const end = replica.state.copyEnd;
    if (kind === 'log-end-wanted')
      this.#send(from, log, end === undefined ? { kind: 'no-state' } : { kind: 'log-end', ...end });
    else if (kind === 'hand-over' && end !== undefined)
      void resignWhenCaughtUp(this.#host, replica, message.to, PRIMARY_CHANGE_MS);
  }
}
