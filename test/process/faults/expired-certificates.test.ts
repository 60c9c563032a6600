/** The manual's steps bring up a cluster whose certificates have expired. */
import { copyFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { formatShardFile } from '../../../src/config/index.js';
import { quoin } from '../../cli/memory-io.js';
import { initInThePast } from '../../security/expired-cluster.js';
import { campaignTest } from '../../support/campaign-test.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { createTestDirectory } from '../../support/test-directory.js';

const POLLING = { timeout: TIMEOUT_MS };

async function start(file: string, ...flags: string[]): Promise<QuoinProcess> {
  const node = new QuoinProcess(['start', '--config', file, ...flags]);
  onTestFinished(async () => {
    node.signal('SIGTERM');
    await node.end();
  });
  await expect.poll(() => !node.alive || node.stdout.includes(' ready: '), POLLING).toBe(true);
  expect(node.alive, node.stderr).toBe(true);
  return node;
}

/** Starts two nodes with expired certificates, first without data and then with it. Returns the administrator's login. */
async function startExpiredTwice(
  basePort: number,
  flags: readonly string[],
): Promise<Record<string, string>> {
  const { nodes, url, ca, password } = await initInThePast(flags);
  const login = { QUOIN_URL: url, QUOIN_CA: ca, QUOIN_PASSWORD: password };
  const [first, second] = [nodes[0]!, nodes[1]!];
  const startBoth = async (): Promise<QuoinProcess[]> => {
    const signing = await start(first.configuration);
    const { out } = await quoin([
      'init',
      'token',
      '--dir',
      dirname(first.configuration),
      '--node',
      second.id,
    ]);
    const both = [
      signing,
      await start(second.configuration, '--join', `127.0.0.1:${basePort + 2000}`, '--token', out.trim()),
    ];
    for (const node of both) await expect.poll(() => node.stderr, POLLING).toContain('the node serves');
    return both;
  };
  const certificates = nodes.map(({ configuration }) => join(dirname(configuration), 'node.pem'));
  for (const file of certificates) copyFileSync(file, `${file}.old`);
  const running = await startBoth();
  expect(await quoin(['put', 'key', 'kept', '--timeout', '60s'], login)).toMatchObject({ code: 0 });
  for (const node of running) node.signal('SIGKILL');
  await Promise.all(running.map((node) => node.end()));
  for (const file of certificates) copyFileSync(`${file}.old`, file);
  await startBoth();
  expect((await quoin(['get', 'key', '--timeout', '60s'], login)).out).toContain('kept');
  return login;
}

test('a cluster with expired certificates forms and restarts, and gives up its authority only if that is confirmed', async () => {
  const port = await freeBasePort(quoinPortOffsets(2));
  const login = await startExpiredTwice(port, [
    '--hosts',
    '127.0.0.1,127.0.0.1',
    '--base-port',
    String(port),
  ]);
  const remove = ['cluster', 'remove', 'n1', '--no-wait'];
  const refused = await quoin(remove, login);
  expect([refused.code, refused.err]).toEqual([1, expect.stringContaining('nothing was changed')]);
  const { err } = await quoin([...remove, '--yes'], login);
  expect(err).toContain('warning: n1 is the only node with the certificate authority');
});

campaignTest('a sharded store with expired certificates forms and restarts', async () => {
  const port = await freeBasePort(quoinPortOffsets(2));
  const file = join(createTestDirectory(), 'shards.yaml');
  const shard = {
    name: 'shard0',
    address: `127.0.0.1:${port + 1000}`,
    replicas: [`127.0.0.1:${port + 1001}`],
  };
  writeFileSync(file, formatShardFile([shard]));
  await startExpiredTwice(port, ['--shards', file]);
});

campaignTest('no process of the machine with the authority finds an expired certificate', async () => {
  const port = await freeBasePort(quoinPortOffsets(2));
  const { nodes } = await initInThePast(['--hosts', '127.0.0.1', '--base-port', String(port)]);
  const machine = await start(nodes[0]!.configuration, '--processes', '2');
  await expect.poll(() => machine.stdout, POLLING).toContain('n1+2 ready');
  expect(machine.stderr).not.toContain('CONFIG_INVALID');
});
