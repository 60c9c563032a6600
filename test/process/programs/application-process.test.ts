/** An embedded node shares its process with an application that fills the thread pool, or has preloads and flags. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { LIMITS } from '../../../src/base/limits.js';
import {
  cleanUp,
  end,
  newDirectory,
  ROOT,
  run,
  runNode,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';
import { preloadIntoNodeThread } from '../../support/processes/thread-preload.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

afterEach(cleanUp);

/** All pool threads wait for a pipe until the process dies, so a call that needs one of them never ends. */
const PRELUDE = `import { execFileSync } from 'node:child_process';
  import fs from 'node:fs';
  import { open, startNode } from 'quoin';
  process.chdir(process.env.DIRECTORY);
  function fillPool() {
    execFileSync('mkfifo', ['pipe' + process.pid]);
    for (let thread = 0; thread < 4; thread++) fs.open('pipe' + process.pid, 'r', () => {});
  }`;

async function startBusy(directory: string, body: string, environment = {}) {
  const program = await run(`${PRELUDE}\n${body}`, {
    DIRECTORY: directory,
    UV_THREADPOOL_SIZE: '4',
    ...environment,
  });
  await program.line((line) => line === 'done', TIMEOUT_MS);
  return program;
}

test('with a full thread pool a directory opens, creates a bucket, begins a segment and publishes', async () => {
  const program = await startBusy(
    newDirectory(),
    `fillPool();
    const store = await open('./data');
    const files = await store.createBucket({ name: 'files' });
    const value = Buffer.alloc(${LIMITS.logSegmentBytes / 16}, 'abc');
    for (let count = 0; count < 18; count++) await files.set('large', value);
    console.log(value.equals(await files.get('large')), fs.readdirSync('data/log').length, await store.publish('news', 'a'));
    console.log('done');`,
  );
  expect(program.output()).toBe('true 2 0\ndone\n');
});

test('with full thread pools a process attaches to a shared directory, and takes it over', async () => {
  const directory = newDirectory();
  const opening = `const bucket = (await open('./data', { shared: true, timeoutMs: ${TIMEOUT_MS} })).bucket();`;
  const owner = await startBusy(directory, `${opening} fillPool(); console.log('done');`);
  const attached = await startBusy(
    directory,
    `fillPool();
    ${opening}
    console.log(await bucket.increment('n'));
    process.kill(${owner.pid}, 'SIGKILL');
    console.log(await bucket.increment('n'));
    console.log('done');`,
  );
  expect(attached.output()).toBe('1\n2\ndone\n');
});

test('with a full thread pool nodes resolve and reconnect to a restarted peer, and commit', async () => {
  const base = await freeBasePort(quoinPortOffsets(2));
  const program = await startBusy(
    newDirectory(),
    `const start = (n, host = '127.0.0.1') => startNode({
      node: { id: 'n' + n, dataDir: 'n' + n },
      listen: { resp: host + ':' + (${base} + n), http: host + ':' + (${base + 1000} + n), grpc: host + ':' + (${base + 2000} + n) },
      advertise: 'localhost',
      cluster: { join: [0, 1].map((peer) => 'localhost:' + (${base + 2000} + peer)) },
    });
    const nodes = await Promise.all([start(0), start(1)]);
    await Promise.all(nodes.map((node) => node.ready()));
    await nodes[1].close();
    fillPool();
    const restarted = await start(1);
    await restarted.ready();
    console.log(await restarted.bucket().increment('n'));
    console.log('done');`,
  );
  expect(program.output()).toBe('1\ndone\n');
});

test("preloads do not run in the node's thread, which inherits the other flags and variables", async () => {
  const directory = newDirectory();
  const [script, report] = [join(directory, 'my metrics.cjs'), join(directory, 'report')];
  writeFileSync(
    script,
    "if (!require('node:worker_threads').isMainThread) throw new Error('preloaded again');",
  );
  const inThread = preloadIntoNodeThread(
    directory,
    `require('node:fs').writeFileSync(${JSON.stringify(report)},
      JSON.stringify([process.env.COLOR, process.env.NODE_OPTIONS, process.noDeprecation, typeof gc, require('node:dns').getDefaultResultOrder()]));`,
  );
  const program = await runNode(
    [
      ...['--max-old-space-size=700', '--expose-gc', '--title', 'my shop', '--no-deprecation'],
      ...['-r', script, `--import=${script}`, '--require', inThread, '--input-type', 'module', '-e'],
      `import { open } from 'quoin';
      const store = await open(${JSON.stringify(join(directory, 'data'))});
      console.log(await store.bucket().increment('n'));
      await store.close();`,
    ],
    {
      directory: ROOT,
      environment: {
        COLOR: 'red',
        NODE_OPTIONS: `--use-bundled-ca --require "${script}" --dns-result-order=ipv4first`,
      },
    },
  );
  expect([await end(program), program.output()]).toEqual([0, '1\n']);
  expect(JSON.parse(readFileSync(report, 'utf8'))).toEqual([
    'red',
    '--max-old-space-size=700',
    true,
    'function',
    'ipv4first',
  ]);
});
