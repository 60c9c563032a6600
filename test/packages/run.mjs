/**
 * Runs programs that use packages made for Redis, all side by side, once for each line of the standard input:
 *
 *   { "round": 1, "places": { "redlock": "redis://127.0.0.1:7001/3", ... } }
 *
 * It answers with a line for each program: its name, and what was wrong with it.
 */
import { createInterface } from 'node:readline';
import { Place } from './place.mjs';

const FILES = [
  './caches.mjs',
  './limits.mjs',
  './locks.mjs',
  './messages.mjs',
  './queues.mjs',
  './sessions.mjs',
];
/** In a campaign BullMQ also runs its large cases, which add some 250,000 jobs. */
const TIMEOUT_MS = process.env.QUOIN_EFFORT === undefined ? 150_000 : 900_000;

const programs = {};
// One after the other, since some CommonJS packages require ES modules, which must not be half loaded then.
for (const file of FILES) Object.assign(programs, (await import(file)).default);
console.log(JSON.stringify({ programs: Object.keys(programs) }));

/** Packages may report a failure in no other way. */
const stray = [];
for (const event of ['unhandledRejection', 'uncaughtException'])
  process.on(event, (error) => stray.push(String(error)));

async function run(name, url, round) {
  const place = new Place(url, `${name}:${round}`);
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`not over within ${TIMEOUT_MS} ms`)), TIMEOUT_MS);
  });
  let problem;
  try {
    await Promise.race([programs[name](place), late]);
  } catch (error) {
    problem = error.stack ?? String(error);
  }
  await Promise.race([place.close(), late]).catch((error) => {
    problem ??= `it does not end: ${error}`;
  });
  clearTimeout(timer);
  console.log(JSON.stringify({ round, name, problem }));
}

for await (const line of createInterface({ input: process.stdin })) {
  const { round, places } = JSON.parse(line);
  await Promise.all(Object.entries(places).map(([name, url]) => run(name, url, round)));
  console.log(JSON.stringify({ round, isOver: true, stray: stray.splice(0) }));
}
process.exit(0);
