/**
 * Measures what the asynchronous context of transactions costs them, and the application's other promises:
 * `npm run build && npx tsx bench/transaction-context.ts [ROUNDS] [MILLISECONDS]`. Each round has one process with the context, and
 * one whose client finds no `AsyncLocalStorage`, as in a browser.
 */
import { execFileSync } from 'node:child_process';
import type { Quoin } from '../src/index.js';
import { machineLine } from './support/machine.js';
import { median } from './support/statistics.js';
import { temporaryDirectory } from './support/temporary-directory.js';

/** Nanoseconds for each call, by the name of the load. */
type Timings = Record<string, number>;

const ENTRY = new URL('../dist/src/index.js', import.meta.url).href;
const AWAITS_PER_CALL = 1000;
const WRITERS = 50;
const [rounds = '5', durationMs = '1000', variant] = process.argv.slice(2);

/** The first of two passes warms the code up. */
async function time(call: () => Promise<unknown>, perCall = 1): Promise<number> {
  let nanoseconds = 0;
  for (const limitMs of [Number(durationMs) / 2, Number(durationMs)]) {
    const startedAtMs = performance.now();
    let calls = 0;
    for (; performance.now() - startedAtMs < limitMs; calls++) await call();
    nanoseconds = ((performance.now() - startedAtMs) * 1e6) / (calls * perCall);
  }
  return nanoseconds;
}

function timeAwaits(): Promise<number> {
  return time(async () => {
    for (let count = 0; count < AWAITS_PER_CALL; count++) await Promise.resolve(count);
  }, AWAITS_PER_CALL);
}

async function measure(db: Quoin): Promise<Timings> {
  const bucket = db.bucket();
  await bucket.set('key', 'value');
  const timings: Timings = { 'await, before any transaction': await timeAwaits() };
  timings['empty transaction'] = await time(() => db.transaction(() => {}));
  timings['transaction with one read'] = await time(() => db.transaction((tx) => tx.get('key')));
  const keys = Array.from({ length: WRITERS }, (_, writer) => `count:${writer}`);
  timings[`transaction with a read and a write, ${WRITERS} callers`] = await time(
    () => Promise.all(keys.map((key) => db.transaction((tx) => tx.increment(key)))),
    WRITERS,
  );
  timings['await, inside a transaction'] = await db.transaction(timeAwaits);
  let end = (): void => {};
  const running = db.transaction(() => new Promise<void>((resolve) => (end = resolve)));
  timings['await, beside a running transaction'] = await timeAwaits();
  timings['get, beside a running transaction'] = await time(() => bucket.get('key'));
  end();
  await running;
  return timings;
}

async function runVariant(): Promise<void> {
  const getBuiltinModule = process.getBuiltinModule.bind(process);
  if (variant === 'without')
    process.getBuiltinModule = (name: string) =>
      name === 'node:async_hooks' ? undefined : getBuiltinModule(name);
  const library = (await import(ENTRY)) as { Quoin: typeof Quoin };
  const directory = temporaryDirectory('quoin-context-');
  const db = new library.Quoin(directory.path);
  try {
    console.log(JSON.stringify(await measure(db)));
  } finally {
    await db.close();
    await directory.remove();
  }
}

function compareVariants(): void {
  const results = { without: [] as Timings[], with: [] as Timings[] };
  for (let round = 0; round < Number(rounds); round++)
    for (const [name, list] of Object.entries(results)) {
      const args = [...process.execArgv, process.argv[1]!, rounds, durationMs, name];
      list.push(JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' })) as Timings);
    }
  console.log(`${machineLine()}\nNanoseconds for each call, the median of ${rounds} rounds:`);
  const toRow = (load: string) => {
    const [without, withContext] = [results.without, results.with].map((list) =>
      median(list.map((timings) => timings[load]!)),
    ) as [number, number];
    const ratio = Number((withContext / without).toFixed(2));
    return [load, { without: Math.round(without), with: Math.round(withContext), ratio }] as const;
  };
  console.table(Object.fromEntries(Object.keys(results.with[0] ?? {}).map(toRow)));
}

if (variant === undefined) compareVariants();
else await runVariant();
