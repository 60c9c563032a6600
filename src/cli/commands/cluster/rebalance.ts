/**
 * `quoin cluster rebalance`: balances the data or the load of the groups, and pauses moving slots. The cluster moves the slots by
 * itself. The command only shows the progress.
 */
import { type Command, Option } from 'commander';
import { type MigrationStatus, parseMigrationStatus } from '../../../api/status/migration.js';
import { counted, describeMoving } from '../../../api/status/progress.js';
import { asList, asObject, type JsonObject } from '../../../base/encoding/json-values.js';
import { MEASURES, type Measure } from '../../../services/rebalance/types.js';
import type { ClusterClient } from '../../clients/cluster-client.js';
import { type ConnectionOptions, withCluster, withConnection } from '../../connection.js';
import { type CliContext, printJson, printLine } from '../../io.js';
import { formatTable } from '../../table.js';
import { pollUntilDone } from '../../watching.js';

interface RebalanceOptions extends ConnectionOptions {
  readonly by: Measure;
  readonly dryRun?: boolean;
  readonly pause?: boolean;
  readonly resume?: boolean;
  readonly wait: boolean;
  readonly json?: boolean;
}

const MEGABYTE = 1024 * 1024;

const UNITS: Readonly<Record<Measure, string>> = { slots: 'slots', bytes: 'MB', load: 'load' };

function formatAmount(amount: unknown, by: Measure): string {
  const value = by === 'bytes' ? Number(amount) / MEGABYTE : Number(amount);
  return value < 10 && by !== 'slots' ? value.toFixed(1) : String(Math.round(value));
}

const range = ({ first, last }: JsonObject): string =>
  first === last ? String(first) : `${String(first)}-${String(last)}`;

/** Lists the first slots and the number of the others. */
function formatSlotList(slots: readonly string[]): string {
  const shown = slots.slice(0, 8).join(' ');
  return slots.length > 8 ? `${shown} and ${slots.length - 8} more` : shown;
}

function formatPlan(plan: JsonObject, by: Measure): string {
  const groups = formatTable(
    ['group', UNITS[by], 'after'],
    asList(plan.groups)
      .map(asObject)
      .map(({ group, before, after }) => [String(group), formatAmount(before, by), formatAmount(after, by)]),
  );
  const moves = formatTable(
    ['from group', 'to group', 'slots'],
    asList(plan.moves)
      .map(asObject)
      .map((move) => [
        String(move.fromGroup),
        String(move.toGroup),
        formatSlotList(asList(move.slots).map(asObject).map(range)),
      ]),
  );
  const hot = asList(plan.hotSlots)
    .map(asObject)
    .map(
      ({ slot, group }) =>
        `Slot ${String(slot)} of group ${String(group)} alone has more than a group's fair share, and stays: spread its keys over more hash tags.`,
    );
  return [groups, ...(plan.movedSlots === 0 ? [] : [moves]), hot.join('\n')]
    .filter((part) => part !== '')
    .join('\n\n');
}

async function pause(
  client: ClusterClient,
  isPaused: boolean,
  { json }: RebalanceOptions,
  { io }: CliContext,
) {
  await client.request('POST', `/v1/cluster/rebalance/${isPaused ? 'pause' : 'resume'}`);
  if (json === true) printJson(io, { paused: isPaused });
  else
    printLine(
      io.stdout,
      isPaused
        ? 'No further slot moves until `quoin cluster rebalance --resume`. Migrations in progress will finish.'
        : 'Slots move as planned: `quoin cluster status` shows the progress.',
    );
}

async function rebalance(
  client: ClusterClient,
  options: RebalanceOptions,
  context: CliContext,
): Promise<void> {
  const { io } = context;
  const { by, dryRun = false, wait, json = false } = options;
  const plan = await client.request('POST', '/v1/cluster/rebalance', { by, dryRun });
  const movedSlots = Number(plan.movedSlots);
  const hasPlan = movedSlots > 0;
  if (!json) printLine(io.stdout, formatPlan(plan, by));
  const fetchStatus = async (): Promise<MigrationStatus> =>
    parseMigrationStatus(await client.request('GET', '/v1/cluster/rebalance'));
  const isPaused = hasPlan && !dryRun && (await fetchStatus()).paused;
  const watches = hasPlan && !dryRun && !isPaused && wait;
  const isDone =
    !hasPlan ||
    (watches &&
      (await pollUntilDone(io, json, async () => {
        const status = await fetchStatus();
        return status.movingSlots === 0 || status.paused ? undefined : describeMoving(status);
      })));
  const slots = counted(movedSlots, 'slot');
  const outcome = (): string => {
    if (!hasPlan) return 'The groups are balanced as well as slots allow: nothing moves.';
    if (dryRun) return `${slots} would move.`;
    if (isPaused) return `${slots} will move after \`quoin cluster rebalance --resume\`.`;
    return isDone
      ? `${slots} moved`
      : `${slots} are moving in the background:\`quoin cluster status\` shows the progress.`;
  };
  if (json) printJson(io, { ...plan, paused: isPaused, done: isDone });
  else printLine(io.stdout, `\n${outcome()}`);
  if (watches && !isDone) context.exitCode = 1;
}

export function addRebalanceCommand(cluster: Command, context: CliContext): void {
  withConnection(cluster.command('rebalance'))
    .description('balance the groups by migrating slots, or pause slot migration')
    .addOption(
      new Option('--by <measure>', 'what to balance: number of slots, bytes of data, or recent requests')
        .choices(MEASURES)
        .default('slots'),
    )
    .option('--dry-run', 'show what would move, and change nothing')
    .addOption(
      new Option('--pause', 'pause slot migration in the whole cluster until --resume').conflicts([
        'resume',
        'dryRun',
      ]),
    )
    .addOption(new Option('--resume', 'resume slot migration').conflicts('dryRun'))
    .option('--no-wait', 'do not wait for completion')
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nRequests are served while slots migrate. Ctrl-C stops only this command; the migration continues. The key cluster.moveRate limits how fast.\n\nExamples:\n  $ quoin cluster rebalance --by load --dry-run\n  $ quoin cluster rebalance --by load\n  $ quoin cluster rebalance --pause',
    )
    .action((options: RebalanceOptions) =>
      withCluster(options, context.io, (client) =>
        options.pause === true || options.resume === true
          ? pause(client, options.pause === true, options, context)
          : rebalance(client, options, context),
      ),
    );
}
