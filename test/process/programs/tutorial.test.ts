/**
 * Follows `docs/start/tutorial.md` in an empty folder, on free ports. Links to this checkout replace its `npm install`, which
 * `releases/install.test.ts` covers.
 */
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { QUOIN } from '../../../bench/support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { ConsoleShell, consoleExamples, printsAsExpected } from '../../support/console-examples.js';
import {
  cleanUp,
  end,
  newDirectory,
  ROOT,
  runNode,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';
import { runIn } from '../../support/processes/installation.js';
import { requireTools } from '../../support/tools.js';

requireTools('bash', 'curl');

const NODES = 3;

/** Moves the nodes' ports to `basePort`, and gives the service the Redis port that one more node would have. */
function movePorts(page: string, basePort: number): string {
  return page
    .replaceAll(
      /\b([78]00[1-3]|3000)\b/g,
      (port) => `${basePort + (port === '3000' ? NODES : Number(port) - 7001)}`,
    )
    .replaceAll(/quoin (up|init)\b/g, `$& --base-port ${basePort}`);
}

function createProject(page: string): string {
  const project = newDirectory();
  const blocks = [...page.matchAll(/^```ts\n(.*?)^```/gms)].map(([, code]) => code);
  writeFileSync(join(project, 'shop.ts'), blocks.join('\n'));
  writeFileSync(join(project, 'package.json'), '{ "type": "module" }');
  const modules = join(project, 'node_modules');
  mkdirSync(modules);
  symlinkSync(ROOT, join(modules, 'quoin'));
  for (const name of ['tsx', 'zod', '@types'])
    symlinkSync(join(ROOT, 'node_modules', name), join(modules, name));
  return project;
}

function readLogs(project: string): string {
  const names = readdirSync(project).filter((name) => name.endsWith('.log'));
  return names.map((name) => `--- ${name}\n${readFileSync(join(project, name), 'utf8')}`).join('');
}

test('the service of the tutorial compiles, and its commands print what the page says', async () => {
  const basePort = await freeBasePort(quoinPortOffsets(NODES + 1));
  const page = movePorts(readFileSync(join(ROOT, 'docs/start/tutorial.md'), 'utf8'), basePort);
  const project = createProject(page);
  const shell = new ConsoleShell(project, {
    PATH: `${join(ROOT, 'bin')}${delimiter}${process.env.PATH ?? ''}`,
  });
  onTestFinished(async () => {
    await shell.stop();
    // A failure can leave the detached cluster, which is outside the shell's process group.
    await end(await runNode([QUOIN, 'stop'], { directory: project }));
    await cleanUp();
  });

  const compiler = join(ROOT, 'node_modules/typescript-native/bin/tsc');
  const options = ['--strict', '--noEmit', '--skipLibCheck', '--module', 'nodenext'];
  await runIn(project, process.execPath, compiler, ...options, 'shop.ts');

  const examples = consoleExamples(page);
  expect(new Set(examples.map(({ section }) => section)).size).toBe(3);
  await shell.run('unset PORT QUOIN_URL', TIMEOUT_MS);
  for (const example of examples) {
    const { line, command, expected } = example;
    const printed = await shell.runExample(example, TIMEOUT_MS);
    if (!printsAsExpected(expected, printed))
      expect(printed, `line ${line}: ${command}\n${readLogs(project)}`).toEqual(expected);
  }
  await shell.run('kill -9 $(jobs -p); wait', TIMEOUT_MS);
});
