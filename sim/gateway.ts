/**
 * Carries the requests of clients and operators to the nodes.
 *
 * Invariants:
 * - a client's answer reaches it in an event of the simulator, so that no client code runs inside a node;
 * - a request in flight at a node that is killed ends as 'maybe' (writes may have happened).
 */

import { getLevel } from '../src/base/levels.js';
import { commandByName } from '../src/commands/registry.js';
import type { NodeServer } from '../src/node/types.js';
import type { Attempt, AttemptResult, SimulatedClient } from './client.js';
import type { ClusterNode } from './cluster-node.js';
import type { SeededRandom } from './env/random.js';
import type { ScheduledEvent, Scheduler, SimulatedProcess } from './env/scheduler.js';
import { InFlightAttempt } from './in-flight-attempt.js';
import { toScript } from './scripts.js';
import type { Swarm } from './swarm.js';
import type { BucketAdministration } from './workloads/buckets.js';

/** How long a client waits for a change of the cluster map. */
const ADMINISTRATION_TIMEOUT_MS = 3_000;
export const CLIENT_LATENCY_MS = 0.2;

/** What the gateway needs of a `SimulatedCluster`. */
interface ReachableCluster {
  readonly clientTimeoutMs: number;
  running(): ClusterNode[];
  later(delayMs: number, callback: () => void): ScheduledEvent;
}

export class Gateway implements BucketAdministration {
  /** An endless script blocks its leader for seconds, so it is a fault, and ends with the others. */
  hasEndlessScripts = true;
  /** The attempt that is being submitted to a node at this moment. */
  submitting: { version: number | undefined } | undefined;
  readonly #cluster: ReachableCluster;
  readonly #scheduler: Scheduler;
  readonly #swarm: Swarm;

  constructor(cluster: ReachableCluster, scheduler: Scheduler, swarm: Swarm) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#swarm = swarm;
  }

  attempt(random: SeededRandom, attempt: Attempt, done: (result: AttemptResult) => void): void {
    const candidates = this.#cluster.running();
    if (candidates.length === 0) {
      this.#cluster.later(CLIENT_LATENCY_MS, () => done({ kind: 'failed', reply: undefined }));
      return;
    }
    const home = candidates.find(({ index }) => index === attempt.home);
    const { scriptRate, topology } = this.#swarm;
    const isScript =
      scriptRate > 0 && topology !== 'chord' && attempt.bucket === 'default' && random.chance(scriptRate);
    this.attemptAt(
      home ?? random.pick(candidates),
      isScript ? toScript(attempt, random, this.hasEndlessScripts) : attempt,
      done,
    );
  }

  /** Sends an attempt to one node. */
  attemptAt(node: ClusterNode, attempt: Attempt, done: (result: AttemptResult) => void): void {
    const { server } = node;
    const process: SimulatedProcess | undefined = node.machine.process;
    const inFlight = new InFlightAttempt(this.#cluster, node, done, attempt.timeoutMs);
    if (server === undefined || process === undefined) {
      inFlight.end({ kind: 'failed', reply: undefined });
      return;
    }
    const definition = commandByName(attempt.command);
    if (definition === undefined) throw new Error(`command ${attempt.command} is not registered`);
    this.#scheduler.schedule(CLIENT_LATENCY_MS, process, () => {
      const bucket = server.data.bucketByName(attempt.bucket);
      const hasExpired = server.status.clusterTimeMs() >= (attempt.expiresAtMs ?? Number.POSITIVE_INFINITY);
      // An older node does not know a command of a later level.
      if (bucket === undefined || hasExpired || getLevel(definition) > node.release.highestLevel) {
        inFlight.end({ kind: 'failed', reply: undefined });
        return;
      }
      this.submitting = inFlight;
      server.data.submit({
        definition,
        bucket,
        args: attempt.args,
        completion: inFlight,
        consistency: attempt.consistency,
        ordered: false,
        session: attempt.session,
        quorum: attempt.quorum,
      });
      this.submitting = undefined;
    });
  }

  create(client: SimulatedClient, name: string, done: (created: boolean) => void): void {
    const { engine, replication } = this.#swarm;
    this.administer(
      client.random,
      (server) => server.admin.buckets.create({ name, replication, engine, ttlMs: 0 }),
      done,
    );
  }

  drop(client: SimulatedClient, name: string, done: (dropped: boolean) => void): void {
    this.administer(client.random, (server) => server.admin.buckets.drop(name), done);
  }

  /** Runs a call of an operator at any node. It is not confirmed if it fails or times out. */
  administer(
    random: SeededRandom,
    act: (server: NodeServer) => Promise<unknown>,
    done: (confirmed: boolean) => void,
    timeoutMs = ADMINISTRATION_TIMEOUT_MS,
  ): void {
    const candidates = this.#cluster.running();
    const node = candidates.length === 0 ? undefined : random.pick(candidates);
    const server = node?.server;
    const process = node?.machine.process;
    let over = false;
    const end = (confirmed: boolean): void => {
      if (over) return;
      over = true;
      timeout.cancel();
      this.#cluster.later(0, () => done(confirmed));
    };
    const timeout = this.#cluster.later(timeoutMs, () => end(false));
    if (server === undefined || process === undefined) return;
    this.#scheduler.schedule(CLIENT_LATENCY_MS, process, () => {
      act(server).then(
        () => end(true),
        () => end(false),
      );
    });
  }
}
