/** `quoin cluster plan`: computes what would move if nodes were added or removed. It only reads the cluster map, and changes nothing. */
import { type Command, InvalidArgumentError } from 'commander';
import { counted } from '../../../api/status/progress.js';
import { asList, asObject, type JsonObject } from '../../../base/encoding/json-values.js';
import { QuoinError } from '../../../base/errors.js';
import { SLOT_COUNT } from '../../../base/slots.js';
import { toGroupDescription } from '../../../cluster/arrangement.js';
import type { Arrangement, ClusterMap, NodeDescription } from '../../../cluster/map.js';
import {
  type MembershipPlan,
  type PlannedChanges,
  type PlannedNode,
  planMembership,
} from '../../../cluster/membership-plan.js';
import type { PlacementMoves } from '../../../placement/moves.js';
import { type ConnectionOptions, withCluster, withConnection } from '../../connection.js';
import { type CliContext, printJson, printLine } from '../../io.js';
import { formatTable } from '../../table.js';

interface PlanOptions extends ConnectionOptions, PlannedChanges {
  readonly json?: boolean;
}

/** `n4`, `n4:zone-b`, `n4:zone-b:2`. The zone may be empty. */
function parsePlannedNode(text: string, before: readonly PlannedNode[]): PlannedNode[] {
  const [id = '', zone = '', weight = '1', ...others] = text.split(':');
  if (id === '' || others.length > 0 || !(Number(weight) > 0))
    throw new InvalidArgumentError('It must be ID, ID:ZONE or ID:ZONE:WEIGHT, such as n4:b:2.');
  return [...before, { id, zone, weight: Number(weight) }];
}

/** Parses the cluster map from a response to `GET /v1/cluster`, with the parts that a placement needs. */
function parseClusterMap(response: JsonObject): ClusterMap {
  if (response.epoch === null) throw new QuoinError('STARTING', 'the cluster has not formed yet');
  const groups = asList(response.groups).map(asObject);
  const slotOwners = new Uint16Array(SLOT_COUNT);
  for (const { id, slots } of groups)
    for (const range of asList(slots).map(asObject))
      slotOwners.fill(Number(id), Number(range.from), Number(range.to) + 1);
  return {
    epoch: Number(response.epoch),
    clusterName: String(response.name),
    clusterId: String(response.id),
    nodes: asList(response.nodes) as readonly NodeDescription[],
    groups: groups.map(({ id, members, loggers }) =>
      toGroupDescription(Number(id), asList(members).map(String), asList(loggers).map(String)),
    ),
    slotOwners,
    buckets: [],
    nextBucketId: 0,
    ...(response.arrangement === null ? {} : { arrangement: response.arrangement as Arrangement }),
  };
}

/** `2 (n2)`: a group together with the node that it prefers as its leader. */
function describeGroup(map: ClusterMap, group: number, moves: PlacementMoves): string {
  const [first] =
    map.groups.find(({ id }) => id === group)?.members ??
    moves.members.find((change) => change.group === group)?.joining ??
    [];
  return first === undefined ? String(group) : `${group} (${first})`;
}

function formatPlan(map: ClusterMap, moves: MembershipPlan): string {
  const { slots, movedSlotCount, members, joiningCount, loggers } = moves;
  const isQuiet = slots.length === 0 && members.length === 0;
  if (isQuiet && loggers.length === 0) return 'Nothing would move.';
  const formatGroup = (group: number): string => describeGroup(map, group, moves);
  const dash = (nodes: readonly string[]): string => (nodes.length === 0 ? '-' : nodes.join(' '));
  const share = ((100 * movedSlotCount) / SLOT_COUNT).toFixed(1);
  const parts = [
    isQuiet
      ? 'No data would move.'
      : `${counted(movedSlotCount, 'slot')} would move (${share} % of the keys), and ${counted(joiningCount, 'replica')} of groups would be copied to other nodes.`,
  ];
  if (slots.length > 0)
    parts.push(
      formatTable(
        ['from group', 'to group', 'slots'],
        slots.map(({ from, to, slotCount }) => [formatGroup(from), formatGroup(to), slotCount]),
      ),
    );
  if (members.length > 0)
    parts.push(
      formatTable(
        ['group', 'joining', 'leaving'],
        members.map(({ group, joining, leaving }) => [formatGroup(group), dash(joining), dash(leaving)]),
      ),
    );
  if (loggers.length > 0)
    parts.push(
      formatTable(
        ['group', 'log replicas joining', 'leaving'],
        loggers.map(({ group, joining, leaving }) => [formatGroup(group), dash(joining), dash(leaving)]),
      ),
    );
  return parts.join('\n\n');
}

export function addPlanCommand(cluster: Command, { io }: CliContext): void {
  withConnection(cluster.command('plan'))
    .description('preview what would move if nodes were added or removed')
    .option('--add <id[:zone[:weight]]>', 'plan to add this node; may be repeated', parsePlannedNode, [])
    .option(
      '--add-log <id[:zone]>',
      'plan to add this log-only node (role log); may be repeated',
      parsePlannedNode,
      [],
    )
    .option(
      '--remove <id>',
      'plan to remove this node; may be repeated',
      (id: string, before: readonly string[]) => [...before, id],
      [],
    )
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nExamples:\n  $ quoin cluster plan --add n4\n  $ quoin cluster plan --add n4:zone-b:2 --remove n1\n  $ quoin cluster plan --remove n3 --json\n  $ quoin cluster plan --add-log l1',
    )
    .action(async (options: PlanOptions) => {
      const map = await withCluster(options, io, async (client) => parseClusterMap(client.map));
      const moves = planMembership(map, options);
      if (options.json === true) printJson(io, moves);
      else printLine(io.stdout, formatPlan(map, moves));
    });
}
