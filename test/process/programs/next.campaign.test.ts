/**
 * `examples/next`, installed from the registry: under `next dev`, and built standalone and run from a copy. `project-tools.test.ts`
 * proves that a directory is ignored and that a tracer finds Quoin's files.
 */
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type { RunningProcess } from '../../../bench/support/processes.js';
import { waitFor } from '../../../bench/support/wait.js';
import { freePorts } from '../../../src/embed/ports.js';
import {
  cleanUp,
  end,
  newDirectory,
  ROOT,
  runNode,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';
import { INSTALL, INSTALL_TIMEOUT_MS, runIn } from '../../support/processes/installation.js';
import { requireTools } from '../../support/tools.js';

requireTools('npm-registry');

let project: string;

beforeAll(async () => {
  vi.stubEnv('NEXT_TELEMETRY_DISABLED', '1');
  // Next.js sets this variable itself, unless the test runner has done so.
  vi.stubEnv('NODE_ENV', undefined);
  project = newDirectory();
  const filter = (path: string): boolean => !/[/\\](node_modules|\.next|\.data)$/.test(path);
  cpSync(join(ROOT, 'examples/next'), project, { recursive: true, filter });
  const manifest = join(project, 'package.json');
  writeFileSync(manifest, readFileSync(manifest, 'utf8').replace('file:../..', `file:${ROOT}`));
  await runIn(project, 'npm', ...INSTALL);
}, INSTALL_TIMEOUT_MS);

afterAll(async () => {
  vi.unstubAllEnvs();
  await cleanUp();
});

async function startServer(args: readonly string[], directory: string, variables = {}) {
  const [port] = await freePorts(1);
  const environment = { ...variables, HOSTNAME: '127.0.0.1', PORT: String(port) };
  const server = await runNode(args, { directory, environment });
  await server.line((text) => text.includes('Ready in'), TIMEOUT_MS);
  return { server, url: `http://127.0.0.1:${port}` };
}

async function readPage(url: string, server: RunningProcess): Promise<string> {
  const response = await fetch(url);
  expect(response.status, server.output()).toBe(200);
  return await response.text();
}

/** Submits the form as a browser without scripts does, and waits until the worker has invited the user. */
async function invite(url: string, server: RunningProcess, email: string): Promise<void> {
  const page = await readPage(url, server);
  const [, stylesheet] = /rel="stylesheet" href="([^"]+)"/.exec(page) ?? [];
  expect(await readPage(url + stylesheet, server)).toContain('.max-w-md');
  const body = new FormData();
  body.set(/name="(\$ACTION_ID_\w+)"/.exec(page)![1]!, '');
  body.set('email', email);
  expect((await fetch(url, { method: 'POST', body, headers: { origin: url } })).status).toBe(200);
  await waitFor('the invitation', TIMEOUT_MS, async () =>
    (await readPage(url, server)).includes(`${email}: invited`) ? true : undefined,
  );
}

test('next dev serves the page with Tailwind beside a worker that owns the directory', async () => {
  const worker = await runNode(['--import', 'tsx', 'worker.ts'], { directory: project });
  const args = ['node_modules/next/dist/bin/next', 'dev', '--hostname', '127.0.0.1'];
  await waitFor('the socket', TIMEOUT_MS, () => statSync(join(project, '.data/quoin/local/socket')));
  const { server, url } = await startServer(args, project);
  try {
    await invite(url, server, 'ada@example.com');
  } finally {
    // This signal lets `next dev` end its children.
    await Promise.all([server.stop('SIGTERM'), worker.stop('SIGTERM')]);
  }
});

test('the standalone build runs from a copy, and its worker takes over from a killed server', async () => {
  await runIn(project, 'npm', 'run', 'build');
  const image = newDirectory();
  cpSync(join(project, '.next/standalone'), image, { recursive: true, verbatimSymlinks: true });
  rmSync(project, { recursive: true });
  expect(readdirSync(image)).not.toContain('.data');
  const environment = { QUOIN_URL: newDirectory() };
  const first = await startServer(['server.js'], image, environment);
  expect(await readPage(first.url, first.server)).not.toContain('ada@example.com');
  const worker = await runNode(['worker.mjs'], { directory: image, environment });
  await invite(first.url, first.server, 'bob@example.com');

  await first.server.stop('SIGKILL');
  const { server, url } = await startServer(['server.js'], image, environment);
  await invite(url, server, 'eve@example.com');
  expect(await readPage(url, server)).toContain('bob@example.com: invited');
  process.kill(worker.pid, 'SIGTERM');
  expect(await end(worker)).toBe(0);
});
