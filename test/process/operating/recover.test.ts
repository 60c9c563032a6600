/** `quoin recover` on real files. `documented-examples.test.ts` runs the runbook, and `test/recovery/new-cluster.virtual.test.ts` the rare cases. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { expectFailure, quoin } from '../../cli/memory-io.js';
import { Fleet } from '../../support/processes/fleet.js';

let fleet: Fleet;
let directory: string;
let mirror: string;

const start = (): unknown =>
  fleet.startNode('n1', { words: ['--set', `storage.mirrorDir=${mirror}`, 'storage.checkpointInterval=1s'] });
const toUrl = (key: string): string => `http://${fleet.node('n1').http}/v1/kv/default/${key}`;
const read = async (key: string): Promise<string> => await (await fetch(toUrl(key))).text();

function hashFiles(): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => name !== 'LOCK' && statSync(join(directory, name)).isFile())
    .map(
      (name) =>
        `${name} ${createHash('sha1')
          .update(readFileSync(join(directory, name)))
          .digest('hex')}`,
    );
}

beforeAll(async () => {
  fleet = await Fleet.prepare({ nodes: 2 });
  directory = fleet.node('n1').dataDirectory;
  mirror = join(fleet.directory, 'mirror');
  start();
  fleet.startNode('n2');
  await fleet.untilReady();
  for (const key of ['a', 'b']) await fetch(toUrl(key), { method: 'PUT', body: `value of ${key}` });
});
afterAll(() => fleet?.stop());

test('recover rejects a directory in use, a mirror, and a directory without a node', async () => {
  expectFailure(await quoin(['recover', directory, '--yes']), 1, 'DIRECTORY_IN_USE');
  await fleet.kill('n1', 'n2');
  for (const other of [mirror, fleet.directory, join(fleet.directory, 'absent')])
    expectFailure(await quoin(['recover', other, '--yes']), 1, 'FOREIGN_DIRECTORY');
});

test('recover changes no file without confirmation', async () => {
  const before = hashFiles();
  const unconfirmed = await quoin(['recover', directory]);
  expectFailure(unconfirmed, 2, 'USAGE');
  expect(unconfirmed.out).toContain('will be missing');
  const { out } = await quoin(['recover', directory, '--dry-run', '--yes', '--json']);
  expect(JSON.parse(out)).toMatchObject({ recovered: false, formerMembers: ['n2'], warnings: [] });
  expect(hashFiles()).toEqual(before);
});

test('recover works on a directory restored from its mirror, and updates the mirror', async () => {
  rmSync(directory, { recursive: true });
  start();
  await expect.poll(() => fleet.process('n1').stdout).toContain('ready');
  await fleet.kill('n1');
  const { clusterId } = JSON.parse((await quoin(['recover', directory, '--yes', '--json'])).out);
  start();
  await fleet.untilReady(['n1']);
  expect(await read('a')).toBe('value of a');
  await expect
    .poll(() => JSON.parse(readFileSync(join(mirror, 'cluster.json'), 'utf8')))
    .toMatchObject({ clusterId });
});

test('recover keeps the readable records of a damaged store', async () => {
  await fleet.kill('n1');
  const path = join(directory, 'store', 'data.mdb');
  writeFileSync(path, readFileSync(path, 'latin1').replaceAll('value of b', 'VALUE of b'), 'latin1');
  expect(await quoin(['recover', directory, '--yes'])).toMatchObject({
    code: 0,
    out: expect.stringContaining('The store is damaged'),
  });
  start();
  await fleet.untilReady(['n1']);
  expect(await read('a')).toBe('value of a');
  expect(await read('b')).toContain('DAMAGED');
});
