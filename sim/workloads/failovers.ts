/**
 * Redis clients that follow the leader of their key, as those of a Sentinel do. When the next leader is elected, a client gives up
 * its unanswered write, repeats it there, and then changes the key again. Its old connection stays open, as it does when packets
 * are dropped.
 *
 * Checks:
 * - the write that was given up does not undo the later one, where `docs/start/guarantees.md` promises that;
 * - a node does not close a new connection that reads a key which it leads.
 */
import type { CommandArgv } from '../../src/client/transport/resp-client.js';
import { SimulationViolation } from '../checkers/violation.js';
import { expectText, type SimulatedClient } from '../client.js';
import type { SimulatedCluster } from '../cluster.js';
import type { MonitoredReplica } from '../replica-monitor.js';
import { SimulatedConnection } from '../resp/connection.js';
import type { Swarm } from '../swarm.js';
import type { FinalRead, Workload } from './workload.js';

const POLL_MS = 50;
/** The mean time for which a connection is idle before its write. Faults that begin then find the write unread. */
const IDLE_MEAN_MS = 100;

interface Master extends Pick<MonitoredReplica, 'node' | 'replica'> {
  readonly term: number;
  /** A handover after this time, on the node's clock, can end the term. */
  readonly sinceMs: number;
}

/** The last acknowledged state of a key whose first write was given up at `former`. */
interface FailedOverKey {
  readonly key: string;
  readonly value: string | null;
  readonly former: Master;
  readonly acknowledgedMs: number;
}

const toWrite = (key: string, value: string | null): CommandArgv =>
  value === null ? ['DEL', key] : ['SET', key, value];

export class FailoverWorkload implements Workload {
  readonly name = 'failovers';
  readonly counters = { checkedMasters: 0, checkedFailovers: 0 };
  operations = 0;
  readonly #cluster: SimulatedCluster;
  readonly #isPromised: boolean;
  readonly #keys: FailedOverKey[] = [];

  constructor(cluster: SimulatedCluster, swarm: Swarm) {
    this.#cluster = cluster;
    // A migration of the slot is a handover too.
    const movesSlots = swarm.moveSlotsEveryMs > 0 || swarm.replaceNodesEveryMs > 0;
    this.#isPromised =
      !movesSlots && swarm.topology === 'managed' && swarm.replication === 'raft' && swarm.keysTogether;
  }

  operate(client: SimulatedClient, done: () => void): void {
    const key = `failover:${this.operations++}`;
    const master = this.#findMaster(key);
    if (master === undefined) {
      client.later(POLL_MS, done);
      return;
    }
    const connection = new SimulatedConnection(this.#cluster, master.node, client.random);
    const countElections = () => master.node.server?.status.counters().elections;
    const elections = countElections();
    connection.send([['GET', key]], () => {
      const current = this.#findMaster(key);
      // A Mencius leader that was cut off leads again in the same term.
      const mayHavePaused = !master.replica.policy.hasSingleProposer && countElections() !== elections;
      const isMaster = current?.replica === master.replica && current.term === master.term && !mayHavePaused;
      if (isMaster && connection.wasClosedByNode)
        throw new SimulationViolation(
          'served clients',
          `${master.node.id} leads ${key}, but closed its reader`,
        );
      if (isMaster && connection.isOpen) {
        this.counters.checkedMasters++;
        client.later(client.random.exponential(IDLE_MEAN_MS), () =>
          this.#write(client, connection, master, key, done),
        );
      } else {
        connection.close();
        done();
      }
    });
  }

  #write(
    client: SimulatedClient,
    connection: SimulatedConnection,
    former: Master,
    key: string,
    done: () => void,
  ): void {
    const [first, last] = client.random.pick([
      ['old', 'new'],
      ['old', null],
      [null, 'new'],
    ] as const);
    let hasEnded = false;
    connection.send([toWrite(key, first)], () => {
      hasEnded = true;
      connection.close();
    });
    const poll = (): void => {
      const master = this.#findMaster(key);
      if (hasEnded) done();
      else if (master === undefined || master.node === former.node || master.term <= former.term)
        client.later(POLL_MS, poll);
      else {
        const next = new SimulatedConnection(this.#cluster, master.node, client.random);
        next.send([toWrite(key, first), toWrite(key, last)], (replies) => {
          next.close();
          const isAcknowledged =
            replies.filter((reply) => reply === 'OK' || typeof reply === 'number').length === 2;
          if (isAcknowledged) this.#keys.push({ key, value: last, former, acknowledgedMs: client.nowMs });
          done();
        });
      }
    };
    client.later(POLL_MS, poll);
  }

  /** Returns the node that leads a key in the highest term. */
  #findMaster(key: string): Master | undefined {
    const slot = this.#cluster.slotOfKey(key);
    let master: Master | undefined;
    for (const { node, life, replica } of this.#cluster.monitor.replicas) {
      if (!replica.leading || life !== node.lives) continue;
      const { server } = node;
      const bucket = server?.data.bucketByName('default');
      if (bucket === undefined || server?.data.locate(slot, bucket).leader !== node.id) continue;
      const { logNumber, term } = replica;
      if (logNumber === server.status.isolation.getLogNumber(bucket, slot) && term > (master?.term ?? -1))
        master = {
          node,
          replica,
          term,
          sinceMs: replica.host.env.clock.monotonicMs() - replica.host.timing.electionTimeoutMs,
        };
    }
    return master;
  }

  /** Nothing is promised for a handover. */
  #isKept({ former, acknowledgedMs }: FailedOverKey): boolean {
    const hasHandedOver = former.replica.handedOverAtMs >= former.sinceMs;
    return this.#isPromised && !hasHandedOver && !this.#cluster.mayHaveLost(acknowledgedMs);
  }

  finalReads(): readonly FinalRead[] {
    return this.#keys
      .filter((one) => this.#isKept(one))
      .map(
        ({ key, value, former }): FinalRead =>
          (client, done) =>
            client.read('get', [key], (result) => {
              if (result.kind === 'reply') {
                this.counters.checkedFailovers++;
                const found = expectText(result.reply);
                if (found !== value)
                  throw new SimulationViolation(
                    'late writes',
                    `${key} is ${found}, not ${value}: ${former.node.id} sent a write that its client had given up`,
                  );
              }
              done(result.kind === 'reply');
            }),
      );
  }

  check(): void {
    // The final reads check the keys.
  }
}
