/**
 * An operator's slips on real processes, each of which is undone. Meanwhile no node may call an acknowledged key absent, and
 * afterwards all are served. `sim/slips` varies them over the topologies.
 */
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { QuoinError } from '../../../src/base/errors.js';
import { connect } from '../../../src/client/index.js';
import { quoin } from '../../cli/memory-io.js';
import { Loops } from '../../support/drills/loops.js';
import { Fleet, QuoinProcess, SLOW_ELECTIONS, TIMEOUT_MS } from '../../support/processes/fleet.js';

const POLL_MS = 200;

/** Resolves to the HTTP status, or to 0 if the node does not answer soon. */
async function requestKey(http: string, key: string, method = 'GET'): Promise<number> {
  const init = { method, body: method === 'PUT' ? key : null, signal: AbortSignal.timeout(2000) };
  try {
    const response = await fetch(`http://${http}/v1/kv/default/${key}`, init);
    await response.text();
    return response.status;
  } catch {
    return 0;
  }
}

const isSuccess = (status: number): boolean => status >= 200 && status < 300;

async function untilServed(http: string, key: string, method = 'GET'): Promise<void> {
  const attempt = async (): Promise<number | undefined> => {
    const status = await requestKey(http, key, method);
    return isSuccess(status) || status === 404 ? status : undefined;
  };
  expect(await waitFor(`${method} ${key}`, TIMEOUT_MS, attempt, POLL_MS), key).not.toBe(404);
}

async function untilReadiness(http: string, text: string): Promise<void> {
  const read = async (): Promise<string> => await (await fetch(`http://${http}/readyz`)).text();
  await expect.poll(read, { timeout: TIMEOUT_MS, interval: POLL_MS }).toContain(text);
}

/** Runs a slip while a client of each node writes new keys, and reads the acknowledged ones. */
async function runBesideClients(
  addresses: readonly string[],
  name: string,
  slip: (clients: Loops) => Promise<void>,
): Promise<void> {
  const keys = Array.from({ length: 8 }, (_, number) => `${name}-${number}`);
  for (const key of keys) await untilServed(addresses[0]!, key, 'PUT');
  const clients = new Loops(1000);
  onTestFinished(() => clients.abort());
  for (const [index, http] of addresses.entries())
    clients.repeat(`the client of ${http}`, async (round) => {
      const key = `${name}-${index}-${round}`;
      const reads = keys.slice(-8).map((known) => requestKey(http, known));
      if (isSuccess(await requestKey(http, key, 'PUT'))) keys.push(key);
      expect(await Promise.all(reads)).not.toContain(404);
    });
  await slip(clients);
  await clients.stop();
  for (const [index, key] of keys.entries()) await untilServed(addresses[index % addresses.length]!, key);
}

describe('a managed cluster', () => {
  let fleet: Fleet;
  const locate = (name: string): string => join(fleet.directory, name);
  const listAddresses = (): string[] => fleet.nodes.map(({ http }) => http);
  const startIn = (id: string, name: string): QuoinProcess =>
    fleet.startNode(id, { words: ['--set', `node.dataDir=${locate(name)}`] });

  async function restart(...ids: string[]): Promise<void> {
    await fleet.kill(...ids);
    for (const id of ids) fleet.startNode(id);
    await fleet.untilReady();
  }

  beforeAll(async () => {
    fleet = await Fleet.start({ cluster: { ...SLOW_ELECTIONS, founding: 'all' } });
    await fleet.kill('n1', 'n2', 'n3');
    for (const { id } of fleet.nodes) renameSync(locate(id), locate(`foreign-${id}`));
    await restart('n1', 'n2', 'n3');
  });
  afterAll(() => fleet?.stop());

  test('loses nothing to empty, swapped and foreign directories', () =>
    runBesideClients(listAddresses(), 'directories', async (clients) => {
      await fleet.kill('n1', 'n2');
      for (const id of ['n1', 'n2']) startIn(id, `empty-${id}`);
      for (const id of ['n1', 'n2']) await untilReadiness(fleet.node(id).http, 'has an empty data directory');
      await clients.untilAllWork();

      await fleet.kill('n1', 'n2');
      for (const swapped of [startIn('n1', 'n2'), startIn('n2', 'n1')]) {
        await swapped.end();
        expect(swapped.stderr).toContain('FOREIGN_DIRECTORY');
      }

      startIn('n1', 'foreign-n1');
      fleet.startNode('n2');
      await untilReadiness(fleet.node('n1').http, 'belongs to another cluster');
      await fleet.untilReady(['n2', 'n3']);
      await clients.untilAllWork();
      await restart('n1');
    }));

  test('admits no duplicate, and loses no accepted job, beside a restore', async () => {
    const url = `http://${fleet.node('n3').http}`;
    const client = connect({ nodes: [url], timeoutMs: TIMEOUT_MS });
    onTestFinished(() => client.close());
    const bucket = client.bucket('default');
    const User = z.object({ id: z.int(), email: z.string() });
    const users = bucket.table('users', User, { key: ['id'], unique: { byEmail: ['email'] } });
    const jobs = bucket.queue('mail', z.int());
    await users.setMany(Array.from({ length: 500 }, (_, id) => ({ id, email: String(id) })));
    await jobs.add(0);
    expect(await quoin(['backup', locate('backup.quoin'), '--url', url])).toMatchObject({ code: 0 });
    await bucket.set('unflushed', 'yes');

    const toCode = (error: unknown): unknown => (error instanceof QuoinError ? error.code : error);
    const due = new Set([0]);
    const clients = new Loops(2);
    onTestFinished(() => clients.abort());
    clients.repeat('duplicates', async (round) => {
      const outcome = await users.insert({ id: -round, email: String(round % 500) }).catch(toCode);
      expect(['CONDITION_FAILED', 'RESTORING']).toContain(outcome);
    });
    clients.repeat('jobs', async (round) => {
      // The restore is told to replace what was written before its flush.
      const isFlushed = (await bucket.get('unflushed')) === undefined;
      const outcome = await jobs.add(round).then(() => 'added', toCode);
      expect(['added', 'RESTORING']).toContain(outcome);
      if (isFlushed && outcome === 'added') due.add(round);
    });
    const restored = await quoin(['restore', locate('backup.quoin'), '--replace', '--url', url]);
    expect(restored).toMatchObject({ code: 0 });
    await clients.untilAllWork();
    await clients.stop();

    expect(due.size).toBeGreaterThan(1);
    const worker = jobs.work(({ value }) => void due.delete(value));
    await expect.poll(() => [...due], { timeout: TIMEOUT_MS }).toEqual([]);
    await worker.stop();
    expect(await users.count()).toBe(500);
  });
});

test('a sharded store loses nothing to a file that names the new primary first', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quoin-slips-'));
  const file = join(directory, 'shards.yaml');
  const port = (await freeBasePort(quoinPortOffsets(3))) + 1000;
  const toAddress = (index: number): string => `127.0.0.1:${port + index}`;
  const [first, second, third] = [toAddress(0), toAddress(1), toAddress(2)];
  const processes: QuoinProcess[] = [];
  const killAll = async (): Promise<void> => {
    for (const one of processes) one.signal('SIGKILL');
    await Promise.all(processes.splice(0).map(({ exited }) => exited));
  };
  onTestFinished(() => killAll().then(() => rmSync(directory, { recursive: true })));

  /** Each machine has its own disk, on which a directory is named after its node's position in the file. */
  const startAll = async (primary: string, replica: string): Promise<void> => {
    await killAll();
    writeFileSync(
      file,
      `Shard:\n  Name: shard0\n  Index: 0\n  Address: ${primary}\n  Replicas: [${replica}]\n---\nShard:\n  Name: shard1\n  Index: 1\n  Address: ${third}\n`,
    );
    const roles = [['shard0'], ['shard0', '--replica', replica], ['shard1']];
    for (const [position, address] of [primary, replica, third].entries()) {
      const location = join(directory, address.replace(':', '-'), String(position));
      mkdirSync(location, { recursive: true });
      processes.push(
        new QuoinProcess([
          'start',
          '--config',
          file,
          '--db-location',
          location,
          '--shard',
          ...roles[position]!,
        ]),
      );
    }
  };

  await startAll(first, second);
  await runBesideClients([first, second, third], 'file', async (clients) => {
    const failover = ['cluster', 'failover', 'shard0', '--to', 'shard0-replica1', '--url', `http://${third}`];
    await expect.poll(() => quoin(failover), { timeout: TIMEOUT_MS }).toMatchObject({ code: 0 });
    await clients.untilAllWork();
    await startAll(second, first);
    for (const http of [first, second]) await untilReadiness(http, 'has an empty data directory');
    await clients.untilAllWork();
    await startAll(first, second);
  });
});
