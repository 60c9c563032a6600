/** `quoin table list`, `quoin table rows NAME`, `quoin table count NAME` and `quoin table export NAME` */
import type { Command } from 'commander';
import { plural } from '../../../api/status/figures.js';
import { QuoinError } from '../../../base/errors.js';
import { visibleLine } from '../../../base/visible-text.js';
import type { Bucket } from '../../../client/bucket/bucket.js';
import { toReadableKey } from '../../../client/inspection/structure-keys.js';
import { exportRows } from '../../../client/inspection/table-export.js';
import {
  countRows,
  formatRowCell,
  formatTableIndex,
  type InspectedRows,
  inspectTable,
  listTables,
  type RowQuery,
  type RowRangeQuery,
  readRowPage,
} from '../../../client/inspection/tables.js';
import { type CliContext, type CliIo, printJson, printLine, untilDrained } from '../../io.js';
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

function printGrid(io: CliIo, { items, columns, omittedColumnCount, invalid, next }: InspectedRows): void {
  const header = columns.map((field) => visibleLine(truncateCell(field)));
  const cells = items.map((row) => columns.map((field) => truncateCell(formatRowCell(row, field))));
  printLine(io.stdout, items.length === 0 ? 'No rows.' : formatTable(header, cells));
  if (omittedColumnCount > 0)
    printLine(io.stderr, `--json shows ${plural(omittedColumnCount, 'more field')}.`);
  for (const { readableKey } of invalid)
    printLine(io.stderr, `${visibleLine(readableKey)} holds no JSON object.`);
  printNextPage(io, next);
}

async function printAllRows(io: CliIo, bucket: Bucket, name: string, isSnapshot: boolean): Promise<void> {
  let invalidCount = 0;
  for await (const batch of exportRows(bucket, name, isSnapshot ? 'snapshot' : 'latest')) {
    for (const { key, row, expiresAt } of batch)
      if (row === undefined) {
        invalidCount++;
        printLine(io.stderr, `${visibleLine(toReadableKey(key))} holds no JSON object.`);
      } else printJson(io, { row, expiresAt });
    await untilDrained(io.stdout);
  }
  if (invalidCount > 0)
    throw new QuoinError(
      'WRONG_TYPE',
      `the export lacks ${plural(invalidCount, 'row')} that other code has overwritten`,
      { remedy: 'All other rows were exported.' },
    );
}

function withRange(command: Command): Command {
  return command
    .argument('<name>', 'the table')
    .option('--index <name>', 'read through this index')
    .option(
      '--prefix <values>',
      'only rows whose first fields equal these: one value, of the type that the table stores, or a JSON list',
    )
    .option('--from <values>', 'only rows from these values on, in the fields after the prefix')
    .option('--to <values>', 'only rows below these values');
}

export function addTableCommand(program: Command, { io }: CliContext): void {
  const parent = program
    .command('table')
    .description('list tables, and print, count or export their rows')
    .addHelpText('after', '\nExamples:\n  $ quoin table list\n  $ quoin table rows tickets');
  addStructureSubcommand(parent, 'list', 'a JSON list')
    .description('list the tables of a bucket, with their keys and indexes')
    .addHelpText('after', '\nExamples:\n  $ quoin table list --bucket shop')
    .action((options: StructureOptions) =>
      printStructures(options, io, {
        kind: 'table',
        header: ['table', 'key', 'version', 'indexes'],
        list: listTables,
        toCells: ({ name, key, version = '-', indexes }) => [
          name,
          key.join(', '),
          version,
          indexes.map(formatTableIndex).join(', ') || '-',
        ],
      }),
    );
  withRange(
    withPages(
      addStructureSubcommand(parent, 'rows', '{ rows, invalidKeys, next }, with whole values'),
      'rows',
    ),
  )
    .description('print a page of rows as they are stored, in the order of the primary key or of an index')
    .option('--reverse', 'begin with the last row')
    .addHelpText(
      'after',
      `
Examples:
  $ quoin table rows tickets --from 100 --limit 20
  $ quoin table rows tickets --index byStatus --prefix open --json`,
    )
    .action((name: string, options: StructureOptions & RowQuery) =>
      withBucketHandle(options, io, async (bucket) => {
        const page = await readRowPage(bucket, await inspectTable(bucket, name), options);
        if (options.json !== true) printGrid(io, page);
        else
          printJson(io, {
            rows: page.items,
            invalidKeys: page.invalid.map(({ key }) => key),
            next: page.next ?? null,
          });
      }),
    );
  withRange(addStructureSubcommand(parent, 'count', '{ count }'))
    .description('count the rows of a table or of a range')
    .addHelpText('after', '\nExamples:\n  $ quoin table count tickets --index byStatus --prefix open')
    .action((name: string, options: StructureOptions & RowRangeQuery) =>
      withBucketHandle(options, io, async (bucket) => {
        const count = await countRows(bucket, await inspectTable(bucket, name), options);
        if (options.json === true) printJson(io, { count });
        else printLine(io.stdout, String(count));
      }),
    );
  addStructureSubcommand(parent, 'export', 'JSON lines, as without this option')
    .argument('<name>', 'the table')
    .description('print all rows as they are stored, each as a line of JSON with row and expiresAt')
    .option('--snapshot', 'print the rows of one moment, while writes go on')
    .addHelpText('after', '\nExamples:\n  $ quoin table export tickets > tickets.jsonl')
    .action((name: string, options: StructureOptions & { readonly snapshot?: boolean }) =>
      withBucketHandle(options, io, (bucket) => printAllRows(io, bucket, name, options.snapshot === true)),
    );
}
