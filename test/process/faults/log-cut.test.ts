/** `quoin recover --accept-loss` on the directory of a killed node whose `primary` log has a damaged entry. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Fleet, QuoinProcess } from '../../support/processes/fleet.js';

test('a node stops at a damaged entry, and serves the writes before it after --accept-loss', async () => {
  const buckets = [{ name: 'default', replication: 'primary', engine: 'lmdb', keys: 'spread' }];
  const fleet = await Fleet.prepare({
    nodes: 1,
    sections: { buckets, storage: { checkpointInterval: '1h' } },
  });
  onTestFinished(() => fleet.stop());
  const { http, dataDirectory } = fleet.node('n1');
  const urls = ['before', 'damaged', 'after'].map((key) => `http://${http}/v1/kv/default/${key}`);
  const killed = fleet.startNode('n1');
  await fleet.untilReady();
  for (const url of urls) expect((await fetch(url, { method: 'PUT', body: 'v' })).status).toBe(204);
  killed.signal('SIGKILL');
  await killed.end();
  const [segment = ''] = readdirSync(join(dataDirectory, 'log'));
  const bytes = readFileSync(join(dataDirectory, 'log', segment));
  bytes[bytes.indexOf('damaged')]! ^= 1;
  writeFileSync(join(dataDirectory, 'log', segment), bytes);

  const stopped = fleet.startNode('n1');
  expect((await stopped.end()).code).toBe(1);
  expect(stopped.stderr).toContain(`quoin recover ${dataDirectory} --accept-loss`);
  const accept = async (flag: string): Promise<string> => {
    const command = new QuoinProcess(['recover', dataDirectory, '--accept-loss', '--json', flag]);
    expect((await command.end()).code).toBe(0);
    return (JSON.parse(command.stdout) as { uncutLog: string }).uncutLog;
  };
  expect(existsSync(await accept('--dry-run'))).toBe(false);
  const uncutLog = await accept('--yes');

  fleet.startNode('n1');
  await fleet.untilReady();
  expect(await Promise.all(urls.map(async (url) => (await fetch(url)).status))).toEqual([200, 404, 404]);
  expect(readFileSync(join(uncutLog, segment)).equals(bytes)).toBe(true);
});
