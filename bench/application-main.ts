/**
 * An application in a process of its own: `application-main.js LIBRARY LOCATION`. The library is `sqlite`, `bullmq`, or the URL of a build's entry.
 * Each line of its input is `setUp LOAD SECONDS`, `run LOAD SECONDS` or `close`. The first two get one line of JSON in reply.
 */
import { createInterface } from 'node:readline';
import type * as quoin from '../src/index.js';
import { openBullMq } from './application/bullmq-loads.js';
import { createQuoinListLoads } from './application/list-loads.js';
import { type ApplicationLoad, prepareQuoinLoads } from './application/loads.js';
import { createOrderedJobLoads } from './application/ordered-job-loads.js';
import { openSqlite } from './application/sqlite-loads.js';
import { createQuoinTableLoads } from './application/whole-table-loads.js';

interface OpenLibrary {
  readonly loads: Readonly<Record<string, ApplicationLoad>>;
  close(): Promise<void>;
}

async function openLibrary(library: string, location: string): Promise<OpenLibrary> {
  if (library === 'sqlite') return openSqlite(location);
  if (library === 'bullmq') return openBullMq(Number(location));
  const build = (await import(library)) as typeof quoin;
  const store = await build.open(location);
  const loads = {
    ...(await prepareQuoinLoads(store.bucket())),
    ...createQuoinTableLoads(store.bucket()),
    ...createQuoinListLoads(store.bucket(), build),
    ...createOrderedJobLoads(store.bucket()),
  };
  return { loads, close: () => Promise.resolve(store.close()) };
}

const opened = await openLibrary(process.argv[2]!, process.argv[3]!);
process.stdout.write('ready\n');
for await (const line of createInterface({ input: process.stdin })) {
  const [step, name = '', seconds] = line.split(' ');
  if (step !== 'setUp' && step !== 'run') break;
  const reply = await opened.loads[name]![step]?.(Number(seconds));
  process.stdout.write(`${JSON.stringify(reply ?? {})}\n`);
}
await opened.close();
process.stdin.destroy();
