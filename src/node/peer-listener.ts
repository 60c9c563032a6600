/** Handles the events of the node's links: peers that connect, introduce themselves and disappear, and their messages. */

import { DecodeError } from '../base/encoding/bytes.js';
import { asError, QuoinError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import { splitAddress } from '../base/network/address.js';
import type { ClusterMap, NodeDescription } from '../cluster/map.js';
import { encodeMap } from '../cluster/map-codec.js';
import type { MessageKind } from '../peers/frame.js';
import type { Hello } from '../peers/hello.js';
import type { Membership } from '../peers/membership.js';
import type { PeerHandlers } from '../peers/peer-hub.js';
import type { NodeId } from '../protocol/log-core.js';
import type { Driver } from '../replication/driver.js';
import type { Leaders } from '../replication/log/leadership/leaders.js';
import type { ShardEpochs } from '../replication/log/primary/failover/shard-epochs.js';
import type { ReplicationRuntime } from '../replication/runtime.js';
import type { Backups } from '../services/backup/index.js';
import { describeFrameVersion } from '../services/levels/earlier-releases.js';
import {
  agreesWithHello,
  followFrame,
  isAtItsAddress,
  type LevelGateParts,
  refusesRelease,
} from '../services/levels/level-gate.js';
import type { Channels } from '../services/pubsub/channels.js';
import { secondProcess } from '../topology/managed/own-entry.js';
import type { Topology } from '../topology/topology.js';
import type { RollbackCheck } from './directory/rollback-check.js';
import type { Starts } from './directory/starts.js';
import type { LeaderGossip } from './leader-gossip.js';
import type { LifecycleControl } from './lifecycle-control.js';
import type { Links } from './links.js';
import type { PeerMessages } from './peer-messages.js';

/** Maximum number of impostors that are logged. */
const MAX_LOGGED_IMPOSTORS = 100;

interface PeerListenerParts extends LevelGateParts {
  readonly topology: Topology;
  readonly rollbackCheck: RollbackCheck;
  readonly messages: PeerMessages;
  readonly runtimes: readonly ReplicationRuntime[];
  readonly membership: Membership;
  readonly leaders: Leaders;
  readonly epochs: ShardEpochs;
  readonly leaderGossip: LeaderGossip;
  readonly isIdle: boolean;
  readonly driver: Driver;
  readonly backups: Backups;
  readonly channels: Channels;
  readonly links: Links;
}

export interface PeerListenerOptions {
  readonly self: NodeDescription;
  readonly clusterName: string;
  readonly starts: Starts;
  readonly logger: Logger;
}

export class PeerListener implements PeerHandlers {
  /** The parts are looked up when an event occurs, because the links are created before most of them. */
  readonly #parts: PeerListenerParts;
  readonly #lifecycle: LifecycleControl;
  readonly #options: PeerListenerOptions;
  /** Impostors that were already logged. */
  readonly #impostors = new Set<string>();
  /** The hosts of callers without a proof that were already logged. */
  readonly #unproved = new Set<string>();
  /** The encoded map, which every new link starts with. It is kept because encoding a large map takes long. */
  #encoded: { readonly map: ClusterMap; readonly text: string } | undefined;

  constructor(parts: PeerListenerParts, lifecycle: LifecycleControl, options: PeerListenerOptions) {
    this.#parts = parts;
    this.#lifecycle = lifecycle;
    this.#options = options;
  }

  hello(peer: NodeId | undefined, wantsResponse: boolean): Hello {
    const {
      known,
      topology,
      rollbackCheck,
      level,
      clusterLevel: { credentials },
    } = this.#parts;
    const { self, clusterName, starts } = this.#options;
    return {
      clusterName,
      map: this.helloMap(),
      node: self,
      level: level.inUse,
      join: topology.contacts,
      settings: topology.settings,
      wantsAnswer: wantsResponse,
      knownIncarnation: peer === undefined ? '' : known.getIncarnation(peer),
      entryRefusal:
        peer === undefined ? undefined : (credentials.getRejection(peer) ?? topology.getEntryRejection(peer)),
      vote: topology.foundingVote,
      starts: starts.line,
      testimony: peer === undefined ? undefined : rollbackCheck.buildObservations(peer),
      epochs: this.#parts.epochs.list(),
      credentials: credentials.report(self.incarnation),
    };
  }

  helloMap(): string {
    const map = this.#parts.known.current ?? this.#lifecycle.storedMap;
    if (map === undefined) return '';
    if (this.#encoded?.map !== map) this.#encoded = { map, text: encodeMap(map).toString('utf8') };
    return this.#encoded.text;
  }

  onIntroduced({ node, credentials }: Hello, isParticipating: boolean): void {
    if (isParticipating) this.#parts.clusterLevel.credentials.note(node.id, credentials);
    if (isParticipating || isAtItsAddress(this.#parts.known.current, node))
      this.#parts.clusterLevel.releases.note(node);
  }

  refusesSender({ clusterName, node }: Hello): boolean {
    return clusterName === this.#options.clusterName && refusesRelease(this.#parts, this.#lifecycle, node);
  }

  wantsForeignMap(node: NodeDescription): boolean {
    return this.#parts.topology.wantsForeignMap?.(node) === true;
  }

  onHello(hello: Hello, isParticipating: boolean): boolean {
    const { clusterName } = this.#options;
    if (
      hello.clusterName === clusterName &&
      !agreesWithHello(this.#parts, this.#lifecycle, hello, isParticipating)
    )
      return hello.wantsAnswer || hello.wantsMap === true;
    try {
      return this.#receiveHello(hello, isParticipating);
    } catch (error) {
      if (!(error instanceof QuoinError) || error.code !== 'LOG_TOO_NEW') throw error;
      this.#lifecycle.fail(error);
      return false;
    }
  }

  #receiveHello(hello: Hello, isParticipating: boolean): boolean {
    const { known, topology, rollbackCheck } = this.#parts;
    const { self, clusterName, logger } = this.#options;
    if (known.current !== undefined && hello.clusterName === clusterName) {
      const { credentials } = this.#parts.clusterLevel;
      if (hello.map === '' && !credentials.admits(hello)) return true;
      const loss = rollbackCheck.receive(hello, isParticipating);
      if (loss !== undefined) {
        this.#lifecycle.fail(loss);
        return false;
      }
      // A copy of this store that runs at other addresses has other primaries.
      if (isAtItsAddress(known.current, hello.node))
        for (const epoch of hello.epochs ?? []) this.#parts.epochs.note(epoch);
      if (hello.node.id === self.id && hello.node.incarnation === self.incarnation) {
        logger.warn(
          { address: hello.node.grpc },
          'a second process has the id and the data of this node; it is refused: stop the duplicate',
        );
      }
    }
    return topology.receiveHello(hello);
  }

  onUnreachable(address: string): void {
    this.#parts.rollbackCheck.unreachable(address);
  }

  knows(node: NodeId, incarnation: string): boolean {
    return this.#parts.known.knows(node, incarnation);
  }

  onMessage(from: NodeId, kind: MessageKind, group: number, body: Buffer): void {
    // The error is handled here to avoid a closure for each message.
    try {
      this.#parts.messages.dispatch(from, kind, group, body);
    } catch (error) {
      this.#failUnlessUnreadable(error);
    }
  }

  onNewerEpoch(from: NodeId, epoch: number): void {
    const { known } = this.#parts;
    // The map may have arrived already, and wait for the disk.
    if (epoch > known.epoch && epoch <= known.latestEpoch) return;
    this.#parts.topology.newerMapSeen(from);
  }

  onHigherLevel(from: NodeId, level: number): boolean {
    return followFrame(this.#parts, this.#lifecycle, from, level);
  }

  onPeerUp(peer: NodeId): void {
    this.#lifecycle.noteActivity();
    const { runtimes, membership, leaders, driver, backups, channels } = this.#parts;
    this.#guard(() => {
      this.#options.logger.debug({ peer }, 'peer connected');
      membership.peerUp(peer);
      for (const runtime of runtimes) {
        runtime.peerReset(peer);
        runtime.setReachable(peer, membership.reachable(peer));
      }
      backups.peerReset(peer);
      leaders.announce([peer]);
      this.#parts.leaderGossip.peerUp(peer);
      channels.peerUp(peer);
      driver.schedule();
    });
  }

  onPeerDown(peer: NodeId): void {
    this.#lifecycle.noteActivity();
    this.#guard(() => {
      for (const runtime of this.#parts.runtimes) runtime.peerDown(peer);
      this.#parts.backups.peerReset(peer);
      this.#parts.channels.peerDown(peer);
    });
  }

  onPeerDead(peer: NodeId, isReplaced: boolean): void {
    this.#lifecycle.noteActivity();
    this.#guard(() => {
      this.#options.logger.warn(
        { peer },
        'peer is gone: its process has ended; start it again, unless it has restarted or was removed',
      );
      this.#parts.membership.peerDead(peer, isReplaced);
      for (const runtime of this.#parts.runtimes) runtime.peerDead(peer);
    });
  }

  missingMs(peer: NodeId): number {
    return this.#parts.membership.missingMs(peer);
  }

  isIdle(): boolean {
    return this.#parts.isIdle;
  }

  onLinksChanged(): void {
    this.#parts.links.changed();
  }

  onPeerUnreached(peer: NodeId, problem: string): void {
    this.#options.logger.warn(
      { peer, problem },
      'peer is not reached: check that it runs, and that its gRPC port is reachable from here',
    );
  }

  onDetour(peer: NodeId, relay: NodeId | undefined): void {
    const { logger } = this.#options;
    if (relay === undefined) logger.info({ peer }, 'peer is no longer reached through another node');
    else
      logger.warn(
        { peer, relay },
        'the link to this peer does not work: it is reached through another node, which adds latency; check the network',
      );
  }

  onPeerMoved(peer: NodeId, address: string, mapAddress: string): void {
    this.#options.logger.info(
      { peer, address, mapAddress },
      'peer has another address than in the cluster map',
    );
  }

  onRivalRefused(peer: NodeId, address: string | undefined): void {
    this.#options.logger.warn(
      { peer, address },
      'a second process with the id and the data of this peer was refused, because the first still runs: stop the duplicate',
    );
  }

  onImpostor(node: NodeId, address: string): void {
    const { host } = splitAddress(address);
    const impostor = `${node} ${host}`;
    if (this.#impostors.has(impostor) || this.#impostors.size >= MAX_LOGGED_IMPOSTORS) return;
    this.#impostors.add(impostor);
    this.#options.logger.error(
      { peer: node, host },
      'a process that claims to be this peer was refused: its certificate does not name it; check security.tls.cert on that host',
    );
  }

  onUnproved(address: string): void {
    const { host } = splitAddress(address);
    if (this.#unproved.has(host) || this.#unproved.size >= MAX_LOGGED_IMPOSTORS) return;
    this.#unproved.add(host);
    this.#options.logger.warn(
      { host },
      'a process that calls as a peer was refused, because it has not proved cluster.secret: give it and this node the same one, or certificates from `quoin init`',
    );
  }

  onOtherVersion(address: string, frameVersion: number): void {
    this.#parts.clusterLevel.earlierReleases.met(address, describeFrameVersion(frameVersion));
  }

  onRefused(by: NodeId, reason: string): void {
    this.#lifecycle.fail(secondProcess(`${by} refuses node '${this.#options.self.id}': ${reason}`));
  }

  onPulseFailure({ message }: Error): void {
    this.#options.logger.warn(
      { error: message },
      'the pulse thread does not run: a long command or script on this node can cause an election; fix the reported cause, then restart the node',
    );
  }

  #guard(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#failUnlessUnreadable(error);
    }
  }

  /** Fails the node with the error as its reason, so that a damaged record or a broken invariant does not crash the whole process. */
  #failUnlessUnreadable(error: unknown): void {
    // Unreadable bytes from a peer are an error of the link, not of the node.
    if (error instanceof DecodeError) throw error;
    this.#lifecycle.fail(asError(error));
  }
}
