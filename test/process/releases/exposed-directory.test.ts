/** The upgrade of a store of 0.9 that other machines use without a password. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { QUOIN } from '../../../bench/support/checkout.js';
import { unpackRelease } from '../../../bench/support/releases.js';
import { Visitor } from '../../support/access/visitor.js';
import { APPLICATION_HOST, DEADLINE_MS, POLL_MS, SERVERS, Site } from '../../support/failover/site.js';
import { requireTools } from '../../support/tools.js';

requireTools('iproute2', 'namespaces', 'tar', 'util-linux');

const [SERVER] = SERVERS;
const RESP = `${SERVER}:7001`;

test('an exposed directory of 0.9 refuses each start and still opens in 0.9, until the network is trusted or users close it', async () => {
  const site = await Site.open();
  onTestFinished(() => site.close());
  const earlier = unpackRelease('0.9.0', join(site.directory.path, 'released')).program;
  const visitor = await Visitor.start(site, APPLICATION_HOST, [RESP]);
  const start = (program: string, security = {}) => {
    const node = { id: 'n1', dataDir: join(site.directory.path, 'data') };
    const file = site.writeFile('quoin.yaml', [
      JSON.stringify({ node, listen: { resp: '0.0.0.0:7001' }, security }),
    ]);
    return site.start(SERVER, process.execPath, program, 'start', '--config', file);
  };
  const expectReply = (login: string | undefined, command: string, reply: string) =>
    expect
      .poll(async () => (await visitor.resp(RESP, login, command))[0], {
        timeout: DEADLINE_MS,
        interval: POLL_MS,
      })
      .toContain(reply);

  await start(earlier);
  await expectReply(undefined, 'SET card 4111', 'OK');
  await site.stop(SERVER, 'SIGTERM');
  for (const security of [{}, { users: [{ name: 'default', rules: '~* +@all' }] }]) {
    const refused = await start(QUOIN, security);
    expect(await refused.exited).not.toBe(0);
    expect(refused.output()).toMatch(
      /CONFIG_INVALID.*0\.0\.0\.0:7001.*security\.users.*QUOIN_TRUSTED_NETWORK/s,
    );
  }
  for (const [program, security] of [
    [earlier, {}],
    [QUOIN, { trustedNetwork: true }],
  ] as const) {
    await start(program, security);
    await expectReply(undefined, 'GET card', '4111');
    await site.stop(SERVER, 'SIGTERM');
  }
  await start(QUOIN, { users: [{ name: 'app', password: 'winter-garden' }] });
  await expectReply('app:winter-garden', 'GET card', '4111');
  await expectReply(undefined, 'GET card', 'NOAUTH');
});
