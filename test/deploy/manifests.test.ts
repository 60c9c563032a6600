/** The files in `deploy/` are valid, and start nodes with the intended configuration. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { StatefulSet } from 'kubernetes-models/apps/v1';
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1';
import { ConfigMap, Service } from 'kubernetes-models/v1';
import { describe, expect, test } from 'vitest';
import { ROOT } from '../../bench/support/checkout.js';
import { parseConfiguration } from '../../src/config/index.js';
import type { NodeConfiguration } from '../../src/config/types.js';
import {
  composeCommands,
  deployed,
  kubernetesCommands,
  kubernetesObjects,
  type NodeCommand,
  unitCommand,
} from '../support/manifests.js';

/** Returns the configuration that `quoin start` derives from a command line. */
function configurationOf({ words, configuration = '' }: NodeCommand): NodeConfiguration {
  expect(words.slice(0, 2)).toEqual(['start', '--restart']);
  const afterSet = words.slice(words.indexOf('--set') + 1);
  const end = afterSet.findIndex((word) => word.startsWith('--'));
  return parseConfiguration(configuration, 'manifest', end < 0 ? afterSet : afterSet.slice(0, end));
}

/** Checks that the initial nodes refer to each other by their advertised names. */
function expectCluster(commands: readonly NodeCommand[]): void {
  const nodes = commands.map(configurationOf);
  expect(nodes.map(({ node }) => node.id)).toEqual(commands.map(({ id }) => id));
  const names = nodes.map(({ advertise }) => `${advertise}:9001`);
  for (const { cluster, node, listen } of nodes) {
    expect(cluster.join).toEqual(names);
    expect(node.dataDir).toBe('/var/lib/quoin/data');
    expect(listen).toEqual({ resp: '0.0.0.0:7001', http: '0.0.0.0:8001', grpc: '0.0.0.0:9001' });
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
    for (const { id, words } of kubernetesCommands()) expect(words).toContain(`--rejoin=uid-of-${id}`);
  });
});

test('the services of the compose file are one cluster', () => expectCluster(composeCommands()));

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
