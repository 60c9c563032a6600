/**
 * An application with a node inside, for `update.heavy.test.ts`: `start --config FILE PACKAGE`, where PACKAGE is the folder of the
 * release that it has installed. It writes and reads until SIGTERM, and prints a line for each write that was acknowledged (`wrote
 * BUCKET KEY`) and for each failure.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parse } from 'yaml';
import type * as Quoin from '../../../src/index.js';

const PAUSE_MS = 200;

const [path = '', folder = ''] = process.argv.slice(-2);
const { startNode } = (await import(pathToFileURL(join(folder, 'dist/src/index.js')).href)) as typeof Quoin;
// The file has a log format, which only a server takes.
const options = { ...(parse(readFileSync(path, 'utf8')) as Quoin.StartNodeOptions), log: {} };

const stopping = new AbortController();
for (const event of ['SIGTERM', 'disconnect']) process.once(event, () => stopping.abort());
process.channel?.unref();

const node = await startNode(options);
await node.ready();
const names = options.buckets?.map(({ name }) => name) ?? [];
for (let round = 0; !stopping.signal.aborted; round++) {
  const name = names[round % names.length]!;
  const key = `embedded:${process.pid}:${round}`;
  try {
    await node.bucket(name).set(key, `value of ${key}`);
    process.stdout.write(`wrote ${name} ${key}\n`);
    const found = await node.bucket(name).getText(key);
    if (found !== `value of ${key}`) throw new Error(`${key} was read as ${found}`);
  } catch (error) {
    process.stdout.write(`failed: ${String(error)}\n`);
  }
  await delay(PAUSE_MS);
}
await node.close();
