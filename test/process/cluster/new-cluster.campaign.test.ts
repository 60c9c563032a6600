/**
 * A new cluster at the addresses of an earlier one: clients still hold the earlier one's versions, as ETags and for
 * compare-and-set. None of them may stand for other content.
 * It varies `test/store/log-versions.test.ts`.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { QUOIN } from '../../../bench/support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { QuoinProcess, TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';

const BUCKETS = ['default', 'ordered', 'primary', 'mencius', 'quorum'];
/** Writes of each key, one after the other: each is an entry of its own in the log. */
const WRITES = 200;

/** A key's URL and the version that a client knows. */
interface Known {
  readonly url: string;
  readonly version: string;
}

async function request(url: string, init: RequestInit = {}): Promise<Response> {
  return await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS), ...init });
}

/** Writes a key and returns its version. */
async function put(url: string, value: string, headers: Record<string, string> = {}): Promise<string> {
  const answer = await request(url, { method: 'PUT', body: value, headers });
  expect([url, answer.status]).toEqual([url, 204]);
  return answer.headers.get('etag')!;
}

async function writeOften(url: string): Promise<Known> {
  let version = '';
  for (let i = 0; i < WRITES; i++) version = await put(url, `old ${i}`);
  return { url, version };
}

/** Checks that the key has new content, and that no conditional request with the old version matches it. */
async function expectOther({ url, version }: Known, content: string): Promise<void> {
  const read = await request(url, { headers: { 'if-none-match': version } });
  expect([url, read.status, await read.text()]).toEqual([url, 200, content]);
  const write = await request(url, { method: 'PUT', body: 'lost', headers: { 'if-match': version } });
  // Eventual buckets have no compare-and-set.
  expect([url, write.status]).toEqual([url, url.includes('/quorum/') ? 409 : 412]);
  const present = (await request(url)).headers.get('etag')!;
  expect(Number(present.replaceAll('"', ''))).toBeGreaterThan(Number(version.replaceAll('"', '')));
}

test('no key version is reused by a new cluster or after a restore, with any replication', async () => {
  const sections = {
    buckets: [
      { name: 'default', replication: 'raft', engine: 'lmdb' },
      { name: 'ordered', replication: 'raft', engine: 'memory', keys: 'spread' },
      { name: 'primary', replication: 'primary' },
      { name: 'mencius', replication: 'mencius' },
      { name: 'quorum', replication: 'quorum' },
    ],
  };
  await withFleet({ nodes: 1, sections }, async (fleet) => {
    const { id, http, resp, dataDirectory } = fleet.nodes[0]!;
    const urlOf = (bucket: string): string => `http://${http}/v1/kv/${bucket}/key`;
    const quoin = async (...words: readonly string[]): Promise<void> => {
      await promisify(execFile)(process.execPath, [QUOIN, ...words, '--url', `redis://${resp}`]);
    };
    const beginAgain = async (): Promise<void> => {
      await fleet.kill(id);
      rmSync(dataDirectory, { recursive: true });
      fleet.startNode(id);
      await fleet.untilReady();
    };
    const file = join(fleet.directory, 'backup.quoin');
    for (const bucket of BUCKETS) await put(urlOf(bucket), 'saved');
    await quoin('backup', file);
    const known = await Promise.all(BUCKETS.map(async (bucket) => await writeOften(urlOf(bucket))));

    await beginAgain();
    for (const one of known) {
      await put(one.url, 'new');
      await expectOther(one, 'new');
    }
    await beginAgain();
    await quoin('restore', file);
    for (const one of known) await expectOther(one, 'saved');
  });
});

test('a bucket that is recreated with another replication reuses no key version', async () => {
  await withFleet({ nodes: 1 }, async (fleet) => {
    const root = `http://${fleet.nodes[0]!.http}`;
    const url = `${root}/v1/kv/again/key`;
    const create = async (replication: string): Promise<void> => {
      const body = JSON.stringify({ name: 'again', replication, keys: 'spread' });
      const headers = { 'content-type': 'application/json' };
      expect((await request(`${root}/v1/buckets`, { method: 'POST', body, headers })).status).toBe(201);
    };
    await create('raft');
    for (const replication of ['mencius', 'raft', 'primary', 'raft']) {
      const known = await writeOften(url);
      expect((await request(`${root}/v1/buckets/again`, { method: 'DELETE' })).status).toBe(204);
      await create(replication);
      await put(url, replication);
      await expectOther(known, replication);
    }
  });
});

test('a recreated sharded store reuses no key version', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quoin-shards-again-'));
  const port = (await freeBasePort(quoinPortOffsets(1))) + 1000;
  const file = join(directory, 'shards.yaml');
  writeFileSync(file, `Shard:\n  Name: shard0\n  Index: 0\n  Address: 127.0.0.1:${port}\n`);
  const data = join(directory, 'data');
  const url = `http://127.0.0.1:${port}/v1/kv/default/key`;
  let running: QuoinProcess | undefined;
  const begin = async (): Promise<void> => {
    running = new QuoinProcess(['start', '--config', file, '--shard', 'shard0', '--db-location', data]);
    await waitFor('the shard to serve', TIMEOUT_MS, async () => {
      const answer = await request(`http://127.0.0.1:${port}/readyz`).catch(() => undefined);
      return answer?.ok === true ? true : undefined;
    });
  };
  try {
    await begin();
    const known = await writeOften(url);
    running?.signal('SIGKILL');
    await running?.exited;
    rmSync(data, { recursive: true });
    await begin();
    await put(url, 'new');
    await expectOther(known, 'new');
  } finally {
    running?.signal('SIGKILL');
    await running?.exited;
    rmSync(directory, { recursive: true, force: true });
  }
});
