/** RocksDB has a small file system to itself here, so it meets the full disk before the node's own check of free space does. */
import { randomBytes } from 'node:crypto';
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runProcess, startProcess } from '../../../bench/support/processes.js';
import { waitUntilStored } from '../../../bench/support/stored-node.js';
import { temporaryDirectory } from '../../../bench/support/temporary-directory.js';
import { waitFor } from '../../../bench/support/wait.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { fetchMetric, portOf, TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';
import { connectRealClient } from '../../support/processes/real-clients.js';
import { requireTools } from '../../support/tools.js';

requireTools('util-linux', 'namespaces', 'redis-cli');

const VALUE = randomBytes(450_000).toString('hex');
const KEYS_PER_POLL = IS_CAMPAIGN ? 20 : 1;
const BUCKET = { name: 'archive', engine: 'rocksdb', keys: 'together' };

/** Mounts a file system in the namespaces of a child process, which needs no rights. Returns a function that resizes it. */
async function mountAt(path: string, size: string): Promise<(size: string) => Promise<unknown>> {
  const directory = temporaryDirectory('quoin-mount-');
  const script = `mount -t tmpfs -o size=${size} tmpfs "$0" && echo mounted && exec cat`;
  const owner = await startProcess('unshare', [
    '--map-root-user',
    '--mount',
    'sh',
    '-c',
    script,
    directory.path,
  ]);
  onTestFinished(() => owner.stop().then(() => directory.remove()));
  await owner.line((line) => line === 'mounted', TIMEOUT_MS);
  symlinkSync(`/proc/${owner.pid}/root${directory.path}`, path);
  const enter = ['--target', String(owner.pid), '--user', '--mount', '--preserve-credentials'];
  return (next) =>
    runProcess('nsenter', [...enter, 'mount', '-o', `remount,size=${next}`, 'tmpfs', directory.path]);
}

test('a node serves reads while RocksDB has no space, and recovers by itself', async () => {
  await withFleet({ nodes: 1, sections: { storage: { checkpointInterval: '200ms' } } }, async (fleet) => {
    const { http, resp, dataDirectory } = fleet.node('n1');
    const resize = await mountAt(join(dataDirectory, 'store', 'rocksdb'), '4k');
    const created = await fetch(`http://${http}/v1/buckets`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(BUCKET),
    });
    expect(created.ok, await created.text()).toBe(true);
    let client = await connectRealClient('ioredis', portOf(resp));
    onTestFinished(() => client.close());
    await client.call('SELECT', BUCKET.name);
    const keys: string[] = [];
    /** Writes until the disk has this state, which must not end the node. */
    const writeUntil = async (state: 'full' | 'free', value: string): Promise<void> => {
      const write = async (): Promise<true | undefined> => {
        if (!fleet.process('n1').alive) return true;
        const added = Array.from({ length: KEYS_PER_POLL }, (_, number) => `key:${keys.length + number}`);
        const replies = await Promise.all(added.map((key) => client.call('SET', key, value).catch(String)));
        const isWritten = replies.every((reply) => reply === 'OK');
        if (isWritten) keys.push(...added);
        const isFull = (await fetchMetric(http, 'quoin_disk_full')) === 1;
        return (state === 'full' ? isFull : isWritten && !isFull) || undefined;
      };
      await waitFor(`a ${state} disk`, TIMEOUT_MS, write);
      expect(fleet.process('n1').exit).toBeUndefined();
      expect(await client.call('EXISTS', 'absent', ...keys)).toBe(keys.length);
    };

    // RocksDB has no space to create its files, then none for its log, and then none for a sorted file.
    await writeUntil('full', 'small');
    for (const size of IS_CAMPAIGN ? ['1m', '250m'] : ['1m']) {
      await resize(size);
      await writeUntil('free', 'small');
      await writeUntil('full', VALUE);
    }
    await resize('1g');
    await writeUntil('free', 'small');
    await waitUntilStored([portOf(resp)]);

    client.close();
    await fleet.kill('n1');
    fleet.startNode('n1');
    await fleet.untilReady();
    client = await connectRealClient('ioredis', portOf(resp));
    await client.call('SELECT', BUCKET.name);
    expect(await client.call('EXISTS', ...keys)).toBe(keys.length);
  });
});
