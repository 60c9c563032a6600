/**
 * After a hang, a node asks the leader of each log whether that went on without it (`silent-senders.ts`). If the leader has hung too,
 * no client can have written through another node. The request travels outside the route, whose writes wait for the response.
 *
 * Invariant: the delay of a response only shortens the contact that it reports.
 */
import { type Codec, decode, encode, variants, varint } from '../../../base/encoding/codec.js';
import type { Env } from '../../../env/env.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { PeerHub } from '../../../peers/peer-hub.js';
import { createProcessIds, PeerRequests } from '../../../peers/peer-requests.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { Driver } from '../../driver.js';
import type { DataReplica } from '../replica/data-replica.js';
import type { SilentSenders } from './silent-senders.js';

type ContactMessage =
  | { readonly kind: 'request'; readonly id: number }
  | { readonly kind: 'response'; readonly id: number; readonly contactMs: number };

/** @level 5 */
const CONTACT_MESSAGE: Codec<ContactMessage> = variants('kind', {
  request: [1, { id: varint }],
  response: [2, { id: varint, contactMs: varint }],
});

interface ContactQuery {
  readonly leader: NodeId;
  readonly logNumber: number;
  /** Receives the time since which the leader has not missed this node, which is infinite if that is unknown. */
  readonly onResult: (contactSinceMs: number) => void;
}

interface ContactQueriesHost {
  readonly env: Pick<Env, 'clock'>;
  readonly peers: Pick<PeerHub, 'boot' | 'sendMessage' | 'hasDirectLink'>;
  readonly driver: Pick<Driver, 'schedule'>;
  readonly timing: { readonly electionTimeoutMs: number };
}

export class ContactQueries {
  readonly #host: ContactQueriesHost;
  readonly #senders: SilentSenders;
  readonly #requests: PeerRequests<ContactQuery>;

  constructor(host: ContactQueriesHost, senders: SilentSenders) {
    const { env, peers } = host;
    this.#host = host;
    this.#senders = senders;
    this.#requests = new PeerRequests({
      clock: env.clock.running,
      timers: env.clock,
      nextId: createProcessIds(peers.boot),
      send: (id, { leader, logNumber }) =>
        peers.hasDirectLink(leader) && this.#send(leader, logNumber, { kind: 'request', id }),
      onFailure: ({ onResult }) => onResult(Number.POSITIVE_INFINITY),
    });
  }

  start(query: ContactQuery): void {
    this.#requests.start(query, this.#host.timing.electionTimeoutMs, query.leader);
  }

  receive(from: NodeId, logNumber: number, replica: DataReplica | undefined, body: Buffer): void {
    const { env, peers } = this.#host;
    const nowMs = env.clock.monotonicMs();
    const message = decode(CONTACT_MESSAGE, body);
    if (message.kind === 'response') {
      this.#requests.take(message.id, from)?.onResult(nowMs - message.contactMs);
      return;
    }
    // Where all members propose, others may have written. A relay may have delivered the peer's old frames during its hang.
    const canTell = replica?.leading === true && !replica.acceptsAlways && peers.hasDirectLink(from);
    const contactMs = canTell ? Math.floor(this.#senders.measureContact(from, nowMs)) : 0;
    this.#send(from, logNumber, { kind: 'response', id: message.id, contactMs });
  }

  #send(to: NodeId, logNumber: number, message: ContactMessage): boolean {
    this.#host.driver.schedule();
    return this.#host.peers.sendMessage(to, MESSAGE.contact, logNumber, encode(CONTACT_MESSAGE, message));
  }

  stop(): void {
    this.#requests.stop();
  }
}
