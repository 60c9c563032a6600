/**
 * The application's handle on a channel subscription. Incoming messages are buffered here until the application reads them.
 *
 * Invariant: the buffer is bounded. An application that is too slow loses the buffered messages, and gets a `missed` event.
 */
import { LIMITS } from '../../base/limits.js';

/** An event that a subscription yields. */
export type ChannelEvent =
  | { readonly type: 'message'; readonly message: Buffer }
  /** Messages may have been missed: the connection was lost for a moment, or the application was too slow. */
  | { readonly type: 'missed' };

export interface SubscribeOptions {
  /** Ends the subscription, and with it the loop over its messages. */
  readonly signal?: AbortSignal;
}

/**
 * The messages of a channel from now on. A loop over them ends with `break`, with the `signal` or when the client is closed. It throws
 * `QuoinError` when the channel cannot be subscribed to.
 */
export interface Subscription
  extends AsyncIterableIterator<ChannelEvent, undefined>,
    Disposable,
    AsyncDisposable {
  readonly channel: string;
  /** Resolves once the cluster knows of the subscription: no message that is published later is missed. */
  ready(): Promise<void>;
}

type Result = IteratorResult<ChannelEvent, undefined>;

interface Waiting {
  readonly event: ChannelEvent;
  next: Waiting | undefined;
}

interface Reader {
  readonly resolve: (result: Result) => void;
  readonly reject: (error: Error) => void;
}

const OVER: Result = { done: true, value: undefined };
const MISSED: ChannelEvent = { type: 'missed' };
/** Approximate memory of an event besides its message. */
const OVERHEAD_BYTES = 100;

export class ChannelSubscription implements Subscription {
  readonly channel: string;
  readonly #onEnd: (subscription: ChannelSubscription) => void;
  readonly #signal: AbortSignal | undefined;
  readonly #readiness: Promise<void>;
  #settleReadiness: { readonly resolve: () => void; readonly reject: (error: Error) => void } | undefined;
  #first: Waiting | undefined;
  #last: Waiting | undefined;
  #waitingBytes = 0;
  /** Calls of `next` that wait for an event. */
  readonly #readers: Reader[] = [];
  #failure: { readonly error: Error } | undefined;
  isOver = false;
  readonly #abort = (): void => this.end();

  /** `onEnd`: called once, however it ends. */
  constructor(
    channel: string,
    { signal }: SubscribeOptions,
    onEnd: (subscription: ChannelSubscription) => void,
  ) {
    this.channel = channel;
    this.#onEnd = onEnd;
    this.#signal = signal;
    this.#readiness = new Promise((resolve, reject) => {
      this.#settleReadiness = { resolve, reject };
    });
    // Avoid an unhandled rejection. An application that does not call `ready` gets the failure from its loop.
    this.#readiness.catch(() => undefined);
    signal?.addEventListener('abort', this.#abort);
  }

  ready(): Promise<void> {
    return this.#readiness;
  }

  /** Called when the cluster has confirmed the subscription, initially or after a reconnect. */
  began(): void {
    if (this.#settleReadiness === undefined) this.#add(MISSED, 0);
    this.#settleReadiness?.resolve();
    this.#settleReadiness = undefined;
  }

  receive(message: Buffer): void {
    this.#add({ type: 'message', message }, message.length);
  }

  #add(event: ChannelEvent, sizeBytes: number): void {
    if (this.isOver) return;
    const reader = this.#readers.shift();
    if (reader !== undefined) {
      reader.resolve({ done: false, value: event });
      return;
    }
    this.#waitingBytes += sizeBytes + OVERHEAD_BYTES;
    if (this.#waitingBytes > LIMITS.maxSubscriberBacklogBytes && this.#first !== undefined) {
      this.#first = { event: MISSED, next: undefined };
      this.#last = this.#first;
      this.#waitingBytes = sizeBytes + 2 * OVERHEAD_BYTES;
    }
    const waiting: Waiting = { event, next: undefined };
    if (this.#last === undefined) this.#first = waiting;
    else this.#last.next = waiting;
    this.#last = waiting;
  }

  next(): Promise<Result> {
    const waiting = this.#first;
    if (waiting !== undefined) {
      this.#first = waiting.next;
      if (this.#first === undefined) this.#last = undefined;
      const { event } = waiting;
      this.#waitingBytes -= (event.type === 'message' ? event.message.length : 0) + OVERHEAD_BYTES;
      return Promise.resolve({ done: false, value: event });
    }
    if (this.#failure !== undefined) {
      const { error } = this.#failure;
      this.#failure = undefined;
      return Promise.reject(error);
    }
    if (this.isOver) return Promise.resolve(OVER);
    return new Promise((resolve, reject) => this.#readers.push({ resolve, reject }));
  }

  /** Called when a loop is left. */
  return(): Promise<Result> {
    this.#first = undefined;
    this.end();
    return Promise.resolve(OVER);
  }

  [Symbol.dispose](): void {
    void this.return();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Ends the subscription. Messages that have already arrived can still be read. */
  end(): void {
    this.#finish();
    for (const { resolve } of this.#readers.splice(0)) resolve(OVER);
    this.#settleReadiness?.resolve();
  }

  fail(error: Error): void {
    if (this.isOver) return;
    this.#finish();
    const readers = this.#readers.splice(0);
    if (readers.length === 0) this.#failure = { error };
    for (const { reject } of readers) reject(error);
    this.#settleReadiness?.reject(error);
  }

  #finish(): void {
    if (this.isOver) return;
    this.isOver = true;
    this.#signal?.removeEventListener('abort', this.#abort);
    this.#onEnd(this);
  }
}
