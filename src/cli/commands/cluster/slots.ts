/**
 * `quoin cluster slots`: shows which group owns which slots, and moves slots to another group. The cluster moves them by itself.
 * The command only shows the progress.
 */
import { type Command, InvalidArgumentError } from 'commander';
import { counted } from '../../../api/status/progress.js';
import { asList, asObject, type JsonObject } from '../../../base/encoding/json-values.js';
import { SLOT_COUNT } from '../../../base/slots.js';
import { type ConnectionOptions, withCluster, withConnection } from '../../connection.js';
import { type CliContext, printJson, printLine } from '../../io.js';
import { formatTable } from '../../table.js';
import { pollUntilDone } from '../../watching.js';

interface SlotRange {
  readonly first: number;
  readonly last: number;
}

interface SlotsOptions extends ConnectionOptions {
  readonly to?: number;
  readonly wait: boolean;
  readonly json?: boolean;
}

function slotRange(text: string): SlotRange {
  const match = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(text);
  const first = Number(match?.[1] ?? -1);
  const last = Number(match?.[2] ?? first);
  if (first < 0 || last < first || last >= SLOT_COUNT)
    throw new InvalidArgumentError(
      `It must be one slot or a range of them, such as 100 or 0-99; the last slot is ${SLOT_COUNT - 1}.`,
    );
  return { first, last };
}

function groupNumber(text: string): number {
  if (!/^\d{1,5}$/.test(text) || Number(text) === 0)
    throw new InvalidArgumentError('It must be the number of a group, as `quoin cluster status` shows it.');
  return Number(text);
}

function formatRange({ first, last }: JsonObject): string {
  return first === last ? String(first) : `${String(first)}-${String(last)}`;
}

/** Returns the moves in progress that concern these slots. */
function findMigrations(response: JsonObject, within: SlotRange): JsonObject[] {
  return asList(response.moves)
    .map(asObject)
    .filter(({ first, last }) => Number(first) <= within.last && Number(last) >= within.first);
}

function countMigratingSlots(moves: readonly JsonObject[], within: SlotRange): number {
  const moving = new Set<number>();
  for (const { first, last } of moves)
    for (
      let slot = Math.max(Number(first), within.first);
      slot <= Math.min(Number(last), within.last);
      slot++
    )
      moving.add(slot);
  return moving.size;
}

function formatSlots(response: JsonObject): string {
  const owners = formatTable(
    ['slots', 'group'],
    asList(response.owners)
      .map(asObject)
      .map((range) => [formatRange(range), String(range.group)]),
  );
  const moves = asList(response.moves).map(asObject);
  if (moves.length === 0) return owners;
  const moving = formatTable(
    ['moving', 'from group', 'to group'],
    moves.map((move) => [formatRange(move), String(move.fromGroup), String(move.toGroup)]),
  );
  return `${owners}\n\n${moving}`;
}

export function addSlotsCommand(cluster: Command, context: CliContext): void {
  const { io } = context;
  withConnection(cluster.command('slots'))
    .description('show which group owns which slots, or move some to another group')
    .argument('[slots]', 'the slots to move, FIRST or FIRST-LAST', slotRange)
    .option('--to <group>', 'the target group', groupNumber)
    .option('--no-wait', 'do not wait for completion')
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nRequests are served while slots migrate. Ctrl-C stops only this command; the migration continues.\n\nExamples:\n  $ quoin cluster slots\n  $ quoin cluster slots 0-999 --to 2\n  $ quoin cluster slots 42 --to 3 --no-wait',
    )
    .action(async (range: SlotRange | undefined, options: SlotsOptions, command: Command) => {
      const { to, wait, json = false } = options;
      if ((range === undefined) !== (to === undefined))
        command.error('error: give the slots and --to GROUP, or neither of them');
      await withCluster(options, io, async (client) => {
        if (range === undefined || to === undefined) {
          const response = await client.request('GET', '/v1/cluster/slots');
          if (json) printJson(io, response);
          else printLine(io.stdout, formatSlots(response));
          return;
        }
        await client.request('POST', '/v1/cluster/slots', { ...range, group: to });
        const isDone =
          wait &&
          (await pollUntilDone(io, json, async () => {
            const left = countMigratingSlots(
              findMigrations(await client.request('GET', '/v1/cluster/slots'), range),
              range,
            );
            return left === 0 ? undefined : `${counted(left, 'slot')} still to move to group ${to}`;
          }));
        const text = formatRange({ ...range });
        if (json) printJson(io, { ...range, group: to, done: isDone });
        else if (isDone) printLine(io.stdout, `group ${to} owns slots ${text}`);
        else
          printLine(
            io.stdout,
            `Slots ${text} are moving to group ${to} in the background:\`quoin cluster slots\` shows the progress.`,
          );
        if (wait && !isDone) context.exitCode = 1;
      });
    });
}
