/** The files in `deploy/` are valid, and start nodes with the intended configuration. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { StatefulSet } from 'kubernetes-models/apps/v1';
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1';
import { ConfigMap, Service } from 'kubernetes-models/v1';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { ROOT } from '../../bench/support/checkout.js';
import { LAST_RELEASE, type Release, unpackRelease } from '../../bench/support/releases.js';
import { waitFor } from '../../bench/support/wait.js';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { parseConfiguration } from '../../src/config/index.js';
import type { NodeConfiguration } from '../../src/config/types.js';
import { readVariableOverrides } from '../../src/config/variable-settings.js';
import {
  composeCommands,
  composeServices,
  deployed,
  kubernetesCommands,
  kubernetesObjects,
  type NodeCommand,
  SECRETS,
  unitCommand,
} from '../support/manifests.js';
import { NodeWorld } from '../support/nodes/nodes.js';
import { QuoinProcess, TIMEOUT_MS } from '../support/processes/fleet.js';
import { requireTools } from '../support/tools.js';

requireTools('systemd-analyze', 'tar');

const ONE_DAY_MS = 24 * 3_600_000;

/** Returns the configuration that `quoin start` derives from a command line. */
function configurationOf({ words, environment, configuration = '' }: NodeCommand): NodeConfiguration {
  expect(words.slice(0, 2)).toEqual(['start', '--restart']);
  const afterSet = words.slice(words.indexOf('--set') + 1);
  const end = afterSet.findIndex((word) => word.startsWith('--'));
  for (const [name, value] of Object.entries(environment)) vi.stubEnv(name, value);
  try {
    return parseConfiguration(configuration, 'manifest', [
      ...readVariableOverrides(environment),
      ...(end < 0 ? afterSet : afterSet.slice(0, end)),
    ]);
  } finally {
    vi.unstubAllEnvs();
  }
}

/** Checks that the initial nodes refer to each other by their advertised names. */
function expectCluster(commands: readonly NodeCommand[]): void {
  const nodes = commands.map(configurationOf);
  expect(nodes.map(({ node }) => node.id)).toEqual(commands.map(({ id }) => id));
  const names = nodes.map(({ advertise }) => `${advertise}:9001`);
  for (const { cluster, node, listen } of nodes) {
    expect(cluster.join).toEqual(names);
    expect(node.dataDir).toBe('/var/lib/quoin/data');
    expect(listen).toEqual({
      resp: '0.0.0.0:7001',
      http: '0.0.0.0:8001',
      grpc: '0.0.0.0:9001',
      sentinel: '0.0.0.0:26379',
    });
  }
}

describe('Kubernetes', () => {
  const models = new Map<string, new (data: never) => { validate(): void }>([
    ['ConfigMap', ConfigMap],
    ['PodDisruptionBudget', PodDisruptionBudget],
    ['Service', Service],
    ['StatefulSet', StatefulSet],
  ]);

  test.each(kubernetesObjects())('$kind $metadata.name is valid', (object) => {
    const Model = models.get(object.kind);
    if (Model === undefined) throw new Error(`no model of ${object.kind}`);
    new Model(object as never).validate();
  });

  test('its pods are one cluster', () => expectCluster(kubernetesCommands()));

  test('a pod that returns after scaling down is told from a restarted one by its UID', () => {
    for (const { id, environment } of kubernetesCommands())
      expect(environment.QUOIN_REJOIN).toBe(`uid-of-${id}`);
  });
});

test('the services of the compose file are one cluster', () => expectCluster(composeCommands()));

test('each service of the compose file announces the ports that it has on the host', () => {
  for (const [index, [, { ports }]] of composeServices().entries()) {
    const { announce, announcePort } = configurationOf(composeCommands()[index]!).sentinel;
    expect(ports).toEqual(expect.arrayContaining([`${announce}:7001`, `127.0.0.1:${announcePort}:26379`]));
  }
});

test('no node of a manifest forms a cluster without all first nodes', () => {
  for (const { environment } of [...kubernetesCommands(), ...composeCommands(), unitCommand('n1')])
    expect(environment.QUOIN_FOUNDING).toBe('all');
});

test('each node of a manifest has the secret and users with passwords, none of which is on its command line', () => {
  for (const command of [...kubernetesCommands(), ...composeCommands()]) {
    const { cluster, security } = configurationOf(command);
    expect(cluster.secrets).toEqual([SECRETS.QUOIN_CLUSTER_SECRET]);
    expect(security).toEqual({
      users: [
        { name: 'admin', password: SECRETS.QUOIN_ADMIN_PASSWORD, rules: '~* &* +@all' },
        { name: 'prometheus', password: SECRETS.QUOIN_PROMETHEUS_PASSWORD, rules: '+info %R~queue:*' },
      ],
    });
    for (const secret of Object.values(SECRETS)) expect(command.words.join(' ')).not.toContain(secret);
  }
});

test('the image has no user and no secret, and does not trust its network', () => {
  const { cluster, security } = parseConfiguration(deployed('docker/quoin.yaml'), 'image', ['advertise=n1']);
  expect([cluster.secrets, security]).toEqual([undefined, undefined]);
  expect(deployed('docker/Dockerfile')).not.toMatch(/^(ENV|ARG) /m);
});

describe('systemd', () => {
  const unit = deployed('systemd/quoin@.service');

  test('accepts the unit', () => {
    const directory = mkdtempSync(join(tmpdir(), 'quoin-unit-'));
    try {
      // The programs that it starts need not be installed here.
      const path = join(directory, 'quoin@.service');
      writeFileSync(path, unit.replace('/opt/quoin/bin/quoin', process.execPath));
      const { length } = execFileSync('systemd-analyze', ['verify', '--man=no', path], { stdio: 'pipe' });
      expect(length).toBe(0);
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  });

  test('lets a node renew a certificate in /etc/quoin', () => {
    expect(/^ReadWritePaths=(.*)$/m.exec(unit)?.[1]?.split(' ')).toContain('/etc/quoin');
    expect(readFileSync(join(ROOT, 'docs/operate/production.md'), 'utf8')).toContain(
      'chown -R quoin:quoin /etc/quoin',
    );
  });

  test('runs each instance in a directory of its own', () => {
    const { node } = configurationOf(unitCommand('n7'));
    expect([node.id, node.dataDir]).toEqual(['n7', '/var/lib/quoin/n7/data']);
  });
});

describe('the way back after an update', () => {
  const commands = [
    { name: 'Kubernetes', command: kubernetesCommands()[0]! },
    { name: 'Docker', command: composeCommands()[0]! },
    { name: 'systemd', command: unitCommand('n1') },
  ];
  let directory: string;
  let earlier: Release;

  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'quoin-way-back-'));
    earlier = unpackRelease(LAST_RELEASE, join(directory, 'earlier'));
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  test.each(commands)('stays open for a day with $name', ({ command }) => {
    expect(configurationOf(command).cluster.raiseLevelAfterMs).toBe(ONE_DAY_MS);
  });

  test.each(commands)(
    'leads to a release that starts with the files for $name',
    async ({ name, command }) => {
      const path = join(directory, 'quoin.yaml');
      writeFileSync(path, command.configuration ?? 'log: { format: json }');
      const words = command.words.map((word) => word.replace(/\/etc\/quoin\/\w+\.yaml$/, path));
      // These come last, and so replace the manifest's directory, ports and peers.
      const local = [
        `node.dataDir=${join(directory, name)}`,
        ...['resp', 'http', 'grpc'].map((server) => `listen.${server}=127.0.0.1:0`),
        ...['advertise=127.0.0.1', 'cluster.join=[]'],
      ];
      const variables = Object.entries(command.environment).map((variable) => variable.join('='));
      const node = new QuoinProcess([...words, ...local], ['env', ...variables], earlier.program);
      onTestFinished(async () => {
        node.signal('SIGTERM');
        await node.exited;
      });
      await waitFor('the node to start', TIMEOUT_MS, () => node.stdout !== '' || !node.alive || undefined);
      expect(node.stdout, node.stderr).toContain(`quoin ${command.id} ready`);
    },
  );

  test('does not keep a new cluster below the highest level', async () => {
    const { raiseLevelAfterMs } = configurationOf(commands[0]!.command).cluster;
    const world = new NodeWorld('deploy', 3);
    const peers = world.machines.map(({ address }) => address);
    for (const number of peers.keys()) await world.start(number, { join: peers, raiseLevelAfterMs });
    const nodes = [...world.nodes.values()];
    await world.until('all are ready', () => nodes.every(({ status }) => status.ready()));
    expect(nodes.map(({ status }) => status.level.inUse)).toEqual(peers.map(() => HIGHEST_LEVEL));
  });
});

test('no page or manifest fetches a package named quoin from the public registry', () => {
  const paths = ['docs', 'deploy', 'examples', 'bench'].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map((path) => join(folder, path)),
  );
  const fetching = /\b(npm|pnpm|yarn) (install|i|add)( [^\s`&|]+)*? quoin(@\S+)?(?![\w./-])|^npx quoin\b.*/gm;
  const found = ['README.md', 'CONTRIBUTING.md', ...paths]
    .filter((path) => /(\.md|\.yaml|\.service|Dockerfile)$/.test(path))
    .flatMap(
      (path) =>
        readFileSync(join(ROOT, path), 'utf8')
          .match(fetching)
          ?.map((line) => `${path}: ${line}`) ?? [],
    );
  expect(found).toEqual([]);
});
