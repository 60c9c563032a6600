/**
 * The releases that the other nodes run. Each hello names its sender's release. Before the level rises all nodes are asked again,
 * because a node may have been stopped for a downgrade since its hello.
 */
import { type Codec, decode, encode, f64, record, text, varint } from '../../base/encoding/codec.js';
import type { Release } from '../../base/levels.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { NodeDescription } from '../../cluster/map.js';
import type { Clock } from '../../env/env.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import { PeerPolls } from '../../peers/peer-polls.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';
import type { Driver } from '../../replication/driver.js';
import type { MessageReceiver } from '../../replication/runtime.js';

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
  readonly #own: { readonly report: ReleaseReport };
  readonly #heard = new Map<NodeId, Release>();
  readonly #polls: PeerPolls<ReleaseReport>;
  #pendingQuery: Promise<ReadonlyMap<NodeId, ReleaseReport>> | undefined;

  constructor(parts: PeerReleasesParts, own: { readonly report: ReleaseReport }) {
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
      send: (node, id) => this.#send(node, MESSAGE.releaseRequest, encode(REQUEST, { id })),
    });
    return responses;
  }

  receive(from: NodeId, kind: MessageKind, _group: number, body: Buffer): void {
    if (kind === MESSAGE.releaseRequest) {
      this.#send(
        from,
        MESSAGE.releaseReply,
        encode(RESPONSE, { ...decode(REQUEST, body), ...this.#own.report }),
      );
      return;
    }
    const { id, ...report } = decode(RESPONSE, body);
    this.#heard.set(from, report);
    this.#polls.receive(id, from, report);
  }

  #send(to: NodeId, kind: MessageKind, body: Buffer): void {
    this.#parts.peers.sendMessage(to, kind, 0, body);
    this.#parts.driver.schedule();
  }
}
