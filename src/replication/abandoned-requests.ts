/**
 * Spares a leader long work for requests whose replies no client will read. The node that has the client reports them, and the
 * leader drops those that it has not begun. A lost report only costs that work.
 */
import { type Codec, decode, encode, record, text, varint } from '../base/encoding/codec.js';
import type { CommandDefinition } from '../commands/definition.js';
import { ErrorReply } from '../keyspace/reply.js';
import type { RequestId } from '../keyspace/types.js';
import { MESSAGE, type MessageKind } from '../peers/frame.js';
import type { PeerHub } from '../peers/peer-hub.js';
import type { NodeId } from '../protocol/log-core.js';
import type { MessageReceiver } from './runtime.js';

/** Older reports are forgotten. This many long requests would block a node for many minutes. */
const MAX_REPORTS = 10_000;

type Report = Pick<RequestId, 'session' | 'sequence'>;

/** @level 3 */
const ABANDONED_REQUEST: Codec<Report> = record({ session: text, sequence: varint });

export const DROPPED_READ = ErrorReply.of('TIMEOUT', 'no answer in time');
/** An earlier attempt of the request may have been applied. */
export const DROPPED_WRITE = ErrorReply.of(
  'OUTCOME_UNKNOWN',
  'no answer in time; the write may have happened',
);

/** Returns whether a command reads, and may take longer the more data there is. */
export function isSlowRead({ isWrite, flags, estimateElements }: CommandDefinition): boolean {
  return !isWrite && (estimateElements !== undefined || !flags.includes('fast'));
}

const toName = ({ session, sequence }: Report): string => `${session} ${sequence}`;

export class AbandonedRequests implements MessageReceiver {
  readonly messageKinds: readonly MessageKind[] = [MESSAGE.abandoned];
  readonly #self: NodeId;
  readonly #peers: Pick<PeerHub, 'sendMessage'>;
  readonly #names = new Set<string>();

  constructor(self: NodeId, peers: Pick<PeerHub, 'sendMessage'>) {
    this.#self = self;
    this.#peers = peers;
  }

  /** Tells the node that holds a request, which may be this one. */
  report(holder: NodeId, request: Report): void {
    if (holder === this.#self) this.#add(request);
    else this.#peers.sendMessage(holder, MESSAGE.abandoned, 0, encode(ABANDONED_REQUEST, request));
  }

  receive(_from: NodeId, _kind: MessageKind, _group: number, body: Buffer): void {
    this.#add(decode(ABANDONED_REQUEST, body));
  }

  has(request: Report): boolean {
    return this.#names.size > 0 && this.#names.has(toName(request));
  }

  #add(request: Report): void {
    this.#names.add(toName(request));
    if (this.#names.size > MAX_REPORTS) this.#names.delete(this.#names.values().next().value!);
  }
}
