/**
 * Bursts of long reads, as when many workers each read a large hash. The work is where the read runs, so it follows the lead. A burst
 * often holds the log back for longer than a leader may lag.
 */
import { invariant } from '../../src/base/errors.js';
import { commandByName } from '../../src/commands/registry.js';
import type { NodeServer } from '../../src/node/types.js';
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';
import type { SimulatedProcess } from '../env/scheduler.js';
import { patchMethod } from '../patch.js';
import type { Swarm } from '../swarm.js';

/** The key names the time that its read takes. */
const KEY_PREFIX = '{key}long read:';
/** The fault log has these as tasks, which excuse nothing. */
const READ_MS = [20, 190] as const;
const BURST_ELECTION_TIMEOUTS = [2, 8] as const;

const HVALS = commandByName('hvals');

/** Lets the reads of `submitLongReads` take their time, until the returned function is called. */
export function observeLongReads(getProcess: () => SimulatedProcess | undefined): () => void {
  invariant(HVALS !== undefined, 'HVALS is a command');
  return patchMethod(HVALS, 'execute', (execute) => (context, args) => {
    const key = String(args[0]);
    if (key.startsWith(KEY_PREFIX)) getProcess()?.workFor(Number(key.slice(KEY_PREFIX.length)));
    return execute(context, args);
  });
}

/** Must be called in an event of the node's process. Returns a function that tells whether all the reads have ended. */
export function submitLongReads({ data }: NodeServer, readMs: number, totalMs: number): () => boolean {
  const bucket = data.bucketByName('default');
  if (bucket === undefined || HVALS === undefined) return () => true;
  const count = Math.ceil(totalMs / readMs);
  let endedCount = 0;
  for (let number = 0; number < count; number++)
    data.submit({
      definition: HVALS,
      bucket,
      args: [Buffer.from(`${KEY_PREFIX}${readMs}`)],
      completion: { complete: () => void endedCount++ },
      consistency: 'linearizable',
      ordered: false,
      session: undefined,
    });
  return () => endedCount === count;
}

type LongReadsSwarm = Pick<Swarm, 'longReadsEveryMs' | 'electionTimeoutMs'>;

export class LongReads {
  bursts = 0;
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #swarm: LongReadsSwarm;
  #isStopped = false;
  #hasBurstEnded = (): boolean => true;
  #latest = { beganAtMs: Number.NEGATIVE_INFINITY, workMs: 0 };

  constructor(cluster: SimulatedCluster, random: SeededRandom, swarm: LongReadsSwarm) {
    this.#cluster = cluster;
    this.#random = random;
    this.#swarm = swarm;
  }

  observe(): () => void {
    return this.#swarm.longReadsEveryMs > 0 ? observeLongReads(() => this.#cluster.currentProcess) : () => {};
  }

  start(): void {
    const everyMs = this.#swarm.longReadsEveryMs;
    if (everyMs > 0) this.#cluster.later(this.#random.exponential(everyMs), () => this.#strike());
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Returns the work of the latest burst, if that has begun since this time. Other requests queue behind it. */
  measureBacklogMs(sinceMs: number): number {
    return this.#latest.beganAtMs >= sinceMs ? this.#latest.workMs : 0;
  }

  #strike(): void {
    if (this.#isStopped) return;
    const cluster = this.#cluster;
    const node = this.#random.pick(cluster.nodes);
    const { id, server } = node;
    const readMs = Math.round(this.#random.between(...READ_MS));
    const totalMs = this.#swarm.electionTimeoutMs * this.#random.between(...BURST_ELECTION_TIMEOUTS);
    // Bursts that wait for a paused node or for a leader would add up, and last far beyond the faults.
    if (server !== undefined && this.#hasBurstEnded()) {
      this.bursts++;
      this.#latest = { beganAtMs: cluster.nowMs, workMs: totalMs };
      let haveEnded = (): boolean => false;
      this.#hasBurstEnded = () => node.server !== server || haveEnded();
      cluster.within(id, () => {
        haveEnded = submitLongReads(server, readMs, totalMs);
      });
    }
    // The cluster gets at least as much time for its other clients.
    cluster.later(2 * totalMs, () => this.start());
  }
}
