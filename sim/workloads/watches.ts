/**
 * Clients that watch all keys of the default bucket: at one node for a while, then at another one from their last position. Some
 * consume their events slowly. `WatchedKeys` checks the events, and at the end each watcher's view must match the bucket. Like a
 * cache, each watcher repeatedly asks to catch up with all writes acknowledged so far, and must have them when the node confirms
 * it. No watcher may be reset, unless the faults of the run can cost every member its history.
 */
import { PositionCodec, type WatchPosition } from '../../src/services/watch/position.js';
import type { Watch, WatchEvent } from '../../src/services/watch/watch.js';
import { SimulationViolation } from '../checkers/violation.js';
import { WatchedKeys } from '../checkers/watched-keys.js';
import { expectText, type SimulatedClient } from '../client.js';
import type { ClusterNode } from '../cluster-node.js';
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
const FINAL_TRIES = 20;

/** Faults by which a member loses changes, or is out of reach for longer than a watcher waits for it. */
export const HISTORY_LOSING_FAULTS = [
  'partitionEveryMs',
  'brokenLinkEveryMs',
  'pauseEveryMs',
  'diskStallEveryMs',
  'fullDiskEveryMs',
  'loseSlotsEveryMs',
  'damageStoresEveryMs',
  'exchangeEveryMs',
] as const satisfies readonly (keyof Swarm)[];

export interface WatchedCluster {
  /** Number of processes that have been killed. */
  readonly kills: number;
  running(): readonly ClusterNode[];
  /** Runs `work` in the process of this node, if it lives. */
  within(id: string, work: () => void): void;
}

class Watcher {
  readonly #cluster: WatchedCluster;
  readonly #counters: CounterWorkload;
  readonly #swarm: Swarm;
  readonly keys = new WatchedKeys((key) => COUNTER_KEYS.includes(key));
  #after: string | undefined;

  constructor(cluster: WatchedCluster, counters: CounterWorkload, swarm: Swarm) {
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
    let sought: ReturnType<CounterWorkload['latest']> | undefined;
    const seek = (): void => {
      if (isOver) return;
      const latest = this.#counters.latest();
      atNode(() => {
        sought = latest;
        watch?.startSync();
      });
    };
    const take = (): void => {
      try {
        const isFound = watch?.isSynced === true;
        const events = watch?.take() ?? [];
        const due = isFound ? sought : undefined;
        if (isFound) sought = undefined;
        client.later(LATENCY_MS, () => {
          if (isOver) return;
          for (const event of events) this.#take(event, (position) => texts.write(position));
          if (due !== undefined) {
            this.#compare(due);
            client.later(SEEK_EVERY_MS, seek);
          }
        });
      } catch {
        // The node is stopping.
      }
    };
    const takeSoon = (): void =>
      client.later(isSlow ? client.random.exponential(SLOW_MEAN_MS) : LATENCY_MS, () => atNode(take));
    atNode(() => {
      try {
        watch = server.data.watch(bucket, Buffer.alloc(0), this.#after, takeSoon);
      } catch {
        // The node does not serve.
      }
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

  get #mayBeReset(): boolean {
    const { kills } = this.#cluster;
    const swarm = this.#swarm;
    // A new primary may lack changes that the watcher has seen.
    return (
      kills > 0 || swarm.replication === 'primary' || HISTORY_LOSING_FAULTS.some((name) => swarm[name] > 0)
    );
  }

  #take(event: WatchEvent, textOfPosition: (position: WatchPosition) => string): void {
    if (event.kind === 'reset' && !this.#mayBeReset)
      throw new SimulationViolation(
        'watches',
        'a watcher was reset although no member can have lost its changes',
      );
    this.keys.apply(event);
    this.#after = textOfPosition(event.position);
  }
}

export class WatchWorkload implements Workload {
  readonly name = 'watches';
  operations = 0;
  readonly #cluster: WatchedCluster;
  readonly #counters: CounterWorkload;
  readonly #swarm: Swarm;
  readonly #watchers = new Map<string, Watcher>();

  constructor(cluster: WatchedCluster, counters: CounterWorkload, swarm: Swarm) {
    this.#swarm = swarm;
    this.#cluster = cluster;
    this.#counters = counters;
  }

  operate(client: SimulatedClient, done: () => void): void {
    this.operations++;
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

  /** Reads all keys, one after the other. `done` gets the first difference. */
  #compare(watcher: Watcher, client: SimulatedClient, done: (difference: string | undefined) => void): void {
    const keys = watcher.keys.names(COUNTER_KEYS);
    const next = (): void => {
      const key = keys.pop();
      if (key === undefined) {
        done(undefined);
        return;
      }
      client.read('get', [key], (result) => {
        const value = result.kind === 'reply' ? (expectText(result.reply) ?? undefined) : undefined;
        const known = watcher.keys.getValue(key);
        if (result.kind === 'reply' && value === known) next();
        else done(`a watcher has ${key}=${known ?? 'absent'}, and the bucket ${value ?? 'absent'}`);
      });
    };
    next();
  }

  check(): void {
    // Checked during the run and by the final reads.
  }
}
