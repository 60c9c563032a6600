/**
 * Redis clients that follow the Sentinels. Each call increments a key of its own, so the key counts how often the call has run.
 *
 * Checks:
 * - an acknowledged call has run, and not more often than it was sent;
 * - it has run once, unless its master had a fault (`resp/master-changes.ts`). A planned handover is none, also under overload;
 * - a client leaves its master only for a fault or a plan;
 * - no event ends a client while nodes only stop, die or hand over.
 */
import { computeRecoveryMs } from '../checkers/availability.js';
import { listDisturbances } from '../checkers/disturbances.js';
import { SimulationViolation } from '../checkers/violation.js';
import { expectText, type SimulatedClient } from '../client.js';
import type { SimulatedCluster } from '../cluster.js';
import { findSwitchCause } from '../resp/master-changes.js';
import { SentinelClient, type SentinelSite } from '../resp/sentinel-client.js';
import type { Swarm } from '../swarm.js';
import type { FinalRead, Workload } from './workload.js';

export const SENTINEL_TAG = '{sentinels}';

interface Increment {
  readonly key: string;
  readonly sends: number;
  readonly acknowledgedMs: number;
  readonly mayRunTwice: boolean;
}

export class SentinelWorkload implements Workload {
  readonly name = 'sentinels';
  readonly counters = { sentinelWrites: 0, resentWrites: 0 };
  operations = 0;
  readonly #cluster: SimulatedCluster;
  readonly #site: SentinelSite;
  readonly #recoveryMs: number;
  readonly #clients = new Map<SimulatedClient, SentinelClient>();
  /** The calls that were sent more than once. Their first copy may run after the second. */
  readonly #resent: Increment[] = [];
  /** When a client last used each node as its master. */
  readonly #usedAtMs = new Map<string, number>();

  constructor(cluster: SimulatedCluster, swarm: Swarm) {
    this.#cluster = cluster;
    this.#recoveryMs = computeRecoveryMs(swarm);
    this.#site = {
      size: cluster.nodes.length,
      get nowMs() {
        return cluster.nowMs;
      },
      findServer: (machine) => cluster.nodes[machine]?.server,
      within: (machine, work) => cluster.within(cluster.nodes[machine]!.id, work),
      later: (delayMs, callback) => cluster.later(delayMs, callback),
    };
  }

  operate(client: SimulatedClient, done: () => void): void {
    const redis = this.#clients.get(client) ?? new SentinelClient(this.#site);
    this.#clients.set(client, redis);
    redis.onEnd = () => this.#checkEnd();
    const key = `${SENTINEL_TAG}${this.operations++}`;
    const sentAtMs = client.nowMs;
    const firstMaster = Math.max(0, redis.masters.length - 1);
    redis.send(`INCR ${key}`, (reply, sends) => {
      for (const machine of redis.masters.slice(firstMaster))
        this.#usedAtMs.set(this.#cluster.nodes[machine]!.id, client.nowMs);
      if (typeof reply === 'number') {
        const cause =
          sends > 1
            ? findSwitchCause(this.#cluster, key, sentAtMs, this.#recoveryMs, this.#usedAtMs)
            : undefined;
        if (sends > 1 && cause === undefined && redis.masters.length - 1 > firstMaster)
          throw new SimulationViolation(
            'steady master',
            `the client of ${key} has left a master that had no cause to hand over`,
          );
        const mayRunTwice = cause === 'fault';
        const increment = { key, sends, acknowledgedMs: client.nowMs, mayRunTwice };
        client.acknowledged++;
        this.counters.sentinelWrites++;
        this.#checkRuns(increment, reply);
        if (sends > 1) this.counters.resentWrites = this.#resent.push(increment);
      }
      done();
    });
  }

  /** The Sentinels cannot know that a node which they do not hear has closed its connections. */
  #checkEnd(): void {
    const faults = listDisturbances(this.#cluster, this.#cluster.nowMs - this.#recoveryMs);
    if (faults.every(({ kind }) => kind === 'crash' || kind === 'down'))
      throw new SimulationViolation(
        'ended client',
        'a switch was announced to a client that was looking up the master',
      );
  }

  #checkRuns({ key, sends, mayRunTwice }: Increment, runs: number): void {
    if (runs < 1 || runs > (mayRunTwice ? sends : 1))
      throw new SimulationViolation(
        'repeated writes',
        `the increment of ${key} has run ${runs} times, and was sent ${sends} times${mayRunTwice ? '' : ' although its master had no cause to fail'}`,
      );
  }

  finalReads(): readonly FinalRead[] {
    return this.#resent
      .filter(({ acknowledgedMs }) => !this.#cluster.mayHaveLost(acknowledgedMs))
      .map(
        (increment): FinalRead =>
          (client, done) =>
            client.read('get', [increment.key], (result) => {
              if (result.kind === 'reply') this.#checkRuns(increment, Number(expectText(result.reply)));
              done(result.kind === 'reply');
            }),
      );
  }

  check(): void {
    // The replies and the final reads check the keys.
  }
}
