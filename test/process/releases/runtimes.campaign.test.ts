/** The packed file with pnpm, Deno and Bun, which come from their makers' packages. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { startProcess } from '../../../bench/support/processes.js';
import { cleanUp, connect, newDirectory, ROOT, TIMEOUT_MS } from '../../support/processes/applications.js';
import { INSTALL, INSTALL_TIMEOUT_MS, newProject, runIn } from '../../support/processes/installation.js';
import { requireTools } from '../../support/tools.js';
import { SEQUENCES } from '../data/read-sequences.js';

requireTools('npm-registry');

/** The page on installation names these versions. */
const TOOLS = ['pnpm@12.31.0', 'deno@2.9.6', 'bun@1.5.0'];

const PROGRAM = `import { open } from 'quoin';
  import { createTestStore } from 'quoin/testing';
  const [directory, ending] = process.argv.slice(2);
  const schema = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
  process.on('warning', (warning) => warning.name === 'QuoinWarning' && console.log(warning.message));
  async function use(store) {
    const bucket = store.bucket();
    const runs = bucket.table('runs', schema, { key: ['id'], unique: { byName: ['name'] } });
    const jobs = bucket.queue('jobs', schema);
    const id = await bucket.increment('runs');
    await jobs.add({ id, name: 'run' + id });
    const worker = jobs.work(({ value, complete }) => complete((tx) => tx.table(runs).set(value)));
    await worker.idle();
    await worker.stop();
    console.log((await Array.fromAsync(runs.index('byName').entries())).map(({ value }) => value.id).join());
  }
  const store = await open(directory, ending === 'others' ? { listen: {} } : {});
  await use(store);
  await store.backup((process.versions.bun ? 'bun' : 'deno') + '.backup');
  if (ending === 'kill') process.kill(process.pid, 'SIGKILL');
  if (ending === 'others')
    for (const other of [await open(store.url), await createTestStore()]) await use(other).then(() => other.close());
  await store.close();`;

let tools: string;
let project: string;
const runTool = (name: string, ...args: string[]): Promise<string> =>
  runIn(
    project,
    'env',
    'DENO_NO_UPDATE_CHECK=1',
    'DO_NOT_TRACK=1',
    join(tools, 'node_modules/.bin', name),
    ...args,
  );

beforeAll(async () => {
  [tools, project] = [newProject(), newProject()];
  await runIn(tools, 'npm', ...INSTALL, ...TOOLS);
  const packed = await runIn(ROOT, 'npm', 'pack', '--silent', '--pack-destination', tools);
  const [allowed = ''] =
    /--allow-build[^`]*/.exec(readFileSync(join(ROOT, 'docs/start/installation.md'), 'utf8')) ?? [];
  const registry = (await runIn(ROOT, 'npm', 'config', 'get', 'registry')).trim();
  await runTool(
    'pnpm',
    'add',
    join(tools, packed.trim().split('\n').at(-1)!),
    ...allowed.split(' '),
    `--registry=${registry}`,
    `--store-dir=${tools}/store`,
  );
  writeFileSync(join(project, 'main.mjs'), PROGRAM);
}, INSTALL_TIMEOUT_MS);
afterAll(cleanUp);

const RUNTIMES: [string, string[]][] = [
  ['deno', ['run', '-A']],
  ['bun', ['run', '--no-install']],
];

test.each(RUNTIMES)('on %s `quoin start` serves until it is stopped', async (name, args) => {
  const base = await freeBasePort(quoinPortOffsets(1));
  const ports = ['resp', 'http', 'grpc'].map(
    (kind, index) => `listen.${kind}=127.0.0.1:${base + 1000 * index}`,
  );
  const command = [
    'node_modules/quoin/bin/quoin',
    'start',
    '--db-location',
    newDirectory(),
    '--set',
    ...ports,
  ];
  const server = await startProcess(join(tools, 'node_modules/.bin', name), [...args, ...command], {
    directory: project,
    environment: { DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' },
  });
  onTestFinished(() => server.stop());
  await server.line((line) => line.includes('ready'), TIMEOUT_MS);
  await using client = connect({ nodes: [`http://127.0.0.1:${base + 1000}`] });
  expect(await client.bucket().increment('n')).toBe(1);
});

test.each(RUNTIMES)(
  'on %s a directory reopens after a close and a kill, and a URL and a test store work',
  async (name, args) => {
    const directory = newDirectory();
    const run = (ending: string) => runTool(name, ...args, 'main.mjs', directory, ending);
    expect(await run('close')).toBe('1\n');
    await expect(run('kill')).rejects.toMatchObject({ stdout: '1,2\n' });
    expect(await run('others')).toBe('1,2,3\n1,2,3,4\n1\n');
  },
);

test.each(RUNTIMES)(
  'on %s sequences of reads use the mailbox, and starve no timer or message',
  async (name, args) => {
    writeFileSync(join(project, 'sequences.mjs'), SEQUENCES);
    expect(await runTool(name, ...args, 'sequences.mjs', newDirectory())).toBe('done\n');
  },
);
