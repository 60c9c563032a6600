/** What `quoin table` and `quoin queue` share: the connection, the list of names, and pages. */
import type { Command } from 'commander';
import { plural } from '../../../api/status/figures.js';
import type { BucketHandle } from '../../../client/bucket/bucket-handle.js';
import type { StructurePage } from '../../../client/inspection/names.js';
import type { StructureKind } from '../../../client/inspection/structure-keys.js';
import {
  type ConnectionOptions,
  findBucketName,
  integerOption,
  withCluster,
  withConnection,
} from '../../connection.js';
import { type CliIo, printJson, printLine } from '../../io.js';
import { formatTable } from '../../table.js';

const DEFAULT_PAGE_ITEMS = 100;
const MAX_PAGE_ITEMS = 1000;

export interface StructureOptions extends ConnectionOptions {
  readonly json?: boolean;
}

export function addStructureSubcommand(parent: Command, name: string, json: string): Command {
  return withConnection(parent.command(name))
    .option('--bucket <name>', 'bucket to use')
    .option('--json', `print ${json}`);
}

export function withPages(command: Command, items: string): Command {
  return command
    .option(
      '--limit <count>',
      `${items} in a page, at most ${MAX_PAGE_ITEMS}`,
      integerOption(1, MAX_PAGE_ITEMS),
      DEFAULT_PAGE_ITEMS,
    )
    .option('--after <position>', 'continue after the page that has printed this position');
}

export function withBucketHandle(
  options: ConnectionOptions,
  io: CliIo,
  action: (bucket: BucketHandle) => Promise<void>,
): Promise<void> {
  return withCluster(options, io, async (cluster) =>
    action(cluster.bucket(await findBucketName(options, io, cluster))),
  );
}

/** One long value would otherwise widen every line of a grid. */
export function truncateCell(text: string, maxLength = 60): string {
  return text.length <= maxLength ? text : `${text.slice(0, maxLength - 1).replace(/\p{Surrogate}$/u, '')}…`;
}

export function printNextPage(io: CliIo, next: string | undefined): void {
  if (next !== undefined) printLine(io.stderr, `For the next page, add --after ${next}`);
}

interface Listing<Item> {
  readonly kind: StructureKind;
  readonly header: readonly string[];
  readonly list: (bucket: BucketHandle, after: string | undefined) => Promise<StructurePage<Item>>;
  readonly toCells: (item: Item) => readonly (string | number)[];
}

export function printStructures<Item>(
  options: StructureOptions,
  io: CliIo,
  { kind, header, list, toCells }: Listing<Item>,
): Promise<void> {
  return withBucketHandle(options, io, async (bucket) => {
    const pages: StructurePage<Item>[] = [];
    // Other buckets hold neither tables nor queues, and a range read would scan all their keys.
    if ((await bucket.transport.readTraits()).areKeysTogether)
      do pages.push(await list(bucket, pages.at(-1)?.next));
      while (pages.at(-1)?.next !== undefined);
    const items = pages.flatMap((page) => page.items);
    const deniedCount = pages.reduce((sum, page) => sum + page.deniedCount, 0);
    if (options.json === true) printJson(io, items);
    else if (items.length > 0) printLine(io.stdout, formatTable(header, items.map(toCells)));
    else if (deniedCount === 0) printLine(io.stdout, `Bucket ${bucket.name} has no ${kind}s.`);
    if (deniedCount > 0)
      printLine(io.stderr, `Not shown: ${plural(deniedCount, kind)} that this user may not read.`);
  });
}
