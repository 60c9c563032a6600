/**
 * Publish/subscribe of one client, over one connection of its own.
 *
 * When the connection is lost, another one is made, and all subscriptions are renewed on it. Each then reports that messages may
 * have been missed.
 *
 * Invariants: a message is sent once at most; the process stays alive while there are subscriptions.
 */
import { asError, QuoinError } from '../../base/errors.js';
import { type Bytes, type CallOptions, toBuffer } from '../bucket/bucket.js';
import { KnownOptions } from '../known-options.js';
import { abortableDelay, unlessAborted } from '../signals.js';
import { defer, SYSTEM_CLOCK } from '../timers.js';
import { CALLER_CLOCK } from '../transport/caller-clock.js';
import type { MessageListener, RespClient } from '../transport/resp-client.js';
import { parseErrorReply } from '../transport/resp-errors.js';
import { RespError, type RespValue } from '../transport/resp-reader.js';
import type { ChannelConnector } from './connector.js';
import { ChannelSubscription, type SubscribeOptions, type Subscription } from './subscription.js';

const INITIAL_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 2000;
/** The interval between pings. A connection that does not answer a ping is closed. */
const PING_INTERVAL_MS = 4000;

export const SUBSCRIBE_OPTIONS = new KnownOptions<SubscribeOptions>('subscribe', { signal: true });
export const PUBLISH_OPTIONS = new KnownOptions<CallOptions>('publish', { signal: true });
const NEVER = new AbortController().signal;

export interface Messaging {
  /** Sends a message to all subscribers of a channel in the cluster, and resolves to their number. */
  publish(channel: string, message: Bytes, options?: CallOptions): Promise<number>;
  /** Subscribes to a channel immediately. Read the messages with `for await`. */
  subscribe(channel: string, options?: SubscribeOptions): Subscription;
}

export function checkChannelName(channel: unknown): string {
  if (typeof channel === 'string') return channel;
  throw new QuoinError('WRONG_ARGUMENTS', `a channel is text, not ${typeof channel}`);
}

export class ClientChannels implements Messaging, MessageListener {
  readonly #connector: ChannelConnector;
  readonly #timeoutMs: number;
  readonly #isAttached: boolean;
  readonly #subscriptions = new Map<string, Set<ChannelSubscription>>();
  readonly #ending = new AbortController();
  /** The connection, or the attempts to make one. */
  #connecting: Promise<RespClient> | undefined;
  /** The usable connection. */
  #client: RespClient | undefined;
  /** The error of the last connection attempt. */
  #problem: QuoinError | undefined;
  /** The number of calls waiting for a connection. */
  #waiting = 0;
  /** The ping timer. It detects a hung node and keeps the process alive. */
  #pinging: NodeJS.Timeout | undefined;
  /** The result of `#reachOwner` that the calls of this loop iteration share. */
  #reaching: Promise<RespClient> | undefined;

  /** `timeoutMs`: how long a call may wait for a connection. `isAttached`: the node is the owner of a shared directory. */
  constructor(connector: ChannelConnector, timeoutMs: number, isAttached = false) {
    this.#isAttached = isAttached;
    this.#connector = connector;
    this.#timeoutMs = timeoutMs;
  }

  async publish(channel: string, message: Bytes, options?: CallOptions): Promise<number> {
    PUBLISH_OPTIONS.check(options);
    const signal = options?.signal ?? NEVER;
    signal.throwIfAborted();
    // Copied, since it may wait for a connection.
    const payload = Buffer.from(toBuffer(message));
    const name = checkChannelName(channel);
    const client = await unlessAborted(this.#isAttached ? this.#reachOwner() : this.#connected(), signal);
    try {
      return Number(await unlessAborted(client.command('PUBLISH', name, payload), signal));
    } catch (error) {
      if (error instanceof RespError) throw parseErrorReply(error);
      if (!this.#isAttached || client.usable) throw error;
      // The owner may have delivered the message before it ended, so it is not sent again. Subscribers learn of the gap.
      await unlessAborted(this.#reachOwner(), signal).catch(() => Promise.reject(asError(error)));
      return 0;
    }
  }

  /** Resolves to a connection that has answered since this call, so that no message is sent to an owner that had already ended. */
  #reachOwner(): Promise<RespClient> {
    if (this.#reaching !== undefined) return this.#reaching;
    defer(() => (this.#reaching = undefined));
    this.#reaching = this.#connected().then(async (client) => {
      await client.command('PING').catch(() => undefined);
      if (client.usable) return client;
      await client.ended;
      return await this.#connected();
    });
    return this.#reaching;
  }

  subscribe(channel: string, options: SubscribeOptions = {}): Subscription {
    SUBSCRIBE_OPTIONS.check(options);
    const name = checkChannelName(channel);
    const subscription = new ChannelSubscription(name, options, (ended) => this.#forget(ended));
    if (this.#ending.signal.aborted) subscription.fail(new QuoinError('CLOSED', 'the client is closed'));
    else if (options.signal?.aborted === true) subscription.end();
    else {
      const others = this.#subscriptions.get(name);
      if (others === undefined) this.#subscriptions.set(name, new Set([subscription]));
      else others.add(subscription);
      this.#pinging ??= setInterval(() => {
        this.#client?.command('PING').catch(() => undefined);
      }, PING_INTERVAL_MS);
      void this.#maintainSubscription(subscription);
    }
    return subscription;
  }

  received([, channel, content]: readonly RespValue[]): void {
    if (!Buffer.isBuffer(content)) return;
    for (const subscription of this.#subscriptions.get(String(channel)) ?? []) subscription.receive(content);
  }

  /** Ends all subscriptions. */
  close(): void {
    this.#ending.abort(new QuoinError('CLOSED', 'the client was closed'));
    for (const subscriptions of [...this.#subscriptions.values()])
      for (const subscription of [...subscriptions]) subscription.end();
    this.#client?.close();
  }

  /** Subscribes, and resubscribes after each lost connection, until the subscription ends. Never rejects. */
  async #maintainSubscription(subscription: ChannelSubscription): Promise<void> {
    try {
      let client = await this.#connected();
      while (!subscription.isOver) {
        await this.#begin(subscription, client);
        await client.ended;
        if (!subscription.isOver) client = await this.#connect();
      }
    } catch (error) {
      subscription.fail(asError(error));
    }
  }

  /** Rejects if the subscription fails with an error that is not retriable. */
  #begin(subscription: ChannelSubscription, client: RespClient): Promise<void> {
    return new Promise((resolve, reject) => {
      client.send(['SUBSCRIBE', subscription.channel], (error, value) => {
        const failure = value instanceof RespError ? parseErrorReply(value) : undefined;
        if (failure?.retriable === false) reject(failure);
        else {
          // Reconnect, since another node may accept the subscription.
          if (failure !== undefined) client.close();
          else if (error === undefined) subscription.began();
          resolve();
        }
      });
    });
  }

  #forget(subscription: ChannelSubscription): void {
    const { channel } = subscription;
    const others = this.#subscriptions.get(channel);
    if (others?.delete(subscription) !== true || others.size > 0) return;
    this.#subscriptions.delete(channel);
    this.#client?.command('UNSUBSCRIBE', channel).catch(() => undefined);
    if (this.#subscriptions.size > 0) return;
    clearInterval(this.#pinging);
    this.#pinging = undefined;
  }

  /** Rejects when there is no connection in time. */
  async #connected(): Promise<RespClient> {
    const late = new AbortController();
    const cancelTimer = (this.#isAttached ? CALLER_CLOCK : SYSTEM_CLOCK).startTimer(this.#timeoutMs, () => {
      const timeout = new QuoinError('TIMEOUT', `no connection within ${this.#timeoutMs} ms`);
      late.abort(this.#problem ?? timeout);
    });
    this.#waiting++;
    try {
      return await unlessAborted(this.#connect(), late.signal);
    } finally {
      this.#waiting--;
      cancelTimer();
    }
  }

  #connect(): Promise<RespClient> {
    this.#connecting ??= this.#connectWithRetry();
    return this.#connecting;
  }

  /** Retries until a connection is made or is no longer needed. */
  async #connectWithRetry(): Promise<RespClient> {
    const { signal } = this.#ending;
    for (let pauseMs = INITIAL_BACKOFF_MS; ; pauseMs = Math.min(MAX_BACKOFF_MS, 2 * pauseMs)) {
      try {
        signal.throwIfAborted();
        const client = await this.#connector.connect(this);
        this.#client = client;
        this.#problem = undefined;
        void client.ended.then(() => {
          this.#client = undefined;
          this.#connecting = undefined;
        });
        if (signal.aborted) client.close();
        return client;
      } catch (error) {
        const isNeeded = this.#subscriptions.size > 0 || this.#waiting > 0;
        this.#problem =
          error instanceof QuoinError ? error : new QuoinError('INTERNAL', asError(error).message);
        if (!this.#problem.retriable || !isNeeded) {
          this.#connecting = undefined;
          throw this.#problem;
        }
      }
      await abortableDelay(pauseMs, signal);
    }
  }
}
