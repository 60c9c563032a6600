/** Real processes that write to the stores of a node, and die. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { beforeAll, expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { ENGINES } from '../../src/engine/engines.js';
import { effort } from '../support/effort.js';
import { buildProgram } from '../support/processes/program.js';
import { contents } from './support/disk-writes.js';
import { removeDirectory, temporaryDirectory } from './support/lmdb.js';
import { openStoresFor } from './support/stores.js';

let program: string;
beforeAll(async () => {
  program = await buildProgram(new URL('./support/store-writer.ts', import.meta.url));
});

test.each(ENGINES)(
  'a process killed at any moment leaves whole batches, and every one that it reported (%s)',
  async (engine) => {
    const directory = temporaryDirectory();
    const random = new SeededRandom(`kills ${engine}`);
    let reached = 0;
    for (let kill = 0; kill < effort(5, 2); kill++) {
      const child = spawn(process.execPath, [program, directory, engine], {
        stdio: ['ignore', 'pipe', 'inherit'],
      });
      const killAfter = reached + 1 + random.integer(4);
      const delayMs = random.float() * 12;
      let reported = reached;
      for await (const line of createInterface({ input: child.stdout })) {
        reported = Number(line);
        // The moment of the kill is spread over the next commit.
        if (reported === killAfter) setTimeout(() => child.kill('SIGKILL'), delayMs);
      }
      if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
      expect(child.signalCode).toBe('SIGKILL');
      const store = await openStoresFor(directory, 'lmdb');
      reached = Number(store.note('batch'));
      expect(reached).toBeGreaterThanOrEqual(reported);
      const wanted = String(reached).repeat(20);
      const tables = { a: store.openTable('a'), b: store.openTable('b', engine) };
      for (const table of Object.values(tables)) {
        const found = contents(table);
        expect(found.length).toBeGreaterThan(1400);
        expect(found.filter(([, value]) => value !== wanted)).toEqual([]);
      }
      const tagged = contents(tables.b).filter(([key]) => key.startsWith('{s}'));
      expect(tagged.map(([key]) => key)).toEqual([`{s}${reached}`]);
      await store.close();
    }
    removeDirectory(directory);
  },
);

test.each([
  ['worker', 'exit', 7],
  ['worker', 'throw', 1],
  ['worker', 'terminate', 0],
  ['worker', 'crash', 0],
  ['worker', 'overflow', 'SIGABRT'],
  ['main', 'throw', 'SIGABRT'],
])('a process ends during a commit of its %s thread, by %s', async (thread, ending, outcome) => {
  const directory = temporaryDirectory();
  const writer = await buildProgram(new URL('./support/exiting-writer.ts', import.meta.url));
  const { status, signal, stderr } = spawnSync(process.execPath, [writer, directory, thread, ending], {
    cwd: directory,
    encoding: 'utf8',
    timeout: 120_000,
    killSignal: 'SIGKILL',
  });
  removeDirectory(directory);
  expect(status ?? signal).toBe(outcome);
  expect(stderr.includes('Error: a defect')).toBe(ending === 'throw' || ending === 'crash');
});
