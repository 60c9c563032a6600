/**
 * The commands of the README, line by line in one folder, as a reader types them from the top. The literal text in a comment is
 * what the command prints.
 */
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { waitFor } from '../../../bench/support/wait.js';
import { DocumentedCluster } from '../../support/processes/documented-cluster.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('bash', 'curl', 'redis-cli');

const README = readFileSync(join(ROOT, 'README.md'), 'utf8');
/** `"hello"`, `(integer) 1`, `{"visits":3}`, `412`. */
const SHOWN = /"[\w ]+"|\(integer\) \d+|\{.*?\}|\b[1-5]\d\d(?=:)/;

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

test('the first session does what it says, and other kinds of clusters start after it', async () => {
  symlinkSync(join(ROOT, 'bin'), join(cluster.directory, 'bin'));
  const commands = commandsBelow('First session');
  const others = commands.filter(({ command }) => command.startsWith('quoin up'));
  expect([commands.length > 15, others.length]).toEqual([true, 2]);

  for (const { command, comment } of commands.filter((one) => !others.includes(one))) {
    const [shown = ''] = SHOWN.exec(comment) ?? [];
    // A node that was away has the newest value a moment later.
    const isSoon = comment.endsWith('in a moment');
    const printed = await waitFor(`${command} to print ${shown}`, TIMEOUT_MS, async () => {
      const text = await cluster.run(command, TIMEOUT_MS);
      return isSoon && !text.includes(shown) ? undefined : text;
    });
    expect(printed, command).toContain(shown);
    expect(printed, command).toMatch(/\n0$/);
  }

  // Ctrl-C, and the end of the node that was started by itself.
  await cluster.stopNodes();
  await cluster.run('wait', TIMEOUT_MS);
  for (const { command } of others) {
    expect(await cluster.run(`${command} --base-port 7001 --detach`, TIMEOUT_MS), command).toMatch(/\n0$/);
    expect(await cluster.run('quoin put greeting hello && quoin get greeting', TIMEOUT_MS)).toMatch(
      /hello\n+0$/,
    );
    const [, directory = ''] = /--dir (\S+)/.exec(command) ?? [];
    expect(await cluster.run(`quoin stop --dir ${directory}`, TIMEOUT_MS)).toMatch(/\n0$/);
  }
});
