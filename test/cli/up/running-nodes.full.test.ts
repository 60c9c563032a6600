import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import type { NodeLayout } from '../../../src/cli/up/layout.js';
import { rosterPath } from '../../../src/cli/up/roster.js';
import { runningNodes } from '../../../src/cli/up/state.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

const LISTENER = `const server = require('node:net').createServer();
  server.listen(0, '127.0.0.1', () => console.log(String(server.address().port)));`;

test('a node that started on a full disk, and so has an empty lock file, is found by its port', async () => {
  const dir = createTestDirectory();
  const configurationPath = `${dir}/n1.yaml`;
  writeFileSync(rosterPath(dir), '{}');
  writeFileSync(`${dir}/LOCK`, '');
  const child = spawn(process.execPath, ['-e', LISTENER, configurationPath]);
  onTestFinished(() => void child.kill());
  const resp = `127.0.0.1:${Number(await once(child.stdout, 'data'))}`;
  const node = { id: 'n1', dir, resp, configurationPath } as NodeLayout;
  const ofOtherCluster = { ...node, id: 'n2', configurationPath: '/other/n2.yaml' };
  const pids = runningNodes({ dir, nodes: [node, ofOtherCluster], proxy: undefined });
  expect([...pids]).toEqual([['n1', child.pid]]);
});
