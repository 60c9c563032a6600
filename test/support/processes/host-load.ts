/**
 * A program for a separate host (`hosts.ts`). It writes new keys to a cluster and reports their number until its standard input
 * ends. Then it reads them all, and reports those that differ from what was acknowledged. Its arguments are the nodes' URLs.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from '../../../src/client/index.js';
import { IS_CAMPAIGN } from '../effort.js';

const WRITERS = 4;
/** The pause between a writer's writes, since five nodes share the processors with it. */
const PAUSE_MS = IS_CAMPAIGN ? 5 : 100;
const SAID_EVERY_MS = 50;
const READ_AT_ONCE = 100;
/** A call may try two silent nodes and then wait for an election, all on a busy machine. */
const CALL_TIMEOUT_MS = 30_000;

/** The program's report, printed as one line of JSON each time. */
export interface LoadNews {
  readonly writes: number;
  /** The errors that writers and readers received. */
  readonly failures: readonly string[];
  /** Present at the end: keys that do not hold what was written. */
  readonly wrong?: readonly string[];
}

const urls = process.argv.slice(2);
const client = connect({ nodes: urls, timeoutMs: CALL_TIMEOUT_MS });
const written: string[] = [];
const failures: string[] = [];
let isOver = false;
process.stdin.resume().once('end', () => {
  isOver = true;
});

const say = (wrong?: readonly string[]): void => {
  const news: LoadNews = { writes: written.length, failures, ...(wrong && { wrong }) };
  process.stdout.write(`${JSON.stringify(news)}\n`);
};

async function write(writer: number): Promise<void> {
  for (let count = 0; !isOver; count++) {
    const key = `${writer}:${count}`;
    try {
      await client.bucket().set(key, key);
      written.push(key);
    } catch (error) {
      failures.push(`set ${key}: ${String(error)}`);
    }
    await delay(PAUSE_MS);
  }
}

/** Keys that do not hold what was written. */
async function wrongKeys(): Promise<string[]> {
  const wrong: string[] = [];
  for (let from = 0; from < written.length; from += READ_AT_ONCE) {
    const keys = written.slice(from, from + READ_AT_ONCE);
    const values = await Promise.all(keys.map((key) => client.bucket().getText(key)));
    wrong.push(...keys.filter((key, index) => values[index] !== key));
  }
  return wrong;
}

const writers = Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
while (!isOver) {
  say();
  await delay(SAID_EVERY_MS);
}
await writers;
say(await wrongKeys());
client.close();
