/**
 * Collects reports from all nodes for the one that displays the cluster: the dashboard and `quoin top` talk to a single node,
 * which queries the others. Reports are only made and sent on request.
 *
 * The server that displays the reports also writes them. Here they are opaque JSON, so nodes of different versions understand
 * each other as far as they can.
 */
import { type Codec, decode, encode, record, rest, varint } from '../../base/encoding/codec.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { Clock } from '../../env/env.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { Membership } from '../../peers/membership.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import { PeerPolls } from '../../peers/peer-polls.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';
import type { Driver } from '../../replication/driver.js';
import type { MessageReceiver } from '../../replication/runtime.js';

/** A node that has not responded within this time counts as silent. */
const RESPONSE_TIMEOUT_MS = 2000;
/** The retry interval. A closed link reopens within this time. */
const RETRY_MS = 500;
/** No poll has this id. */
const NOTICE_ID = 0;

export interface ReportsHost {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly self: NodeId;
  readonly peers: Pick<PeerHub, 'boot' | 'sendMessage' | 'sendLarge'>;
  readonly known: Pick<KnownMap, 'current'>;
  readonly membership: Pick<Membership, 'reachable'>;
  readonly conditions: Pick<ConditionWaiter, 'until'>;
  readonly driver: Pick<Driver, 'schedule'>;
}

/** `json` is the subject of the report in a request, and the report in a response. */
const message: Codec<{ readonly id: number; readonly json: Buffer }> = record({ id: varint, json: rest });

export class Reports implements MessageReceiver {
  readonly messageKinds: readonly MessageKind[] = [MESSAGE.reportRequest, MESSAGE.reportReply];
  /** Writes this node's report. While it is undefined, the node does not respond to report requests. */
  write: ((about: string) => string) | undefined;
  /** Writers for requests with exactly this text. They take precedence over `write`. */
  readonly writers = new Map<string, () => string | Promise<string>>();
  /** Responds to the notices of other nodes, and receives their responses. Without it, a notice counts as a request for a report. */
  noticeHandler:
    | { respond(from: NodeId, json: string): string; receive(from: NodeId, json: string): void }
    | undefined;
  readonly #host: ReportsHost;
  readonly #polls: PeerPolls<string>;

  constructor(host: ReportsHost) {
    this.#host = host;
    this.#polls = new PeerPolls(host, RETRY_MS);
  }

  /** Queries all other reachable nodes, or those of `among`. Resolves to the responses that arrive in time. Rejects with OVERLOADED. */
  async queryAll(about: string, among?: readonly NodeId[]): Promise<ReadonlyMap<NodeId, string>> {
    const { self, known, membership } = this.#host;
    if (this.#polls.size >= LIMITS.maxReportRequests)
      throw new QuoinError('OVERLOADED', 'too many requests wait for the reports of other nodes');
    const responses = new Map<NodeId, string>();
    const json = Buffer.from(about);
    const nodes = (among ?? known.current?.nodes.map((node) => node.id) ?? []).filter(
      (node) => node !== self,
    );
    await this.#polls.run(RESPONSE_TIMEOUT_MS, {
      responses,
      listRecipients: () => nodes.filter((node) => !responses.has(node) && membership.reachable(node)),
      send: (node, id) => this.#send(node, MESSAGE.reportRequest, encode(message, { id, json })),
    });
    return responses;
  }

  /** Sends a request once, and keeps no state for it. */
  sendNotice(to: NodeId, json: string): void {
    this.#send(to, MESSAGE.reportRequest, encode(message, { id: NOTICE_ID, json: Buffer.from(json) }));
  }

  receive(from: NodeId, kind: MessageKind, _group: number, body: Buffer): void {
    const { id, json } = decode(message, body);
    const handler = id === NOTICE_ID ? this.noticeHandler : undefined;
    if (kind === MESSAGE.reportReply) {
      if (handler === undefined) this.#polls.receive(id, from, json.toString());
      else handler.receive(from, json.toString());
    } else {
      const about = json.toString();
      const report = handler?.respond(from, about) ?? this.writers.get(about)?.() ?? this.write?.(about);
      const respond = (text: string): void =>
        this.#send(from, MESSAGE.reportReply, encode(message, { id, json: Buffer.from(text) }));
      if (typeof report === 'string') respond(report);
      else void report?.then(respond);
    }
  }

  #send(to: NodeId, kind: MessageKind, body: Buffer): void {
    const { peers, driver } = this.#host;
    if (body.length > LIMITS.maxFrameBytes) peers.sendLarge(to, kind, 0, [body]);
    else peers.sendMessage(to, kind, 0, body);
    driver.schedule();
  }
}
