/**
 * The README's program and the commands of the first session, line by line in one folder, as a reader types them. The literal text
 * in a comment is what the command prints.
 */
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { DocumentedCluster } from '../../support/processes/documented-cluster.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('bash', 'curl', 'redis-cli');

const README = readFileSync(join(ROOT, 'README.md'), 'utf8');
/** `"ada"`, `"held":true`, `(integer) 2`. */
const SHOWN = /"\w+"(:\w+)?|\(integer\) \d+/;

/** Returns the lines of a page's shell blocks. */
function listCommands(page: string): { readonly command: string; readonly comment: string }[] {
  const text = readFileSync(join(ROOT, page), 'utf8');
  const blocks = [...text.matchAll(/^```sh\n(.*?)^```/gms)].map(([, block = '']) => block);
  return blocks
    .join('')
    .trim()
    .split('\n')
    .map((line) => {
      const [, command = '', comment = ''] = /^(.*?)(?:\s+# (.*))?$/.exec(line) ?? [];
      return { command, comment };
    });
}

let cluster: DocumentedCluster;

beforeAll(async () => {
  cluster = await DocumentedCluster.start();
});
afterAll(() => cluster?.stop());

test('the first program of the README runs on three nodes', async () => {
  const modules = join(cluster.directory, 'node_modules');
  mkdirSync(modules);
  symlinkSync(ROOT, join(modules, 'quoin'));
  for (const name of ['tsx', 'zod']) symlinkSync(join(ROOT, 'node_modules', name), join(modules, name));
  writeFileSync(join(cluster.directory, 'shop.mts'), /^```ts\n(.*?)^```/ms.exec(README)![1]!);
  const command = /^QUOIN_URL=.*/m.exec(README)![0].replace('npx tsx', 'node --import tsx');
  expect(await cluster.run(command, TIMEOUT_MS)).toMatch(/^welcome, ada@example.com\n+0$/);
});

test('the first session prints what its comments say', async () => {
  symlinkSync(join(ROOT, 'bin'), join(cluster.directory, 'bin'));
  const commands = listCommands('docs/start/first-session.md');
  expect(commands.filter(({ comment }) => SHOWN.test(comment)).length).toBeGreaterThan(5);

  for (const { command, comment } of commands) {
    const [shown = ''] = SHOWN.exec(comment) ?? [];
    const printed = await cluster.run(command, TIMEOUT_MS);
    expect(printed, command).toContain(shown);
    expect(printed, command).toMatch(/\n0$/);
  }
});
