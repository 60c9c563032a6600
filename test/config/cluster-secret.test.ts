import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { loadConfiguration } from '../../src/cli/start/configuration.js';
import { makeProcessesSecret, withOwnSecret } from '../../src/cli/start/own-secret.js';
import { prepareCluster } from '../../src/cli/up/layout.js';
import {
  parseConfiguration,
  readVariableOverrides,
  toConfigurationDocument,
} from '../../src/config/index.js';
import { toNodeConfiguration } from '../../src/embed/start.js';

const [NEW, OLD] = ['winter-garden', 'summer-meadow'];

const parseSecrets = (value: unknown) =>
  parseConfiguration(JSON.stringify({ cluster: { secret: value } }), 'quoin.yaml').cluster.secrets;

afterEach(() => vi.unstubAllEnvs());

describe('cluster.secret', () => {
  test.each([
    [NEW, [NEW]],
    [`${NEW}\n`, [NEW]],
    [`${NEW}, ${OLD}`, [NEW, OLD]],
    [`${NEW}\n${OLD}\n`, [NEW, OLD]],
    [
      [NEW, OLD],
      [NEW, OLD],
    ],
    [[`${NEW},${OLD}`], [`${NEW},${OLD}`]],
    ['x,7$k{Qp2}#9 "z', ['x,7$k{Qp2}#9 "z']],
    [[], undefined],
  ])('%j gives the secrets %j', (value, secrets) => {
    expect(parseSecrets(value)).toEqual(secrets);
  });

  test.each([
    ['hunter2', /at least 8 characters/],
    ['$MY_SECRET', /not replaced/],
    [`${NEW},$OLD`, /not replaced/],
    [`\${SECRET:-${NEW}}`, /not replaced/],
    ['{{ vault_secret }}', /not replaced/],
    [`[${NEW}, ${OLD}]`, /without brackets/],
  ])('%j is refused in a file and in the variable, and no error shows it', (value, rule) => {
    for (const read of [
      () => parseSecrets(value),
      () => readVariableOverrides({ QUOIN_CLUSTER_SECRET: value }),
    ]) {
      expect(read).toThrow(rule);
      expect(read).not.toThrow(value);
    }
  });

  test('the variables reach a node of a Shard: file, whose printed configuration has no secret', () => {
    const overrides = readVariableOverrides({ QUOIN_CLUSTER_SECRET: NEW, QUOIN_TRUSTED_NETWORK: 'true' });
    const text = 'Shard:\n  Name: shard0\n  Index: 0\n  Address: 127.0.0.1:8080\n';
    const configuration = parseConfiguration(text, 'shards.yaml', overrides, { shard: 'shard0' });
    expect(configuration).toMatchObject({ cluster: { secrets: [NEW] }, security: { trustedNetwork: true } });
    expect(JSON.stringify(toConfigurationDocument(configuration))).not.toContain(NEW);
  });

  test('an embedded node reads the variables, unless its options have the keys', async () => {
    vi.stubEnv('QUOIN_CLUSTER_SECRET', `${NEW},${OLD}`).stubEnv('QUOIN_TRUSTED_NETWORK', 'true');
    expect(await toNodeConfiguration({ cluster: { name: 'shop' } }, 'startNode')).toMatchObject({
      cluster: { name: 'shop', secrets: [NEW, OLD] },
      security: { trustedNetwork: true },
    });
    const given = await toNodeConfiguration(
      { cluster: { secret: OLD }, security: { trustedNetwork: false } },
      'startNode',
    );
    expect([given.cluster.secrets, given.security]).toEqual([[OLD], undefined]);
  });
});

describe('a cluster on one machine', () => {
  let directory: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'quoin-secret-'));
    return () => rmSync(directory, { recursive: true });
  });
  const load = (file: string | undefined, ...overrides: string[]) =>
    withOwnSecret(loadConfiguration(file, overrides).configuration, file);
  const up = (preset = 'practical') => prepareCluster({ dir: directory, preset, basePort: 7001 });

  test.each(['practical', 'redis'])(
    'the nodes of quoin up --preset %s find one secret, which a second up keeps',
    async (preset) => {
      const { nodes } = await up(preset);
      const { secrets } = load(nodes[0]!.configurationPath).cluster;
      expect(secrets).toHaveLength(1);
      await up(preset);
      for (const { configurationPath } of nodes)
        expect(load(configurationPath).cluster.secrets).toEqual(secrets);
      expect(load(undefined, `node.dataDir=${join(directory, 'n9')}`).cluster.secrets).toEqual(secrets);
      if (process.platform !== 'win32')
        expect(statSync(join(directory, 'cluster.secret')).mode & 0o777).toBe(0o600);
    },
  );

  test('a node of a directory of quoin up without a secret makes it for all', async () => {
    const { nodes } = await up();
    rmSync(join(directory, 'cluster.secret'));
    const secrets = nodes.flatMap(({ configurationPath }) => load(configurationPath).cluster.secrets ?? []);
    expect(secrets).toEqual(nodes.map(() => secrets[0]!));
  });

  test('a configured secret is used instead of the file', async () => {
    const { nodes } = await up();
    expect(load(nodes[0]!.configurationPath, `cluster.secret=${NEW}`).cluster.secrets).toEqual([NEW]);
  });

  test('a node that moves to TLS keeps the secret for the peers that have no certificate yet', async () => {
    const path = (await up()).nodes[0]!.configurationPath;
    const tls = 'security.tls={ cert: n1.crt, key: n1.key, ca: ca.crt, optional: true }';
    expect(load(path, tls).cluster.secrets).toEqual(load(path).cluster.secrets);
  });

  test('commas separate the secrets of a file as they do in the variable', async () => {
    const path = (await up()).nodes[0]!.configurationPath;
    writeFileSync(join(directory, 'cluster.secret'), `${OLD},${NEW}\n`);
    expect(load(path).cluster.secrets).toEqual([OLD, NEW]);
  });

  test('an emptied file stops the start', async () => {
    const { nodes } = await up();
    writeFileSync(join(directory, 'cluster.secret'), '');
    expect(() => load(nodes[0]!.configurationPath)).toThrow(/cluster\.secret is empty/);
  });

  test('--processes makes a secret beside the data, unless the machine joins others', () => {
    const dataDir = `node.dataDir=${join(directory, 'n1')}`;
    makeProcessesSecret(load(undefined, dataDir, 'cluster.join=127.0.0.2:9001'), 3);
    expect(readdirSync(directory)).toEqual([]);
    makeProcessesSecret(load(undefined, dataDir), 3);
    expect(readdirSync(directory)).toEqual(['n1.secret']);
    expect(load(undefined, dataDir).cluster.secrets).toHaveLength(1);
  });
});
