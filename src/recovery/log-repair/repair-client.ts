/**
 * Communicates with other nodes on behalf of a node whose log has lost records. It asks them for their records, and gives them
 * its own, because they may have lost some too. It does not take part in anything else, and sends no vote and no acknowledgement.
 */
import { decode, encode } from '../../base/encoding/codec.js';
import { LIMITS } from '../../base/limits.js';
import type { ClusterMap, NodeDescription } from '../../cluster/map.js';
import { encodeMap } from '../../cluster/map-codec.js';
import type { Env, Timer } from '../../env/env.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { Hello } from '../../peers/hello.js';
import type { PeerCredentials } from '../../peers/peer-credentials.js';
import { PeerHub } from '../../peers/peer-hub.js';
import { createProcessIds, PeerRequests } from '../../peers/peer-requests.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { TermSpan } from '../../protocol/raft/log-summary.js';
import {
  type LogReply,
  type LogSource,
  logReply,
  logRequest,
  respondToLogRequest,
} from '../../replication/log/transfer/log-exchange.js';

const RESPONSE_TIMEOUT_MS = 2000;
const TICK_MS = 20;

/** No other node can have seen this start, because it has not been recorded yet. */
const NO_START = { number: 0, ids: '00000000' };

export interface RepairClientOptions {
  readonly env: Env;
  readonly self: NodeDescription;
  /** The newest map that this node has stored. */
  readonly map: ClusterMap;
  /** The settings that nodes compare in their handshake (`Topology.settings`). */
  readonly settings: string;
  /** Possible addresses of nodes that have moved. */
  readonly elsewhere: readonly string[];
  readonly credentials: PeerCredentials;
  readonly source: LogSource;
}

interface PendingRequest {
  readonly node: NodeId;
  readonly group: number;
  readonly span: TermSpan | undefined;
  readonly respond: (given: LogReply | undefined) => void;
}

export class RepairClient {
  readonly #options: RepairClientOptions;
  readonly #hub: PeerHub;
  /** The encoded map. */
  readonly #mapText: string;
  readonly #requests: PeerRequests<PendingRequest>;
  #ticking: Timer | undefined;

  constructor(options: RepairClientOptions) {
    const { env, self, map, credentials } = options;
    this.#options = options;
    this.#mapText = encodeMap(map).toString('utf8');
    this.#hub = new PeerHub(
      env,
      self.id,
      self.incarnation,
      {
        hello: (_, wantsResponse) => this.#hello(wantsResponse),
        helloMap: () => this.#mapText,
        onHello: ({ clusterName }) => clusterName === map.clusterName,
        knows: (node, incarnation) =>
          map.nodes.some((known) => known.id === node && known.incarnation === incarnation),
        onMessage: (from, kind, group, body) => this.#receive(from, kind, group, body),
        onNewerEpoch: () => {},
        onPeerUp: () => {},
        onPeerDead: () => {},
      },
      { credentials, hasConfiguredUsers: false, getMap: () => map },
    );
    this.#requests = new PeerRequests({
      clock: env.clock,
      timers: env.clock,
      nextId: createProcessIds(this.#hub.boot),
      send: (id, { node, group, span }) => {
        this.#send(node, MESSAGE.logRequest, group, encode(logRequest, { id, span }));
        // A request that was not sent waits for its deadline too, which paces the caller's retries.
        return true;
      },
      onFailure: ({ respond }) => respond(undefined),
    });
  }

  async open(address: string): Promise<void> {
    const { map, elsewhere } = this.#options;
    await this.#hub.listen(address);
    this.#hub.setCluster(map.clusterId, map.epoch);
    this.#hub.setPeers(map.nodes, elsewhere);
    this.#tick();
  }

  /** Requests a summary of a group's log (`RaftLogSummary`), or entries, from one node. Resolves to undefined when it does not respond. */
  request(node: NodeId, group: number, span?: TermSpan): Promise<LogReply | undefined> {
    return new Promise((respond) => {
      this.#requests.start({ node, group, span, respond }, RESPONSE_TIMEOUT_MS, node);
    });
  }

  isConnected(node: NodeId): boolean {
    return this.#hub.connected(node);
  }

  async close(): Promise<void> {
    this.#ticking?.cancel();
    this.#requests.stop();
    await this.#hub.close();
  }

  #tick(): void {
    this.#hub.tick(this.#options.env.clock.monotonicMs());
    this.#hub.flush();
    this.#ticking = this.#options.env.clock.setTimer(TICK_MS, () => this.#tick());
  }

  #send(to: NodeId, kind: MessageKind, group: number, body: Buffer): void {
    if (body.length > LIMITS.maxFrameBytes) this.#hub.sendLarge(to, kind, group, [body]);
    else this.#hub.sendMessage(to, kind, group, body);
    this.#hub.flush();
  }

  #receive(from: NodeId, kind: MessageKind, group: number, body: Buffer): void {
    if (kind === MESSAGE.logRequest) {
      this.#send(from, MESSAGE.logReply, group, respondToLogRequest(this.#options.source, group, body));
      return;
    }
    if (kind !== MESSAGE.logReply) return;
    const given = decode(logReply, body);
    this.#requests.take(given.id, from)?.respond(given);
  }

  #hello(wantsResponse: boolean): Hello {
    const { self, map, settings, elsewhere } = this.#options;
    return {
      clusterName: map.clusterName,
      map: this.#mapText,
      node: self,
      join: elsewhere,
      settings,
      wantsAnswer: wantsResponse,
      knownIncarnation: '',
      starts: NO_START,
    };
  }
}
