/**
 * The releases that the other nodes run. Each hello names its sender's release. Before the level rises all nodes are asked again,
 * because a node may have been stopped for a downgrade since its hello. The response also has the node's credentials.
 */
import {
  type Codec,
  decode,
  encode,
  f64,
  flag,
  listOf,
  pair,
  record,
  text,
  varint,
} from '../../base/encoding/codec.js';
import type { Release } from '../../base/levels.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { NodeDescription } from '../../cluster/map.js';
import type { Clock } from '../../env/env.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { CredentialsReport } from '../../peers/peer-credentials.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import { PeerPolls } from '../../peers/peer-polls.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';
import type { Driver } from '../../replication/driver.js';
import type { MessageReceiver } from '../../replication/runtime.js';
import type { MemberCredentials } from './member-credentials.js';

/** A node that has not responded within this time counts as down. */
const RESPONSE_TIMEOUT_MS = 2000;
/** The retry interval. A closed link reopens within this time. */
const RETRY_MS = 500;

export interface ReleaseReport extends Release {
  /**
   * How much longer the node wants the level to stay, so that it can still be downgraded. Infinite means until an operator raises
   * it.
   */
  readonly keepsLevelMs: number;
}

const REQUEST: Codec<{ readonly id: number }> = record({ id: varint });
const RESPONSE: Codec<ReleaseReport & { readonly id: number }> = record({
  id: varint,
  version: text,
  lowestLevel: varint,
  highestLevel: varint,
  keepsLevelMs: f64,
});

/** This group number marks a request for the credentials too, and a response that has them. 0.9 ignores it, and responds without. */
const WITH_CREDENTIALS = 1;
/** Below its level it goes only to a node that has asked for it. @level 6 */
const RESPONSE_WITH_CREDENTIALS = pair(
  RESPONSE,
  record<CredentialsReport>({
    isTrusted: flag,
    isExposed: flag,
    hasCertificate: flag,
    fingerprints: listOf(text),
  }),
);

interface OwnReports {
  readonly report: ReleaseReport;
  readonly credentials: Pick<MemberCredentials, 'report' | 'note'>;
}

export interface PeerReleasesParts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly self: NodeId;
  readonly peers: Pick<PeerHub, 'boot' | 'sendMessage'>;
  readonly known: Pick<KnownMap, 'current'>;
  readonly conditions: Pick<ConditionWaiter, 'until'>;
  readonly driver: Pick<Driver, 'schedule'>;
}

export class PeerReleases implements MessageReceiver {
  readonly messageKinds: readonly MessageKind[] = [MESSAGE.releaseRequest, MESSAGE.releaseReply];
  readonly #parts: PeerReleasesParts;
  readonly #own: OwnReports;
  readonly #heard = new Map<NodeId, Release>();
  readonly #polls: PeerPolls<ReleaseReport>;
  #pendingQuery: Promise<ReadonlyMap<NodeId, ReleaseReport>> | undefined;

  constructor(parts: PeerReleasesParts, own: OwnReports) {
    this.#parts = parts;
    this.#own = own;
    this.#polls = new PeerPolls(parts, RETRY_MS);
  }

  /** Returns the release that a node last reported, or undefined if it has not been heard from since this node started. */
  of(node: NodeId): Release | undefined {
    return node === this.#parts.self ? this.#own.report : this.#heard.get(node);
  }

  note({ id, release }: Pick<NodeDescription, 'id' | 'release'>): void {
    if (release !== undefined) this.#heard.set(id, release);
  }

  /** Queries all nodes of the map. Resolves with the responses that arrive in time, and with this node's own. */
  queryAll(): Promise<ReadonlyMap<NodeId, ReleaseReport>> {
    this.#pendingQuery ??= this.#query().finally(() => {
      this.#pendingQuery = undefined;
    });
    return this.#pendingQuery;
  }

  async #query(): Promise<ReadonlyMap<NodeId, ReleaseReport>> {
    const { self, known } = this.#parts;
    const responses = new Map([[self, this.#own.report]]);
    await this.#polls.run(RESPONSE_TIMEOUT_MS, {
      responses,
      listRecipients: () =>
        (known.current?.nodes ?? []).map(({ id }) => id).filter((node) => !responses.has(node)),
      send: (node, id) => this.#send(node, MESSAGE.releaseRequest, WITH_CREDENTIALS, encode(REQUEST, { id })),
    });
    return responses;
  }

  receive(from: NodeId, kind: MessageKind, group: number, body: Buffer): void {
    if (kind === MESSAGE.releaseRequest) {
      const response = { ...decode(REQUEST, body), ...this.#own.report };
      const bytes =
        group === WITH_CREDENTIALS
          ? encode(RESPONSE_WITH_CREDENTIALS, [response, this.#own.credentials.report()])
          : encode(RESPONSE, response);
      this.#send(from, MESSAGE.releaseReply, group, bytes);
      return;
    }
    const [{ id, ...report }, credentials] =
      group === WITH_CREDENTIALS
        ? decode(RESPONSE_WITH_CREDENTIALS, body)
        : [decode(RESPONSE, body), undefined];
    this.#own.credentials.note(from, credentials);
    this.#heard.set(from, report);
    this.#polls.receive(id, from, report);
  }

  #send(to: NodeId, kind: MessageKind, group: number, body: Buffer): void {
    this.#parts.peers.sendMessage(to, kind, group, body);
    this.#parts.driver.schedule();
  }
}
