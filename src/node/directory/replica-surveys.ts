/**
 * Asks nodes for the state of their replicas, before a node with an empty data directory is let in (`topology/renewal`). A leader
 * confirms by a read barrier that it still has its majority.
 *
 * The survey travels as a report, and so needs no level. A release that does not know it responds with no replicas.
 */
import { asObject } from '../../base/encoding/json-values.js';
import type { ClusterMap } from '../../cluster/map.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';
import type { LogProtocol } from '../../replication/log/log-protocol.js';
import { listGroupLogs } from '../../replication/log/protocols.js';
import type { ReplicatedLogs } from '../../replication/log/replicated-logs.js';
import type { ReplicaReport, ReplicaSurveyor } from '../../topology/topology.js';
import type { Reports } from '../statistics/reports.js';

const REQUEST = JSON.stringify({ about: 'replicas' });
/** The response must leave before the requesting node stops waiting for it. */
const BARRIER_TIMEOUT_MS = 1000;

interface ReplicaSurveysParts {
  readonly self: NodeId;
  /** The logs are looked up for each survey, because they are created after the topology. */
  readonly logs: ReplicatedLogs;
  readonly reports: Reports;
  readonly conditions: ConditionWaiter;
}

export class ReplicaSurveys implements ReplicaSurveyor {
  readonly #parts: ReplicaSurveysParts;
  readonly #protocols: readonly LogProtocol[];

  constructor(parts: ReplicaSurveysParts, protocols: readonly LogProtocol[]) {
    this.#parts = parts;
    this.#protocols = protocols;
    parts.reports.writers.set(REQUEST, async () => JSON.stringify({ replicas: await this.#report() }));
  }

  listLogs(map: ClusterMap, group: number): readonly number[] {
    return listGroupLogs(map, group, this.#protocols);
  }

  async survey(nodes: readonly NodeId[]): Promise<ReadonlyMap<NodeId, readonly ReplicaReport[]>> {
    const { self, reports } = this.#parts;
    const [own, responses] = await Promise.all([
      nodes.includes(self) ? this.#report() : undefined,
      reports.queryAll(REQUEST, nodes),
    ]);
    const found = new Map<NodeId, ReplicaReport[]>(own === undefined ? [] : [[self, own]]);
    for (const [node, text] of responses) {
      const { replicas } = asObject(JSON.parse(text) as unknown);
      if (Array.isArray(replicas)) found.set(node, replicas as ReplicaReport[]);
    }
    return found;
  }

  async #report(): Promise<ReplicaReport[]> {
    const { logs, conditions } = this.#parts;
    const led = [...logs.replicas()].filter(({ leading, failed }) => leading && !failed);
    const outcomes = new Map<number, boolean>();
    for (const replica of led)
      replica.guard(() =>
        replica.awaitUpToDate({
          passed: () => outcomes.set(replica.logNumber, true),
          refused: () => outcomes.set(replica.logNumber, false),
        }),
      );
    await conditions.until(() => outcomes.size === led.length, BARRIER_TIMEOUT_MS);
    return [...logs.replicas()].map((replica) => {
      const { logNumber: log, member, group, failed, stateMissing } = replica;
      const { voters, outgoing } = replica.status().configuration;
      const slots = logs.data(log)?.slots;
      // The directory that is away may have the only copy of a slot or record that no connected member can send.
      const isIntact = slots?.isComplete === true && slots.awaitedCount === 0 && !slots.recordRepair.isBusy;
      return {
        log,
        member,
        voters,
        outgoing,
        isLeader: replica.leading,
        isConfirmed: outcomes.get(log) === true,
        hasData: !failed && !stateMissing && (group === 0 || isIntact),
        isInDoubt: replica.mayLackEntries,
      };
    });
  }
}
