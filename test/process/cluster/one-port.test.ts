/** A cluster with TLS and users is reached through one forwarded Redis port, and none of its advertised addresses works. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { QUOIN, ROOT } from '../../../bench/support/checkout.js';
import type { RunningProcess } from '../../../bench/support/processes.js';
import { waitFor } from '../../../bench/support/wait.js';
import { quoin } from '../../cli/memory-io.js';
import { campaignTest } from '../../support/campaign-test.js';
import { APPLICATION_HOST, DEADLINE_MS, POLL_MS, SERVERS, Site } from '../../support/failover/site.js';
import { buildProgram } from '../../support/processes/program.js';
import { requireTools } from '../../support/tools.js';

requireTools('curl', 'haproxy', 'iproute2', 'namespaces', 'nftables', 'util-linux');

const timeout = 2 * DEADLINE_MS;
/** These ports of the application's machine lead to the same ones of the first server, less 10,000. */
const [TUNNEL, BALANCER, LONE_NODE] = [17_001, 16_379, 17_101];

let site: Site;
let made: { ca: string; password: string; nodes: { id: string; host: string; configuration: string }[] };
let program: string;
const nodes = new Map<string, RunningProcess>();

const toPath = (name: string): string => join(site.directory.path, name);
const toUrl = (port: number): string => `rediss://admin:${made.password}@127.0.0.1:${port}`;
const toCommand = (port: number, words: string): string[] => [
  process.execPath,
  QUOIN,
  ...words.split(' '),
  '--url',
  toUrl(port),
  '--ca',
  made.ca,
];
const run = (port: number, words: string): Promise<string> =>
  site.run(APPLICATION_HOST, ...toCommand(port, words));

/** Unix sockets cross network namespaces, as an SSH connection crosses a firewall. */
async function startTunnels(): Promise<void> {
  const relay = (host: string, route: (port: number, socket: string) => readonly [string, string]) => {
    const lines = [TUNNEL, BALANCER, LONE_NODE].flatMap((port) => {
      const [from, to] = route(port, toPath(`${port}.socket`));
      return [`listen ${port}`, `bind ${from}`, `server only ${to}`];
    });
    return site.start(
      host,
      'haproxy',
      '-f',
      site.writeFile(`${host}.cfg`, ['global', 'maxconn 500', ...lines]),
    );
  };
  await relay(SERVERS[0], (port, socket) => [
    socket,
    `${port === TUNNEL ? SERVERS[0] : '127.0.0.1'}:${port - 10_000}`,
  ]);
  await relay(APPLICATION_HOST, (port, socket) => [`127.0.0.1:${port}`, socket]);
}

async function runApplication(port: number, bucket: string, meanwhile?: () => Promise<void>): Promise<void> {
  const running = await site.start(APPLICATION_HOST, process.execPath, program, toUrl(port), made.ca, bucket);
  let rounds = 0;
  running.onLine(() => rounds++);
  const awaitRound = (id: number) => running.line((line) => line.startsWith(`round ${id} `), DEADLINE_MS);
  await awaitRound(1);
  await meanwhile?.();
  await awaitRound(rounds + 2);
  running.write('stop\n');
  expect(await running.exited, running.output()).toBe(0);
}

beforeAll(async () => {
  site = await Site.open();
  program = await buildProgram(new URL('../../support/failover/one-port-application.ts', import.meta.url));
  made = JSON.parse(
    (await quoin(['init', '--dir', toPath('cluster'), '--hosts', SERVERS.join(), '--json'])).out,
  ) as typeof made;
  for (const { id, host, configuration } of made.nodes) {
    const args = ['start', '--config', configuration, '--set', `node.dataDir=${toPath(id)}`];
    nodes.set(id, await site.start(host, process.execPath, QUOIN, ...args));
  }
  for (const host of SERVERS)
    await waitFor(
      host,
      DEADLINE_MS,
      () => site.run(host, 'curl', '-f', '--cacert', made.ca, `https://${host}:8001/readyz`),
      POLL_MS,
    );
  await site.start(SERVERS[0], 'haproxy', '-f', join(ROOT, 'deploy/haproxy/haproxy.cfg'));
  await startTunnels();
  await site.dropPackets(APPLICATION_HOST, SERVERS.slice(0, 2));
  await site.run(
    SERVERS[2],
    'nft',
    `table ip closed { chain input { type filter hook input priority 0; ip saddr ${APPLICATION_HOST} reject; }; }`,
  );
  await waitFor('the tunnels', DEADLINE_MS, () => run(BALANCER, 'cluster status --check'), POLL_MS);
}, timeout);

afterAll(() => site.close());

test('the whole client works through a tunnel', { timeout }, () => runApplication(TUNNEL, 'tunnel'));

test('the command line works through a tunnel', { timeout }, async () => {
  for (const [words, expected] of [
    ['put greeting hello', ''],
    [`backup ${toPath('backup')} --bucket default`, ''],
    [`restore ${toPath('backup')} --bucket default=restored`, 'restored 1 key'],
    [`export ${toPath('dump.rdb')} --bucket restored=0`, ''],
    ['del greeting', '1'],
    [`import ${toPath('dump.rdb')}`, ''],
    ['scan --values', 'hello'],
    ['bucket drop restored --yes', 'restored'],
    ['user list', 'admin'],
    ['top --json', 'n3'],
    ['compact n1', 'n1'],
  ] as const)
    expect(await run(TUNNEL, words), words).toContain(expected);
  const watching = await site.start(APPLICATION_HOST, ...toCommand(TUNNEL, 'watch greeting --after 0'));
  await watching.line((line) => line.includes('hello'), DEADLINE_MS);
  await watching.stop();
});

test('the shared port rejects browsers, and clients without TLS or a password', { timeout }, async () => {
  const fetchCluster = (scheme: string, ...args: string[]): Promise<string> =>
    site
      .run(
        APPLICATION_HOST,
        'curl',
        '-s',
        '--cacert',
        made.ca,
        ...args,
        `${scheme}://127.0.0.1:${TUNNEL}/v1/cluster`,
      )
      .catch(() => 'no response');
  const [header, login] = ['-HSec-Quoin: 1', `-uadmin:${made.password}`];
  expect(await fetchCluster('https', header, login)).toContain('"self":"n1"');
  expect(await fetchCluster('https', header)).toContain('NOT_AUTHENTICATED');
  expect(await fetchCluster('https', login)).toBe('no response');
  expect(await fetchCluster('http', header, login)).toBe('no response');
});

// `test/client/discovery/forwarded-port.full.test.ts` has load balancers, and `application-failover.test.ts` kills a node behind HAProxy.
campaignTest(
  'behind HAProxy, the client and the command line survive a killed node',
  { timeout },
  async () => {
    await runApplication(BALANCER, 'balanced', async () => {
      await nodes.get('n2')!.stop('SIGKILL');
      await run(BALANCER, 'put after kill');
    });
    await run(BALANCER, `backup ${toPath('later')} --bucket default`);
    expect(await run(BALANCER, 'cluster status')).toMatch(/n2 .*down/);
  },
);

// `test/client/discovery/forwarded-port.full.test.ts` expects the same error.
campaignTest(
  'with a node that serves no HTTP there, the error names the missing port',
  { timeout },
  async () => {
    const configuration = site.writeFile('lone.yaml', [
      `node: { id: lone, dataDir: '${toPath('lone')}' }`,
      'listen: { resp: 127.0.0.1:7101, http: 127.0.0.1:8101, grpc: 127.0.0.1:9101 }',
    ]);
    const command = [process.execPath, QUOIN, 'start', '--config', configuration];
    const node = await site.start(SERVERS[0], 'env', 'QUOIN_HTTP_ON_RESP_PORT=false', ...command);
    onTestFinished(() => node.stop());
    await waitFor(
      'the lone node',
      DEADLINE_MS,
      () => site.run(SERVERS[0], 'curl', '-f', 'http://127.0.0.1:8101/readyz'),
      POLL_MS,
    );
    const listing = site.run(
      APPLICATION_HOST,
      process.execPath,
      QUOIN,
      'bucket',
      'list',
      '--url',
      `127.0.0.1:${LONE_NODE}`,
    );
    await expect(listing).rejects.toThrow('its HTTP port (127.0.0.1:8101) is needed too');
  },
);
