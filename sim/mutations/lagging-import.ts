/** A slot migrates twice, while one node's replica of the first target applies nothing and hears of no later migration. */
import { SlotConfirmations } from '../../src/replication/log/migration/slot-confirmations.js';
import { SlotImporter } from '../../src/replication/log/migration/slot-importer.js';
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import { IncomingSlots } from '../../src/store/slots/incoming-slots.js';
import { WholeCopies } from '../checkers/copies/whole-copies.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedCluster } from '../cluster.js';
import { getReplicaNode } from '../observe.js';
import { patchHidden, patchMethod, undoAll } from '../patch.js';
import type { Scenario } from '../scenario.js';
import { reach } from './scenarios.js';

/** The node must fetch the slot from other nodes, and follow in both targets. */
function chooseGroups({ nodes }: SimulatedCluster) {
  const { id, server } = nodes[0]!;
  const groups = server!.status.groupStatus().filter(({ group }) => group !== 0);
  // The first member of a group leads it.
  const [first, second] = groups.filter(({ members }) => members.indexOf(id) > 0).map(({ group }) => group);
  const source = groups.find(({ local }) => local === undefined)?.group;
  if (source === undefined || first === undefined || second === undefined)
    throw new SimulationViolation('scenario', 'this planted bug needs five nodes');
  return { id, server: server!, source, first, second };
}

export const migratePastLaggingReplica: Scenario = async (cluster, until) => {
  const { id, server, source, first, second } = chooseGroups(cluster);
  const slot = cluster.layout.slotOwners.indexOf(source);
  let isSuperseded = false;
  const restore = undoAll([
    patchHidden(DataReplica.prototype, 'mayApply', (replica, args, next) => {
      const lags =
        replica instanceof DataReplica && replica.group === first && getReplicaNode(replica) === id;
      return !lags && next(args);
    }),
    // The second migration would wait for the node, unless it were leaving the group.
    patchHidden(SlotConfirmations.prototype, 'receive', (_, [from, ...report], next) => {
      next([id, ...report]);
      return next([from, ...report]);
    }),
    // The source trusts that forged confirmation, and forgets the slot early.
    patchMethod(WholeCopies.prototype, 'forgot', () => () => {}),
    patchMethod(
      SlotImporter.prototype,
      'ordered',
      (original) =>
        function (this: SlotImporter, leader, order) {
          if (order.slots.length > 0) original.call(this, leader, order);
        },
    ),
    patchMethod(
      IncomingSlots.prototype,
      'isSuperseded',
      (original) =>
        function (this: IncomingSlots, moved) {
          const result = original.call(this, moved);
          isSuperseded ||= result;
          return result;
        },
    ),
  ]);
  try {
    for (const group of [first, second]) {
      cluster.within(id, () => {
        server.admin.slots
          .plan([{ first: slot, last: slot, group }])
          .catch((error: unknown) => cluster.report(error));
      });
      await reach(until, `the slot in group ${group}`, () => server.status.map()?.slotOwners[slot] === group);
    }
    await reach(until, 'an import that a later one has superseded', () => isSuperseded);
  } finally {
    restore();
  }
};
