/**
 * Nodes that keep logs alone join, leave and are replaced in a local cluster, whose two data nodes go on without one of them in the end.
 * It varies `test/node/membership/reused-ids.test.ts` and `test/cli/roster.test.ts`.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { QUOIN } from '../../../bench/support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { parsePort, QuoinCluster } from '../../support/processes/local-cluster.js';
import { connectRealClient, type RealClient } from '../../support/processes/real-clients.js';

const KEYS = Array.from({ length: 20 }, (_, number) => `key ${number}`);

let directory: string;
let cluster: QuoinCluster;
let client: RealClient;

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-log-nodes-'));
  const basePort = await freeBasePort(quoinPortOffsets(5));
  const args = ['--log-nodes', '1'];
  cluster = await QuoinCluster.start({ nodes: 2, directory: join(directory, 'data'), basePort, args });
  client = await connectRealClient('node-redis', parsePort(cluster.node('n1').resp));
});

afterEach(async () => {
  client?.close();
  await cluster?.stop();
  rmSync(directory, { recursive: true, force: true, maxRetries: 20 });
});

async function quoin(...words: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [QUOIN, ...words])).stdout;
}

test('log nodes are added, removed and replaced, and the new ones count for the quorum', async () => {
  const dir = ['--dir', join(directory, 'data')];
  const url = ['--url', `redis://127.0.0.1:${cluster.basePort}`];
  for (const key of KEYS) expect(await client.call('SET', key, 'first')).toBe('OK');

  await quoin('cluster', 'add', '--log', ...dir);
  await quoin('cluster', 'remove', 'l1', ...url);
  await quoin('cluster', 'add', '--log', '--spare', ...dir);
  await quoin('cluster', 'replace', 'l2', 'l3', ...url);
  expect(await quoin('cluster', 'rebalance', ...url)).toContain('nothing moves');
  const backup = await quoin('backup', join(directory, 'backup'), ...url, '--json');
  expect(JSON.parse(backup)).toMatchObject({ keys: KEYS.length });

  await cluster.kill(cluster.node('n2'));
  for (const key of KEYS) expect(await client.call('SET', key, 'second')).toBe('OK');
  expect(await client.call('DBSIZE')).toBe(KEYS.length);
});
