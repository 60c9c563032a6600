/** Predis finds the master at the Sentinel ports, which the variables of `deploy/` open. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../../bench/support/ports.js';
import { startProcess } from '../../../bench/support/processes.js';
import { PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { quoin } from '../../cli/memory-io.js';
import { Fleet, portOf, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { RespSocket } from '../../support/resp-socket.js';
import { requireTools } from '../../support/tools.js';

requireTools('php', 'predis');

test('Predis connects through Sentinel with a read, and fails over when the master is killed', async () => {
  // Predis never returns to a Sentinel that was cut off, and a busy machine stalls no node for this long.
  const fleet = await Fleet.prepare({ cluster: { electionTimeout: '4s' } });
  onTestFinished(() => fleet.stop());
  const base = await freeBasePort([0, 1, 2]);
  const nodes = fleet.nodes.map(({ id, resp }, index) => ({
    id,
    sentinel: `127.0.0.1:${base + index}`,
    announced: `localhost:${portOf(resp)}`,
  }));
  for (const { id, sentinel, announced } of nodes)
    fleet.startNode(id, {
      wrapper: ['env', `QUOIN_SENTINEL=${sentinel}`, `QUOIN_SENTINEL_ANNOUNCE=${announced}`],
    });
  await fleet.untilReady();
  const environment = { QUOIN_URL: `redis://${fleet.nodes[0]!.resp}` };
  const words = ['user', 'add', 'app', '--password-file', '-', '--timeout', '90s'];
  expect(await quoin(words, environment, Buffer.from('secret'))).toMatchObject({ code: 0 });
  for (const { sentinel } of nodes) {
    const socket = await RespSocket.connect(sentinel);
    onTestFinished(() => socket.close());
    await expect.poll(() => socket.command('SENTINEL', 'SENTINELS', 'mymaster')).toHaveLength(2);
  }

  const urls = nodes.map(({ sentinel }) => `tcp://${sentinel}`);
  const php = await startProcess('php', [join(PACKAGES_FOLDER, 'failover.php'), ...urls]);
  onTestFinished(async () => void (await php.stop()));
  const call = (command: string): Promise<string> => {
    php.write(`${command}\n`);
    return php.line((line) => line.startsWith(`${command} =`), TIMEOUT_MS);
  };
  expect(await call('exists colour')).toContain('= 0 at localhost:');
  const written = await call('set colour blue');
  await fleet.kill(nodes.find(({ announced }) => written.endsWith(`= OK at ${announced}`))!.id);
  expect(await call('get colour')).toContain('= blue at localhost:');
  expect(await call('eval return(7) 0')).toContain('= 7 at');
});
