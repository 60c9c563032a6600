/**
 * Clients that watch all keys of the default bucket: at one node for a while, then at another one from their last position. Some
 * consume their events slowly. `WatchedKeys` checks the events, and at the end each watcher's view must match the bucket. Like a
 * cache, each watcher repeatedly asks to catch up with all writes acknowledged so far, and must have them when the node confirms
 * it. Each reset needs a reason (`checkReset`).
 */

import { QuoinError } from '../../src/base/errors.js';
import type { NodeServer } from '../../src/node/types.js';
import { PositionCodec, type WatchPosition } from '../../src/services/watch/position.js';
import type { Watch, WatchEvent } from '../../src/services/watch/watch.js';
import { SimulationViolation } from '../checkers/violation.js';
import { checkReset } from '../checkers/watch-resets.js';
import { WatchedKeys } from '../checkers/watched-keys.js';
import { expectText, type SimulatedClient } from '../client.js';
import type { SimulatedCluster } from '../cluster.js';
import type { Swarm } from '../swarm.js';
import { COUNTER_KEYS, type CounterWorkload } from './counters.js';
import type { FinalRead, Workload } from './workload.js';

const LATENCY_MS = 0.2;
const SESSION_MEAN_MS = 1500;
const SLOW_RATE = 0.2;
const SLOW_MEAN_MS = 200;
const SEEK_EVERY_MS = 50;
/** A follower learns of another leader, or of the last changes, within this time. */
const FINAL_SESSION_MS = 2000;
const FINAL_READERS = 32;
const FINAL_TRIES = 20;

/** Runs a call that a node may reject only while it does not serve. */
function callWhileServing(server: NodeServer, call: () => void): void {
  try {
    call();
  } catch (error) {
    if (!(error instanceof QuoinError) || server.status.state().phase === 'serving') throw error;
  }
}

class Watcher {
  readonly #cluster: SimulatedCluster;
  readonly #counters: CounterWorkload;
  readonly #swarm: Swarm;
  readonly keys = new WatchedKeys((key) => COUNTER_KEYS.includes(key));
  #position: WatchPosition | undefined;
  /** The position is behind no write that was acknowledged by this time. */
  #syncedAtMs = 0;

  constructor(cluster: SimulatedCluster, counters: CounterWorkload, swarm: Swarm) {
    this.#swarm = swarm;
    this.#cluster = cluster;
    this.#counters = counters;
  }

  /** Watches at one node for `forMs`. */
  watch(client: SimulatedClient, forMs: number, isSlow: boolean, done: () => void): void {
    const nodes = this.#cluster.running();
    const node = nodes.length === 0 ? undefined : client.random.pick(nodes);
    const process = node?.machine.process;
    let isOver = false;
    let watch: Watch | undefined;
    const atNode = (work: () => void): void => {
      if (node !== undefined && node.machine.process === process) this.#cluster.within(node.id, work);
    };
    client.later(forMs, () => {
      isOver = true;
      atNode(() => watch?.close());
      done();
    });
    const server = node?.server;
    const bucket = server?.data.bucketByName('default');
    if (server === undefined || bucket === undefined) return;
    const texts = new PositionCodec(server.status.map()!.clusterId, bucket.id);
    /** The acknowledged counter values when the watcher asked to catch up. */
    let sought: { readonly latest: ReturnType<CounterWorkload['latest']>; readonly atMs: number } | undefined;
    /** The time of the last confirmed sync. Only the events after it have a position that includes it. */
    let confirmedAtMs = 0;
    const seek = (): void => {
      if (isOver) return;
      const request = { latest: this.#counters.latest(), atMs: client.nowMs };
      atNode(() => {
        sought = request;
        watch?.startSync();
      });
    };
    const take = (): void => {
      callWhileServing(server, () => {
        const isFound = watch?.isSynced === true;
        const events = watch?.take() ?? [];
        const due = isFound ? sought : undefined;
        if (isFound) sought = undefined;
        client.later(LATENCY_MS, () => {
          if (isOver) return;
          for (const event of events) this.#take(event, server.id);
          if (events.length > 0) this.#syncedAtMs = Math.max(this.#syncedAtMs, confirmedAtMs);
          if (due !== undefined) {
            this.#compare(due.latest);
            confirmedAtMs = due.atMs;
            client.later(SEEK_EVERY_MS, seek);
          }
        });
      });
    };
    const takeSoon = (): void =>
      client.later(isSlow ? client.random.exponential(SLOW_MEAN_MS) : LATENCY_MS, () => atNode(take));
    atNode(() => {
      const after = this.#position && texts.write(this.#position);
      callWhileServing(server, () => {
        watch = server.data.watch(bucket, Buffer.alloc(0), after, takeSoon);
      });
    });
    seek();
  }

  /** Checks a watcher that was told that it has every write acknowledged before its request. */
  #compare(due: ReturnType<CounterWorkload['latest']>): void {
    for (const { key, latest } of due) {
      const known = this.keys.getValue(key);
      // A watcher need not know keys that have not changed since it started.
      if (known !== undefined && Number(known) < latest)
        throw new SimulationViolation(
          'watches',
          `a watcher has ${key}=${known} and was told that this is the present, after ${latest} was acknowledged`,
        );
    }
  }

  #take(event: WatchEvent, node: string): void {
    if (event.kind === 'reset')
      checkReset(this.#cluster, this.#swarm, {
        node,
        syncedAtMs: this.#syncedAtMs,
        from: this.#position,
        to: event.position,
      });
    this.keys.apply(event);
    this.#position = event.position;
  }
}

export class WatchWorkload implements Workload {
  readonly name = 'watches';
  readonly #cluster: SimulatedCluster;
  readonly #counters: CounterWorkload;
  readonly #swarm: Swarm;
  readonly #watchers = new Map<string, Watcher>();

  constructor(cluster: SimulatedCluster, counters: CounterWorkload, swarm: Swarm) {
    this.#swarm = swarm;
    this.#cluster = cluster;
    this.#counters = counters;
  }

  operate(client: SimulatedClient, done: () => void): void {
    let watcher = this.#watchers.get(client.id);
    if (watcher === undefined) {
      watcher = new Watcher(this.#cluster, this.#counters, this.#swarm);
      this.#watchers.set(client.id, watcher);
    }
    const { random } = client;
    watcher.watch(client, random.exponential(SESSION_MEAN_MS), random.chance(SLOW_RATE), done);
  }

  finalReads(): readonly FinalRead[] {
    return [...this.#watchers.values()].map((watcher): FinalRead => {
      let triesLeft = FINAL_TRIES;
      return (client, done) =>
        watcher.watch(client, FINAL_SESSION_MS, false, () =>
          this.#compare(watcher, client, (difference) => {
            if (difference !== undefined && triesLeft-- === 0)
              throw new SimulationViolation('watches', difference);
            done(difference === undefined);
          }),
        );
    });
  }

  /** Reads all keys. `done` gets the first difference. */
  #compare(watcher: Watcher, client: SimulatedClient, done: (difference: string | undefined) => void): void {
    const keys = watcher.keys.names(COUNTER_KEYS);
    let readers = FINAL_READERS;
    let difference: string | undefined;
    const next = (): void => {
      const key = keys.pop();
      if (key === undefined || difference !== undefined) {
        if (--readers === 0) done(difference);
        return;
      }
      client.read('get', [key], (result) => {
        const value = result.kind === 'reply' ? (expectText(result.reply) ?? undefined) : undefined;
        const known = watcher.keys.getValue(key);
        // A watcher learns that a collection or a lock exists, but not its contents.
        const isOtherType = result.kind === 'failed' && result.reply?.code === 'WRONG_TYPE';
        const isEqual = isOtherType ? known !== undefined : result.kind === 'reply' && value === known;
        if (!isEqual)
          difference ??= `a watcher has ${key}=${known ?? 'absent'}, and the bucket ${value ?? 'absent'}`;
        next();
      });
    };
    for (let reader = 0; reader < FINAL_READERS; reader++) next();
  }

  check(): void {
    // Checked during the run and by the final reads.
  }
}
