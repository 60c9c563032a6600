/**
 * The commands of the README, line by line in one folder, as a reader types them from the top. The literal text in a comment is
 * what the command prints.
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

/** The lines of the blocks below a heading that a shell reads, without those that `npm start` stands for here. */
function commandsBelow(heading: string): { readonly command: string; readonly comment: string }[] {
  const [, section = ''] = README.split(`\n## ${heading}\n`);
  const [text = ''] = section.split('\n## ');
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

test('the README shows the ioredis options with which failover is tested', () => {
  const page = readFileSync(join(ROOT, 'docs/start/failover.md'), 'utf8');
  const options = /^const connection = \{\n(.*?),\n\};/ms.exec(page)![1]!.split(',\n');
  for (const option of options) expect(README).toContain(option.trim());
});

test('the first session of the README prints what its comments say', async () => {
  symlinkSync(join(ROOT, 'bin'), join(cluster.directory, 'bin'));
  const commands = commandsBelow('First session');
  expect(commands.filter(({ comment }) => SHOWN.test(comment)).length).toBeGreaterThan(5);

  for (const { command, comment } of commands) {
    const [shown = ''] = SHOWN.exec(comment) ?? [];
    const printed = await cluster.run(command, TIMEOUT_MS);
    expect(printed, command).toContain(shown);
    expect(printed, command).toMatch(/\n0$/);
  }
});
