/**
 * An ioredis client that stays with one node and gives nothing up. As by default, ioredis reconnects and sends the unanswered
 * commands again. The client also repeats a command after an error that a retry may cure, and counts how often one may have run twice.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { onTestFinished } from 'vitest';
import { splitAddress } from '../../../src/base/network/address.js';
import { type FleetNode, TIMEOUT_MS } from '../processes/fleet.js';
import { type Incident, isBlind } from './incidents.js';
import type { Context } from './workload.js';

export const RETRY_MS = 200;
export const TEMPORARY_ERROR = /^(CLUSTERDOWN|TRYAGAIN|LOADING|NOREPLICAS|UNKNOWN) /;

export class WaitingClient {
  readonly redis: Redis;
  /** The number of closed connections and errors. */
  incidentCount = 0;
  readonly #context: Context;
  readonly #name: string;
  readonly #mayLackReplicas: boolean;
  readonly #unanswered = new Set<{ sentAtMs: number }>();
  readonly #closes: { readonly incident: Incident; readonly unansweredCount: number }[] = [];
  #unknownCount = 0;
  #connection: Pick<Incident, 'process' | 'connectedAtMs'>;

  constructor(context: Context, { id, resp }: FleetNode, bucketName = 'default') {
    const bucket = context.buckets.find(({ name }) => name === bucketName)!;
    this.#context = context;
    this.#name = `${bucketName} at ${id}`;
    this.#mayLackReplicas = bucket.mayLackReplicas;
    const describeConnection = () => ({ process: context.fleet.process(id), connectedAtMs: Date.now() });
    this.#connection = describeConnection();
    this.redis = new Redis({
      ...splitAddress(resp),
      ...context.login,
      db: bucket.id,
      connectTimeout: TIMEOUT_MS,
      maxRetriesPerRequest: null,
      retryStrategy: () => RETRY_MS,
    });
    onTestFinished(() => this.redis.disconnect());
    this.redis.on('error', () => undefined);
    this.redis.on('reconnecting', () => {
      this.#connection = describeConnection();
    });
    this.redis.on('ready', () => {
      this.#connection = { ...this.#connection, process: context.fleet.process(id) };
      this.redis.once('close', () => this.#noteClose());
    });
  }

  /** Returns how many executions may have gone unanswered. If there are none, each call has run exactly once. */
  countIndeterminate(): number {
    const blind = this.#closes.filter(({ incident }) => isBlind(incident));
    return blind.reduce((sum, { unansweredCount }) => sum + unansweredCount, this.#unknownCount);
  }

  async call(name: string, ...args: readonly (string | number)[]): Promise<unknown> {
    for (const deadlineMs = Date.now() + TIMEOUT_MS; ; await delay(RETRY_MS)) {
      const call = { sentAtMs: Date.now() };
      this.#unanswered.add(call);
      try {
        return await this.redis.call(name, ...args);
      } catch (error) {
        const { message } = error as Error;
        if (!TEMPORARY_ERROR.test(message) || call.sentAtMs > deadlineMs) throw error;
        if (message.startsWith('UNKNOWN')) this.#unknownCount++;
        const incident = this.#createIncident(`${name} got ${message}`);
        if (!this.#mayLackReplicas) this.#context.incidents.noteError(incident);
      } finally {
        this.#unanswered.delete(call);
      }
    }
  }

  #noteClose(): void {
    const incident = this.#createIncident('the connection was closed');
    this.#context.incidents.noteClose(incident);
    this.#closes.push({ incident, unansweredCount: this.#unanswered.size });
  }

  #createIncident(event: string): Incident {
    this.incidentCount++;
    const atMs = Date.now();
    const [oldest] = this.#unanswered;
    const waitedSinceMs = Math.max(oldest?.sentAtMs ?? atMs, this.#connection.connectedAtMs);
    return { ...this.#connection, description: `${this.#name}: ${event}`, waitedSinceMs, atMs };
  }
}
