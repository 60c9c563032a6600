/** `quoin queue list`, `jobs NAME`, `dead NAME`, `retry NAME [ID…]` and `delete NAME ID…` */
import { type Command, Option } from 'commander';
import { formatAge, plural } from '../../../api/status/figures.js';
import { QuoinError } from '../../../base/errors.js';
import {
  type DeadJobQuery,
  deleteJob,
  type InspectedQueue,
  inspectQueue,
  type JobQuery,
  LIVE_JOB_STATES,
  listQueues,
  readDeadJobPage,
  readJobPage,
  retryAllDeadJobs,
  retryDeadJob,
} from '../../../client/inspection/queues.js';
import { type CliContext, type CliIo, printJson, printLine } from '../../io.js';
import { formatTable } from '../../table.js';
import {
  addStructureSubcommand,
  printNextPage,
  printStructures,
  type StructureOptions,
  truncateCell,
  withBucketHandle,
  withPages,
} from './common.js';

const MAX_ERROR_LENGTH = 200;

interface RetryOptions extends StructureOptions {
  readonly all?: boolean;
}

function toQueueCells(queue: InspectedQueue): (string | number)[] {
  const { name, ready, running, delayed, blocked, dead, oldestDueMs, expiredLeases, refused, problems } =
    queue;
  const age = oldestDueMs === 0 ? '-' : formatAge(oldestDueMs);
  const status = problems.join(', ') || 'ok';
  return [name, ready, running, delayed, blocked, dead, age, expiredLeases, refused, status];
}

function printJobs(name: string, options: StructureOptions & JobQuery, io: CliIo): Promise<void> {
  return withBucketHandle(options, io, async (bucket) => {
    const { items, next } = await readJobPage(bucket, name, options);
    if (items.length === 0) await inspectQueue(bucket, name);
    if (options.json === true) {
      printJson(io, { jobs: items, next: next ?? null });
      return;
    }
    const hasErrors = items.some(({ error }) => error !== undefined);
    const header = ['id', 'state', 'due', 'attempts', 'value', ...(hasErrors ? ['error'] : [])];
    const cells = items.map(({ id, state, dueAt, attempts, raw, error }) => [
      id,
      state,
      dueAt?.toJSON() ?? '-',
      attempts,
      truncateCell(raw),
      ...(hasErrors ? [truncateCell(error ?? '-', MAX_ERROR_LENGTH)] : []),
    ]);
    printLine(io.stdout, items.length === 0 ? 'No jobs.' : formatTable(header, cells));
    printNextPage(io, next);
  });
}

function deleteJobs(
  name: string,
  ids: readonly string[],
  options: StructureOptions,
  io: CliIo,
): Promise<void> {
  return withBucketHandle(options, io, async (bucket) => {
    const missing: string[] = [];
    for (const id of new Set(ids)) if (!(await deleteJob(bucket, name, id))) missing.push(id);
    const deleted = new Set(ids).size - missing.length;
    if (deleted === 0) await inspectQueue(bucket, name);
    if (options.json === true) printJson(io, { deleted, missing });
    else printLine(io.stdout, `Deleted ${plural(deleted, 'job')}.`);
    if (missing.length > 0)
      throw new QuoinError('NOT_FOUND', `queue '${name}' has no job '${missing.join("', '")}'`, {
        remedy: `See \`quoin queue jobs ${name}\`.`,
      });
  });
}

function printDeadJobs(name: string, options: StructureOptions & DeadJobQuery, io: CliIo): Promise<void> {
  return withBucketHandle(options, io, async (bucket) => {
    const { items, next } = await readDeadJobPage(bucket, name, options);
    if (items.length === 0) await inspectQueue(bucket, name);
    if (options.json === true) {
      printJson(io, { jobs: items, next: next ?? null });
      return;
    }
    const cells = items.map(({ id, failedAt, attempts, raw, error }) => [
      id,
      failedAt.toJSON(),
      attempts,
      truncateCell(raw),
      truncateCell(error, MAX_ERROR_LENGTH),
    ]);
    printLine(
      io.stdout,
      items.length === 0
        ? 'No dead jobs.'
        : formatTable(['id', 'failed', 'attempts', 'value', 'error'], cells),
    );
    printNextPage(io, next);
  });
}

async function retryJobs(
  name: string,
  ids: readonly string[],
  options: RetryOptions,
  io: CliIo,
): Promise<void> {
  const { all = false } = options;
  if (all ? ids.length > 0 : ids.length === 0)
    throw new QuoinError('USAGE', 'give either the ids of dead jobs or --all');
  await withBucketHandle(options, io, async (bucket) => {
    let retried = 0;
    const notDead: string[] = [];
    if (all) for await (const count of retryAllDeadJobs(bucket, name)) retried = count;
    for (const id of new Set(ids))
      if (await retryDeadJob(bucket, name, id)) retried++;
      else notDead.push(id);
    if (retried === 0) await inspectQueue(bucket, name);
    if (options.json === true) printJson(io, { retried, notDead });
    else printLine(io.stdout, `Retried ${plural(retried, 'job')}.`);
    if (notDead.length > 0)
      throw new QuoinError('NOT_FOUND', `queue '${name}' has no dead job '${notDead.join("', '")}'`, {
        remedy: `See \`quoin queue dead ${name}\`.`,
      });
  });
}

export function addQueueCommand(program: Command, { io }: CliContext): void {
  const parent = program
    .command('queue')
    .description('list job queues, and print, retry or delete their jobs')
    .addHelpText('after', '\nExamples:\n  $ quoin queue list\n  $ quoin queue dead mails');
  addStructureSubcommand(parent, 'list', 'a JSON list')
    .description('list the queues of a bucket, with their jobs in each state, and whether those advance')
    .addHelpText('after', '\nExamples:\n  $ quoin queue list --bucket shop')
    .action((options: StructureOptions) =>
      printStructures(options, io, {
        kind: 'queue',
        header: [
          'queue',
          'ready',
          'running',
          'delayed',
          'blocked',
          'dead',
          'oldest due',
          'expired',
          'refused',
          'status',
        ],
        list: listQueues,
        toCells: toQueueCells,
      }),
    );
  withPages(addStructureSubcommand(parent, 'jobs', '{ jobs, next }, with whole values'), 'jobs')
    .description('print a page of running, ready, delayed and blocked jobs, in the order in which they start')
    .argument('<name>', 'the queue')
    .addOption(new Option('--state <state>', 'only jobs in this state').choices(LIVE_JOB_STATES))
    .addHelpText('after', '\nExamples:\n  $ quoin queue jobs mails --state delayed')
    .action((name: string, options: StructureOptions & JobQuery) => printJobs(name, options, io));
  withPages(
    addStructureSubcommand(parent, 'dead', '{ jobs, next }, with whole values and the details of errors'),
    'jobs',
  )
    .description('print a page of dead jobs with their errors, oldest first')
    .argument('<name>', 'the queue')
    .option('--reverse', 'begin with the latest failure')
    .addHelpText('after', '\nExamples:\n  $ quoin queue dead mails --reverse --limit 10')
    .action((name: string, options: StructureOptions & DeadJobQuery) => printDeadJobs(name, options, io));
  addStructureSubcommand(parent, 'retry', '{ retried, notDead }')
    .description('give dead jobs all their attempts again; exits with 1 if an id is not that of a dead job')
    .argument('<name>', 'the queue')
    .argument('[ids...]', 'the jobs')
    .option('--all', 'retry all jobs that are dead now')
    .addHelpText(
      'after',
      '\nExamples:\n  $ quoin queue retry mails welcome-17\n  $ quoin queue retry mails --all',
    )
    .action((name: string, ids: string[], options: RetryOptions) => retryJobs(name, ids, options, io));
  addStructureSubcommand(parent, 'delete', '{ deleted, missing }')
    .description(
      'delete jobs in any state; a running one can no longer complete. Exits with 1 if an id is unknown',
    )
    .argument('<name>', 'the queue')
    .argument('<ids...>', 'the jobs')
    .addHelpText('after', '\nExamples:\n  $ quoin queue delete mails welcome-17')
    .action((name: string, ids: string[], options: StructureOptions) => deleteJobs(name, ids, options, io));
}
