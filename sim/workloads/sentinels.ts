/**
 * Redis clients that follow the Sentinels. Each call increments a key of its own, so the key counts how often the call has run.
 *
 * Checks:
 * - an acknowledged call has run, and not more often than it was sent;
 * - it has run once, unless a fault or an operator has given a reason for another master (`docs/start/guarantees.md`). Load is none.
 */
import { computeRecoveryMs } from '../checkers/availability.js';
import { listDisturbances } from '../checkers/disturbances.js';
import { SimulationViolation } from '../checkers/violation.js';
import { expectText, type SimulatedClient } from '../client.js';
import type { SimulatedCluster } from '../cluster.js';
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
  #map = { epoch: 0, seenAtMs: 0 };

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
    const key = `${SENTINEL_TAG}${this.operations++}`;
    const sinceMs = client.nowMs - this.#recoveryMs;
    const masterCount = redis.masters.length;
    this.#noteMap();
    redis.send(`INCR ${key}`, (reply, sends) => {
      if (typeof reply === 'number') {
        const mayRunTwice = sends > 1 && this.#hasCause(sinceMs, redis.masters.slice(masterCount));
        const increment = { key, sends, acknowledgedMs: client.nowMs, mayRunTwice };
        client.acknowledged++;
        this.counters.sentinelWrites++;
        this.#checkRuns(increment, reply);
        if (sends > 1) this.counters.resentWrites = this.#resent.push(increment);
      }
      done();
    });
  }

  #noteMap(): void {
    const { nodes, nowMs } = this.#cluster;
    const epoch = Math.max(...nodes.map(({ server }) => server?.status.map()?.epoch ?? 0));
    if (epoch > this.#map.epoch)
      this.#map = { epoch, seenAtMs: this.#map.epoch === 0 ? Number.NEGATIVE_INFINITY : nowMs };
  }

  /** The lead also returns to the preferred member, however long ago a fault has taken it from there. */
  #hasCause(sinceMs: number, newMasters: readonly number[]): boolean {
    const { nodes, monitor } = this.#cluster;
    this.#noteMap();
    if (this.#map.seenAtMs >= sinceMs || listDisturbances(this.#cluster, sinceMs).length > 0) return true;
    const master = nodes[newMasters.at(-1) ?? -1];
    const bucket = master?.server?.data.bucketByName('default');
    if (bucket === undefined || newMasters.length > 1) return false;
    const logNumber = master?.server?.status.isolation.getLogNumber(bucket, bucket.slot ?? 0);
    return [...monitor.replicas].some(
      ({ node, replica }) =>
        node === master && replica.logNumber === logNumber && replica.members[0] === node.id,
    );
  }

  #checkRuns({ key, sends, mayRunTwice }: Increment, runs: number): void {
    if (runs < 1 || runs > (mayRunTwice ? sends : 1))
      throw new SimulationViolation(
        'repeated writes',
        `the increment of ${key} has run ${runs} times, and was sent ${sends} times${mayRunTwice ? '' : ' although no node had failed'}`,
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
