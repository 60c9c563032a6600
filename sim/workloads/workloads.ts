/** The workloads of a run, and the clients that drive them. */

import { computeSlot } from '../../src/base/slots.js';
import type { Applications } from '../application/applications.js';
import { APPLICATION_KEY } from '../application/world.js';
import { EventualKeys } from '../checkers/eventual-keys.js';
import type { TimeRules } from '../checkers/time-rules.js';
import { SimulatedClient } from '../client.js';
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';
import { CACHE_BUCKET, EVICTING_BUCKET, eventualReplicas } from '../node.js';
import { isDefaultEventual, type Swarm } from '../swarm.js';
import { BucketWorkload } from './buckets.js';
import { CACHE_TAG, CacheWorkload } from './cache.js';
import { ALL_INCREMENTS, COUNTER_KEYS, CounterWorkload, SCRIPTED_INCREMENT } from './counters.js';
import { EventualWorkload } from './eventual.js';
import { ExpiryWorkload } from './expiry.js';
import { LARGE_KEYS, LargeStringWorkload } from './large-strings.js';
import { LockWorkload } from './locks.js';
import { QUEUE_KEYS, QueueWorkload } from './queues.js';
import { RecentReadsWorkload } from './recent-reads.js';
import { RegisterWorkload } from './registers.js';
import { createRespWorkloads } from './resp-workloads.js';
import { TICKET_KEYS, TicketWorkload } from './tickets.js';
import { listAccounts, TransferWorkload } from './transfers.js';
import { WatchWorkload } from './watches.js';
import type { Workload, WorkloadClients } from './workload.js';
import { WriteOnceWorkload } from './write-once.js';

export class Workloads {
  readonly all: readonly WorkloadClients[];
  /** Returns the keys of the bucket `default` that clients currently use. */
  readonly listUsedKeys: () => readonly string[];
  /** Expected keys of the eventual buckets, by bucket. */
  readonly eventualKeys = new Map<string, EventualKeys>();
  readonly #cluster: SimulatedCluster;
  readonly #swarm: Swarm;
  readonly #timeRules: TimeRules;
  readonly #random: SeededRandom;
  readonly #clients: SimulatedClient[] = [];
  /** The ids of the clients whose operations have not ended. */
  readonly busyClients = new Set<string>();
  #thinkMeanMs: number;

  constructor(
    cluster: SimulatedCluster,
    swarm: Swarm,
    random: SeededRandom,
    timeRules: TimeRules,
    applications: Applications,
  ) {
    this.#timeRules = timeRules;
    this.#cluster = cluster;
    this.#swarm = swarm;
    this.#random = random;
    this.#thinkMeanMs = swarm.thinkMeanMs;
    const hasSecondBucket = swarm.secondReplication !== '';
    const resp = createRespWorkloads(cluster, swarm);
    const registers = new RegisterWorkload(this.#random.fork('registers'));
    const secondRegisters = new RegisterWorkload(this.#random.fork('second registers'), 'second registers');
    this.listUsedKeys = (): readonly string[] => [
      ...registers.liveKeys,
      ...(hasSecondBucket ? secondRegisters.liveKeys : []),
      ...COUNTER_KEYS,
      ...listAccounts(swarm),
      ...(swarm.ticketClients > 0 ? TICKET_KEYS : []),
      ...(swarm.queueClients > 0 ? QUEUE_KEYS : []),
      ...(swarm.largeStringClients > 0 ? LARGE_KEYS : []),
      ...resp.keys,
      ...(applications.workloads.length > 0 ? [APPLICATION_KEY] : []),
    ];
    const eventual = [
      { workload: this.#eventualWorkload(swarm.buckets.eventual, 2), clients: swarm.eventualClients },
      { workload: this.#eventualWorkload(swarm.buckets.loose, 1), clients: swarm.looseClients },
      { workload: this.#eventualWorkload(EVICTING_BUCKET, 2), clients: swarm.evictingClients },
    ];
    const counters = new CounterWorkload('counters', swarm.updateEveryMs > 0 ? ALL_INCREMENTS : undefined);
    const logged = [
      { workload: registers, clients: swarm.registerClients },
      { workload: counters, clients: swarm.counterClients },
      { workload: new WriteOnceWorkload(swarm.valueBytes, this.#cluster), clients: swarm.writeOnceClients },
      {
        workload: new TransferWorkload(listAccounts(swarm), swarm.blackoutEveryMs === 0),
        clients: swarm.transferClients,
      },
      { workload: new ExpiryWorkload(this.#timeRules), clients: swarm.expiryClients },
      { workload: new BucketWorkload(cluster.gateway), clients: swarm.bucketClients },
      { workload: new RecentReadsWorkload(), clients: swarm.recentReadClients },
      { workload: new WatchWorkload(this.#cluster, counters, swarm), clients: swarm.watchClients },
      { workload: new LockWorkload(), clients: swarm.lockClients },
      { workload: new TicketWorkload(swarm.minTicketBytes), clients: swarm.ticketClients },
      { workload: new QueueWorkload(this.#cluster), clients: swarm.queueClients },
      { workload: new LargeStringWorkload(), clients: swarm.largeStringClients },
      {
        workload: new CacheWorkload(swarm.eviction !== 'noeviction'),
        clients: swarm.cacheClients,
        bucket: CACHE_BUCKET,
      },
    ];
    const second = [
      { workload: secondRegisters, clients: swarm.registerClients, bucket: swarm.buckets.second },
      {
        workload: new CounterWorkload('second counters', [SCRIPTED_INCREMENT]),
        clients: swarm.counterClients,
        bucket: swarm.buckets.second,
      },
    ];
    this.all = this.#isRing
      ? [...eventual, ...resp.workloads]
      : [
          ...(isDefaultEventual(swarm) ? [] : logged),
          ...eventual,
          ...(hasSecondBucket ? second : []),
          ...resp.workloads,
          ...applications.workloads,
        ];
  }

  get #isRing(): boolean {
    return this.#swarm.topology === 'chord';
  }

  /** The number of requests that were acknowledged. */
  get operations(): number {
    return this.#clients.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
  }

  get counters(): Record<string, number> {
    const sums: Record<string, number> = {};
    for (const { workload } of this.all)
      for (const [name, count] of Object.entries(workload.counters ?? {}))
        sums[name] = (sums[name] ?? 0) + count;
    return sums;
  }

  /** Returns the slots that clients currently use, in any bucket. */
  listUsedSlots(): number[] {
    const cluster = this.#cluster;
    const cache = cluster.layout.buckets.find(({ name }) => name === CACHE_BUCKET);
    const eventualKeys = [...this.eventualKeys.values()].flatMap(({ keys }) => [...keys].slice(-2));
    return [
      ...this.listUsedKeys().map((key) => cluster.slotOfKey(key)),
      ...eventualKeys.map((key) => computeSlot(Buffer.from(key))),
      ...(cache === undefined ? [] : [cache.slot ?? computeSlot(Buffer.from(CACHE_TAG))]),
    ];
  }

  /**
   * Makes clients pause at least this long on average, also before they repeat an operation: retries alone can overload a group
   * whose limits are small. 0 restores the drawn rate.
   */
  slowDown(thinkMeanMs: number): void {
    this.#thinkMeanMs = Math.max(this.#swarm.thinkMeanMs, thinkMeanMs);
    for (const client of this.#clients) client.minRetryMeanMs = thinkMeanMs;
  }

  startClients(): void {
    for (const { workload, clients, bucket = 'default' } of this.all) {
      for (let i = 0; i < clients; i++) {
        const id = `${workload.name}-${i}`;
        const random = this.#random.fork(id);
        const home = random.chance(this.#swarm.homeRate)
          ? random.integer(this.#cluster.nodes.length)
          : undefined;
        const client = new SimulatedClient(id, random, this.#cluster, random.chance(0.4), home);
        client.bucket = bucket;
        this.#clients.push(client);
        const next = (): void => {
          if (this.#cluster.closing) return;
          this.busyClients.add(id);
          workload.operate(client, () => {
            this.busyClients.delete(id);
            this.#cluster.later(random.exponential(this.#thinkMeanMs), next);
          });
        };
        this.#cluster.later(random.exponential(this.#thinkMeanMs), next);
      }
    }
  }

  /** A ring has fewer than n members for a moment when one leaves before another has joined, but its checker keeps the first count. */
  #listReplicas(key: string, n: number): readonly string[] {
    const replicas = this.#cluster.getReplicas(key, n);
    const others = this.#isRing ? this.#cluster.nodes.map(({ id }) => id) : [];
    return [...new Set([...replicas, ...others])].slice(0, n);
  }

  #eventualWorkload(bucket: string, quorum: number): Workload {
    const n = eventualReplicas(this.#cluster.nodes.length, this.#swarm);
    const count = Math.min(quorum, n);
    const keys = new EventualKeys({
      bucket,
      evictsWithW: bucket === EVICTING_BUCKET ? count : undefined,
      readRepair: this.#swarm.quorum.readRepair,
      // A damaged log may have had the only copy.
      isDurable: this.#isRing && quorum === 1 && this.#swarm.bitFlipRate === 0,
      history: this.#cluster,
      getMembers: (key) => this.#listReplicas(key, n),
      ttlToleranceMs: (writtenMs) => this.#timeRules.eventualTtlToleranceMs(writtenMs),
    });
    this.eventualKeys.set(bucket, keys);
    return new EventualWorkload({
      bucket,
      keys,
      n,
      r: count,
      w: count,
      firstFound: this.#isRing && quorum === 1,
      pastReadRate: this.#swarm.pastReadRate,
      repeatsWrites: this.#swarm.repeatsEventualWrites,
      checkVersion: (version, w) => this.#timeRules.checkVersion(version, w),
    });
  }
}
