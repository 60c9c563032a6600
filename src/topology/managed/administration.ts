/**
 * Sends changes of the cluster map to the leader of group 0 and retries them until it responds. Each has a request id by which
 * group 0 recognizes a retry, so retrying is safe.
 */

import type { UserDescription } from '../../access/user.js';
import { asError, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { KnownMap } from '../../cluster/known-map.js';
import { withoutRelease } from '../../cluster/level-changes.js';
import type { GroupDescription, NodeDescription, OwnedSlots, SlotMigration } from '../../cluster/map.js';
import {
  type ArrivedSlots,
  checkAccepted,
  type FilledReport,
  type MapChange,
  type MapResponse,
  type MigrationReport,
  refused,
  unwrapBucket,
  unwrapGroup,
  unwrapLevel,
  unwrapMoves,
  unwrapNode,
  unwrapUser,
} from '../../cluster/map-change.js';
import type { Env } from '../../env/env.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { MESSAGE } from '../../peers/frame.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import { type PeerRequestFailure, PeerRequests } from '../../peers/peer-requests.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { MapDecider } from './map-replica.js';

const REPEAT_MS = 200;

interface WaitingChange extends Omit<AdministrationMessage, 'requestId'> {
  /** True once a node may have made the change. */
  sent: boolean;
  /** A stall counts for this limit. The caller may have gone on at another node, and a late change could undo newer ones. */
  readonly sendUntilMs: number;
  readonly settle: (response: MapResponse | QuoinError) => void;
}

interface AdministrationMessage {
  readonly requestId: string;
  readonly change: MapChange;
  /** For an admission: the epoch of the sender's map when the newcomer asked. A node of 0.9 neither sends nor reads it. */
  readonly requestEpoch?: number | undefined;
}

interface AdministrationReply {
  readonly requestId: string;
  readonly answer: MapResponse;
}

/** What the administration needs of the node. */
export interface AdministrationHost {
  readonly env: Env;
  readonly self: { readonly id: NodeId };
  readonly peers: PeerHub;
  readonly known: Pick<KnownMap, 'hasLeftAfter'>;
  /** The leader of group 0, as far as this node knows. */
  mapLeader(): NodeId | undefined;
}

function toError({ sent }: WaitingChange, failure: PeerRequestFailure): QuoinError {
  if (failure === 'stopped')
    return new QuoinError(sent ? 'OUTCOME_UNKNOWN' : 'SHUTTING_DOWN', 'the node is stopping');
  return sent
    ? new QuoinError('OUTCOME_UNKNOWN', 'the change of the cluster map was not confirmed in time')
    : new QuoinError(
        'NO_LEADER',
        'no member of the group that decides the cluster map could be reached in time',
      );
}

export class Administration {
  readonly #host: AdministrationHost;
  /** Changes the map when this node leads group 0. Undefined if the node is not a member of that group. */
  decider: MapDecider | undefined;
  readonly #requests: PeerRequests<WaitingChange, string>;

  constructor(host: AdministrationHost) {
    this.#host = host;
    this.#requests = new PeerRequests({
      clock: host.env.clock.running,
      resendMs: REPEAT_MS,
      nextId: () => host.env.random.hex(12),
      send: (requestId, waiting) => this.#send(requestId, waiting),
      onFailure: (waiting, failure) => waiting.settle(toError(waiting, failure)),
    });
  }

  /** Submits a change of a bucket. */
  submit(change: MapChange): Promise<BucketDescription> {
    return this.#submit(change, unwrapBucket);
  }

  /** Records a node's new incarnation; see the change `renew-node`. */
  renewNode(node: NodeDescription, replaces: string): Promise<NodeDescription> {
    return this.#submit({ change: 'renew-node', node, replaces }, unwrapNode);
  }

  addNode(node: NodeDescription, requestEpoch?: number): Promise<NodeDescription> {
    // The entry itself says that the node joined, because nodes in logs of earlier versions have joined without this mark.
    const joined = { ...withoutRelease(node), joined: true } as const;
    return this.#submit({ change: 'add-node', node: joined }, unwrapNode, requestEpoch);
  }

  removeNode(id: NodeId): Promise<NodeDescription> {
    return this.#submit({ change: 'remove-node', id }, unwrapNode);
  }

  giveUpNode(id: NodeId): Promise<NodeDescription> {
    return this.#submit({ change: 'give-up-node', id }, unwrapNode);
  }

  replaceNode(id: NodeId, by: NodeId): Promise<NodeDescription> {
    return this.#submit({ change: 'replace-node', id, by }, unwrapNode);
  }

  reportFilled(id: NodeId, report: FilledReport): Promise<NodeDescription> {
    return this.#submit({ change: 'replicas-filled', id, ...report }, unwrapNode);
  }

  settleGroup(group: number, epoch: number): Promise<GroupDescription> {
    return this.#submit({ change: 'settle-group', group, epoch }, unwrapGroup);
  }

  planSlots(owners: readonly OwnedSlots[], epoch?: number): Promise<readonly SlotMigration[]> {
    return this.#submit({ change: 'plan-slots', owners, epoch }, unwrapMoves);
  }

  pauseSlots(paused: boolean): Promise<readonly SlotMigration[]> {
    return this.#submit({ change: 'pause-slots', paused }, unwrapMoves);
  }

  async slotsMoved(slots: readonly ArrivedSlots[], replications: readonly string[]): Promise<void> {
    await this.#submit({ change: 'slots-moved', slots, replications }, unwrapMoves);
  }

  async reportSlots(report: MigrationReport): Promise<void> {
    await this.#submit(report, unwrapMoves);
  }

  raiseLevel(level: number): Promise<number> {
    return this.#submit({ change: 'raise-level', level }, unwrapLevel);
  }

  /** Submits a change whose result the caller reads from the map. */
  changeMap(change: MapChange): Promise<void> {
    return this.#submit(change, checkAccepted);
  }

  setUser(user: UserDescription): Promise<UserDescription> {
    return this.#submit({ change: 'change-users', user }, unwrapUser);
  }

  /** Resolves with one of the removed users. */
  removeUsers(removed: readonly string[]): Promise<UserDescription> {
    return this.#submit({ change: 'change-users', removed }, unwrapUser);
  }

  /** Records a node's new addresses. */
  moveNode(node: NodeDescription): Promise<NodeDescription> {
    return this.#submit({ change: 'move-node', node }, unwrapNode);
  }

  /** Records a node's configuration; see the change `configure-node`. */
  configureNode(node: NodeDescription): Promise<NodeDescription> {
    return this.#submit({ change: 'configure-node', node }, unwrapNode);
  }

  #submit<Result>(
    change: MapChange,
    unwrap: (response: MapResponse) => Result,
    requestEpoch?: number,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (this.#requests.size >= LIMITS.maxBuckets) {
        reject(new QuoinError('OVERLOADED', 'too many changes of the cluster map are in flight'));
        return;
      }
      const waiting: WaitingChange = {
        change,
        requestEpoch,
        sent: false,
        sendUntilMs: this.#host.env.clock.monotonicMs() + LIMITS.requestTimeoutMs,
        settle: (response) => {
          if (response instanceof QuoinError) reject(response);
          else {
            try {
              resolve(unwrap(response));
            } catch (error) {
              reject(asError(error));
            }
          }
        },
      };
      this.#requests.start(waiting, LIMITS.requestTimeoutMs);
    });
  }

  tick(nowMs: number): void {
    this.#requests.tick(this.#host.env.clock.running.at(nowMs));
  }

  stop(): void {
    this.#requests.stop();
  }

  /** Handles a peer's request for a change, as the leader of group 0. */
  receive(from: NodeId, body: Buffer): void {
    const message = JSON.parse(body.toString('utf8')) as AdministrationMessage;
    this.#propose(message, (response) => {
      const reply: AdministrationReply = { requestId: message.requestId, answer: response };
      this.#host.peers.sendMessage(
        from,
        MESSAGE.administrationReply,
        0,
        Buffer.from(JSON.stringify(reply), 'utf8'),
      );
    });
  }

  /**
   * Each member that hears a newcomer asks for its admission, and a late request would bring back a node that has left and
   * stopped. A node that still wants to join asks again.
   */
  #propose(
    { requestId, change, requestEpoch }: AdministrationMessage,
    respond: (response: MapResponse) => void,
  ): void {
    const isOutdated =
      change.change === 'add-node' &&
      requestEpoch !== undefined &&
      this.#host.known.hasLeftAfter(change.node.incarnation, requestEpoch);
    if (isOutdated) respond(refused('TIMEOUT', 'the node has left since it asked to join').answer);
    // After a refusal the requesting node retries, and by then there is a leader.
    else this.decider?.propose({ requestId, change, respond, refuse: () => {} });
  }

  receiveReply(body: Buffer): void {
    const { requestId, answer: response } = JSON.parse(body.toString('utf8')) as AdministrationReply;
    this.#requests.take(requestId)?.settle(response);
  }

  #send(requestId: string, waiting: WaitingChange): boolean {
    const message: AdministrationMessage = {
      requestId,
      change: waiting.change,
      requestEpoch: waiting.requestEpoch,
    };
    const leader = this.#host.mapLeader();
    if (leader === undefined || this.#host.env.clock.monotonicMs() >= waiting.sendUntilMs) return false;
    if (leader === this.#host.self.id) {
      waiting.sent = true;
      this.#propose(message, (response) => this.#requests.take(requestId)?.settle(response));
      return true;
    }
    const body = Buffer.from(JSON.stringify(message), 'utf8');
    if (!this.#host.peers.sendMessage(leader, MESSAGE.administration, 0, body)) return false;
    waiting.sent = true;
    this.#host.peers.flush();
    return true;
  }
}
