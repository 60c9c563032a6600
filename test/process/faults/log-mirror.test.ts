/** A single node whose log is written to two directories: with either of them gone or damaged it has all its data. */
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { stringify } from 'yaml';
import { waitFor } from '../../../bench/support/wait.js';
import { Fleet, fetchMetric, TIMEOUT_MS } from '../../support/processes/fleet.js';

let fleet: Fleet;
let mirrorDir: string;
let written = 0;

beforeAll(async () => {
  fleet = await Fleet.prepare({ nodes: 1 });
  mirrorDir = join(fleet.directory, 'mirror');
});

afterAll(async () => {
  await fleet.stop();
});

const url = (key: number): string => `http://${fleet.node('n1').http}/v1/kv/default/k${key}`;

async function start(isMirrored = true): Promise<void> {
  const { configuration, configurationPath } = fleet.node('n1');
  const storage = { checkpointInterval: '300ms', ...(isMirrored ? { mirrorDir } : {}) };
  writeFileSync(configurationPath, stringify({ ...configuration, storage }));
  fleet.startNode('n1');
  await fleet.untilReady();
  for (let key = 0; key < written; key++) expect(await (await fetch(url(key))).text()).toBe(`value ${key}`);
}

async function write(count: number): Promise<void> {
  for (const end = written + count; written < end; written++)
    expect((await fetch(url(written), { method: 'PUT', body: `value ${written}` })).status).toBe(204);
}

/** Changes one byte in the log that is written to now: several could belong to two records, which count as two places. */
function spoil(directory: string, share: number): void {
  const log = join(directory, 'log');
  const path = join(log, readdirSync(log).sort().at(-1)!);
  const bytes = readFileSync(path);
  const end = bytes.findLastIndex((byte) => byte !== 0);
  bytes[Math.floor(end * share)]! ^= 0xff;
  writeFileSync(path, bytes);
}

const repairedPlaces = (): Promise<number> =>
  fetchMetric(fleet.node('n1').http, 'quoin_log_repaired_places_total');

test('the data directory and its mirror each restore the other, fully or partly', async () => {
  const { dataDirectory } = fleet.node('n1');
  await start(false);
  await write(10);
  await fleet.kill('n1');
  // Enables the mirror for an existing directory.
  await start();
  expect(await repairedPlaces()).toBe(0);
  await write(10);
  await waitFor('the mirror to have a copy of the store', TIMEOUT_MS, () =>
    Promise.resolve(existsSync(join(mirrorDir, 'store-copy.json')) ? true : undefined),
  );
  await write(10);
  await fleet.kill('n1');
  spoil(dataDirectory, 0.4);
  spoil(mirrorDir, 0.8);
  await start();
  // The copies are on two disks, and each of them has damaged something.
  expect(await repairedPlaces()).toBe(2);
  expect(fleet.process('n1').stderr).toContain('one of the disks may be failing');
  await write(10);
  await fleet.kill('n1');
  rmSync(dataDirectory, { recursive: true });
  await start();
  await fleet.kill('n1');
  rmSync(mirrorDir, { recursive: true });
  await start();
  await write(10);
  await fleet.kill('n1');
  await start(false);
  await write(10);
  await fleet.kill('n1');
  // The mirror is out of date now.
  await start();
  // The running node creates and removes a segment in one directory after the other.
  await vi.waitFor(
    () => expect(readdirSync(join(mirrorDir, 'log'))).toEqual(readdirSync(join(dataDirectory, 'log'))),
    TIMEOUT_MS,
  );
});
