/**
 * Batches everything for each member between two calls of `take` into one message. Skipped instances and decided values are
 * piggybacked on proposals and acknowledgements, and dropped once they are sent. A member that has missed some requests them
 * (`core.ts`).
 */
import type { NodeId } from '../log-core.js';
import type { MenciusMessage, MenciusPart, OutgoingMenciusMessage } from './types.js';

/**
 * The maximum number of parts waiting to be piggybacked to one member. Beyond it the oldest is dropped, since the member will
 * request it.
 */
const MAX_WAITING_PARTS = 1024;

function add(to: NodeId, part: MenciusPart, box: Map<NodeId, MenciusPart[]>): void {
  const parts = box.get(to);
  if (parts === undefined) box.set(to, [part]);
  else parts.push(part);
}

export class MenciusOutbox {
  readonly #now = new Map<NodeId, MenciusPart[]>();
  readonly #afterPersist = new Map<NodeId, MenciusPart[]>();
  readonly #withNext = new Map<NodeId, MenciusPart[]>();
  #heartbeats: OutgoingMenciusMessage[] = [];

  get isEmpty(): boolean {
    return this.#now.size === 0 && this.#afterPersist.size === 0 && this.#heartbeats.length === 0;
  }

  send(to: NodeId, part: MenciusPart): void {
    add(to, part, this.#now);
  }

  sendAfterPersist(to: NodeId, part: MenciusPart): void {
    add(to, part, this.#afterPersist);
  }

  sendWithNext(to: NodeId, part: MenciusPart): void {
    add(to, part, this.#withNext);
    const parts = this.#withNext.get(to)!;
    if (parts.length > MAX_WAITING_PARTS) parts.shift();
  }

  heartbeat(to: NodeId, message: MenciusMessage): void {
    this.#heartbeats.push({ to, message });
  }

  /** Sends the parts that were waiting to be piggybacked, without waiting any longer. */
  sendWaiting(): void {
    for (const [to, parts] of this.#withNext) {
      const now = this.#now.get(to);
      this.#now.set(to, now === undefined ? parts : [...parts, ...now]);
    }
    this.#withNext.clear();
  }

  take(order: number, done: number): Record<'messages' | 'messagesAfterPersist', OutgoingMenciusMessage[]> {
    const pack = (box: Map<NodeId, MenciusPart[]>): OutgoingMenciusMessage[] => {
      const messages: OutgoingMenciusMessage[] = [];
      for (const [to, parts] of box) {
        const piggybacked = this.#withNext.get(to) ?? [];
        this.#withNext.delete(to);
        messages.push({ to, message: { kind: 'parts', order, done, parts: [...piggybacked, ...parts] } });
      }
      box.clear();
      return messages;
    };
    const heartbeats = this.#heartbeats;
    this.#heartbeats = [];
    // Heartbeats go last, so that the receiver does not request what the other messages already tell it.
    const messages = [...pack(this.#now), ...heartbeats];
    return { messages, messagesAfterPersist: pack(this.#afterPersist) };
  }
}
