/** The examples on a real cluster: a login outlives the leader that took it, and a dictionary comes back whole. */
import { readFileSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { callOnce } from '../../../bench/support/redis-cli.js';
import { type TemporaryDirectory, temporaryDirectory } from '../../../bench/support/temporary-directory.js';
import { DEFAULT_WORDS, loadDictionary, verifyDictionary } from '../../../examples/load/dictionary.js';
import { createSessionApp, type SessionApp } from '../../../examples/sessions/app.js';
import { LIMITS } from '../../../src/base/limits.js';
import { computeSlot } from '../../../src/base/slots.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { waitForPreferredLeaders } from '../../support/processes/fleet.js';
import {
  type ClusterNode,
  parsePort,
  type QuoinCluster,
  waitFor,
} from '../../support/processes/local-cluster.js';
import { beforeAllWithCluster } from '../../support/processes/shared-cluster.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-cli', 'word-list');

let cluster: QuoinCluster;
/** The node that an earlier test has killed. */
let killed: ClusterNode | undefined;
beforeAllWithCluster((shared) => {
  cluster = shared;
});

describe('the dictionary', () => {
  let directory: TemporaryDirectory;
  let dictionary: string;
  beforeAll(() => {
    directory = temporaryDirectory('quoin-dictionary-');
    dictionary = join(directory.path, 'words');
    const stride = IS_CAMPAIGN ? 1 : 10;
    const words = readFileSync(DEFAULT_WORDS, 'utf8').split('\n');
    writeFileSync(dictionary, words.filter((_, line) => line % stride === 0).join('\n'));
  });
  afterAll(async () => {
    await directory.remove();
    // Other files use words as keys.
    await callOnce(cluster.respPorts()[0]!, 'FLUSHDB');
  });

  test('is loaded through one node, and read back intact from the others', async () => {
    const [first, second, third] = cluster.respPorts() as [number, number, number];
    const loaded = await loadDictionary(dictionary, first);
    expect(loaded.errors).toBe(0);
    expect(loaded.words).toBeGreaterThan(LIMITS.maxConnectionInflight);
    expect(loaded.replies).toBe(loaded.words);
    for (const port of [second, third]) {
      const verified = await verifyDictionary(dictionary, port);
      expect(verified.wrong).toEqual([]);
      expect(verified.words).toBe(loaded.words);
    }
  });

  test('is loaded from the Unicode encodings of Windows, and rejected in an ambiguous encoding', async () => {
    const [first, second] = cluster.respPorts() as [number, number];
    const saved = (name: string, bytes: Buffer): string => {
      const path = join(directory.path, name);
      writeFileSync(path, bytes);
      return path;
    };
    const utf16 = saved('utf16', Buffer.from('\uFEFFzoë:1\r\nzoë:2 \r\n', 'utf16le'));
    expect(await loadDictionary(utf16, first)).toEqual({ words: 2, replies: 2, errors: 0 });
    const utf8 = saved('utf8', Buffer.from('zoë:1\nzoë:2\n'));
    expect(await verifyDictionary(utf8, second)).toEqual({ words: 2, wrong: [] });
    await expect(loadDictionary(saved('1252', Buffer.from('zoë', 'latin1')), first)).rejects.toThrow('UTF-8');
  });
});

/** The bucket of the example's README; resolves with its number once all nodes know it. */
async function createSessionsBucket(): Promise<number> {
  const [first] = cluster.nodes;
  const created = await fetch(`http://${first?.http}/v1/buckets`, {
    method: 'POST',
    body: JSON.stringify({ name: 'logins', replication: 'quorum', engine: 'memory', ttl: '30m' }),
  });
  expect(created.status).toBe(201);
  await waitFor('all nodes to know the bucket', 60_000, async () => {
    for (const { http } of cluster.nodes)
      if (!(await fetch(`http://${http}/v1/buckets/logins`)).ok) return undefined;
    return true;
  });
  return ((await created.json()) as { readonly id: number }).id;
}

describe.each([
  { kind: 'a linearizable bucket', eventual: false },
  { kind: 'an eventual bucket', eventual: true },
])('sessions in $kind', ({ eventual }) => {
  let base: string;
  let nodeOfSlot: SessionApp['nodeOfSlot'];
  const closers: (() => Promise<void>)[] = [];
  beforeAll(async () => {
    if (killed !== undefined) await cluster.revive(killed);
    await cluster.waitUntilHealthy();
    await waitForPreferredLeaders(cluster.nodes);
    const { app, close, ...client } = await createSessionApp(
      cluster.nodes.map(({ resp }) => `redis://127.0.0.1:${parsePort(resp)}`),
      'secret of a test',
      { bucket: eventual ? await createSessionsBucket() : 0, eventual },
    );
    ({ nodeOfSlot } = client);
    closers.push(close);
    const server = await new Promise<ReturnType<typeof app.listen>>((resolve) => {
      const listening = app.listen(0, '127.0.0.1', () => resolve(listening));
    });
    closers.push(
      () =>
        new Promise((resolve) => {
          server.close(() => resolve());
          server.closeAllConnections();
        }),
    );
    base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  afterAll(async () => {
    for (const close of closers.reverse()) await close();
  });

  /** Logs a user in; returns the cookie and the key of the session. */
  async function login(user: string): Promise<{ readonly cookie: string; readonly key: string }> {
    const response = await fetch(`${base}/login`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ user }),
    });
    expect(response.status).toBe(201);
    const cookie = response.headers.get('set-cookie')?.split(';')[0] ?? '';
    const id = /^connect\.sid=s%3A([^.]+)\./.exec(cookie)?.[1];
    expect(id).toBeDefined();
    return { cookie, key: `session:${decodeURIComponent(id ?? '')}` };
  }

  const ask = (path: string, cookie: string, method = 'GET'): Promise<Response> =>
    fetch(`${base}${path}`, { method, headers: { cookie }, signal: AbortSignal.timeout(15_000) });

  test('end with a logout', async () => {
    const { cookie } = await login('grace');
    expect((await ask('/me', cookie)).status).toBe(200);
    expect((await ask('/logout', cookie, 'POST')).status).toBe(204);
    expect((await ask('/me', cookie)).status).toBe(401);
  });

  test('survive the death of their node without a logout', async () => {
    const { cookie, key } = await login('ada');
    expect(await (await ask('/me', cookie)).json()).toEqual({ user: 'ada', visits: 1 });

    // The client's choice depends on the bucket, and on who led when it connected. If another node died, this session would go on at once,
    // while commands for other slots still wait for the dead node, and fail when the client gives it up.
    const serving = nodeOfSlot(computeSlot(Buffer.from(key)));
    killed = cluster.nodes.find(({ resp }) => resp === serving)!;
    await cluster.kill(killed);

    const statuses = new Set<number>();
    const after = await waitFor('the application answers again', 60_000, async () => {
      const response = await ask('/me', cookie);
      statuses.add(response.status);
      return response.status === 200
        ? ((await response.json()) as { user: string; visits: number })
        : undefined;
    });
    expect(after).toMatchObject({ user: 'ada' });
    expect(after.visits).toBeGreaterThan(1);
    expect([...statuses].filter((status) => status !== 200 && status !== 503)).toEqual([]);

    // The client has refreshed its slot map, so a new login works with one node fewer.
    const second = await login('alan');
    expect((await ask('/me', second.cookie)).status).toBe(200);
  });

  test('are stored in the configured bucket only', async () => {
    const { cookie, key } = await login('hopper');
    expect((await ask('/me', cookie)).status).toBe(200);
    const bucketHolding = async (bucket: string): Promise<number> => {
      const path = `/v1/kv/${bucket}/${encodeURIComponent(key)}`;
      for (const { http } of cluster.nodes) {
        const answer = await fetch(`http://${http}${path}`).catch(() => undefined);
        if (answer !== undefined) return answer.status;
      }
      throw new Error('no node answers');
    };
    expect(await bucketHolding(eventual ? 'logins' : 'default')).toBe(200);
    expect(await bucketHolding(eventual ? 'default' : 'quorum')).toBe(404);
  });
});
