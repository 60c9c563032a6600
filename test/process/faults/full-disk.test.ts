/** A node whose disk is full leaves writes to the others and keeps serving; it catches up once there is free space. */
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { RespClient } from '../../../src/client/transport/resp-client.js';
import { REDO_FILES_NOTE, RedoFiles } from '../../../src/engine/disk/redo-files.js';
import { LmdbDiskStore } from '../../../src/engine/lmdb/lmdb-disk-store.js';
import { RealClock } from '../../../src/env/real/clock.js';
import { RealDisk } from '../../../src/env/real/disk.js';
import { commit, writeOf } from '../../engine/support/disk-writes.js';
import { Fleet, portOf, SLOW_ELECTIONS, TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';
import { connectRealClient } from '../../support/processes/real-clients.js';
import { letFilesGrow, makeSmallDisk } from '../../support/processes/small-disk.js';
import { RecordedLoad } from '../../support/recorded-load.js';
import { requireTools } from '../../support/tools.js';

requireTools('util-linux');

const VICTIM = 'n2';
const DISK_MEGABYTES = 24;
const VALUE = 'x'.repeat(200_000);

async function diskState(fleet: Fleet): Promise<string> {
  const answer = await fetch(`http://${fleet.node(VICTIM).http}/v1/cluster`, {
    signal: AbortSignal.timeout(5000),
  });
  return ((await answer.json()) as { readonly disk: { readonly state: string } }).disk.state;
}

/** Writes large values through a node with free space until the victim's disk is full. */
async function fillUp(fleet: Fleet): Promise<void> {
  const client = await connectRealClient('ioredis', portOf(fleet.node('n1').resp));
  let written = 0;
  try {
    await waitFor(
      'the disk to be full',
      TIMEOUT_MS,
      async () => {
        if (written % 10 === 0 && (await diskState(fleet)) === 'full') return true;
        await client.call('SET', `large:${written++ % 500}`, VALUE);
        return undefined;
      },
      1,
    );
  } finally {
    client.close();
  }
}

test('with the disk of one node full the others take writes, and it catches up once space is freed', async () => {
  const disk = await makeSmallDisk(DISK_MEGABYTES);
  try {
    await withFleet(
      {
        cluster: SLOW_ELECTIONS,
        keys: 'spread',
        dataDirectories: { [VICTIM]: join(disk.directory, 'data') },
      },
      async (fleet) => {
        if (disk.wrapper.length > 0) {
          fleet.process(VICTIM).signal('SIGTERM');
          await fleet.process(VICTIM).end();
          fleet.startNode(VICTIM, { wrapper: disk.wrapper });
          await fleet.untilReady();
        }
        const load = await RecordedLoad.start(fleet, 'full disk');
        await load.untilWritesFlow();
        await fillUp(fleet);
        await waitFor('the others to lead', TIMEOUT_MS, async () =>
          (await fleet.groups('n1')).every(({ leader }) => leader !== null && leader !== VICTIM)
            ? true
            : undefined,
        );
        await load.untilWritesFlow();
        load.nextRound();
        const client = await connectRealClient('ioredis', portOf(fleet.node(VICTIM).resp));
        expect(await client.call('SET', 'small', '1')).toBe('OK');
        expect(await client.call('GET', 'small')).toBe('1');
        client.close();

        await disk.grow(fleet.process(VICTIM).pid);
        await waitFor('room on the disk', TIMEOUT_MS, async () =>
          (await diskState(fleet)) === 'full' ? undefined : true,
        );
        await waitFor('the node to lead again', TIMEOUT_MS, async () =>
          (await fleet.groups('n1')).some(({ leader }) => leader === VICTIM) ? true : undefined,
        );
        await load.untilWritesFlow();
        await load.stop();
        await load.check();
      },
    );
  } finally {
    await disk.remove();
  }
});

test('a node that starts on a full disk serves reads, and accepts writes once space is freed', async () => {
  const disk = await makeSmallDisk(DISK_MEGABYTES);
  try {
    const options = { nodes: 1, dataDirectories: { n1: join(disk.directory, 'data') } };
    await withFleet(options, async (fleet) => {
      const port = portOf(fleet.node('n1').resp);
      const before = await connectRealClient('ioredis', port);
      expect(await before.call('SET', 'key', 'value')).toBe('OK');
      before.close();
      await fleet.kill('n1');
      disk.fill();
      fleet.startNode('n1', { wrapper: disk.wrapper });
      await fleet.untilReady();
      const client = await connectRealClient('ioredis', port);
      expect(await client.call('GET', 'key')).toBe('value');
      await disk.grow(fleet.process('n1').pid);
      await waitFor('a write', TIMEOUT_MS, () =>
        client.call('SET', 'key', 'new').then(
          () => true as const,
          () => undefined,
        ),
      );
      client.close();
    });
  } finally {
    await disk.remove();
  }
});

/** Leaves a store as a kill does after the commit point of a checkpoint of this many large values. */
async function leaveRedo(directory: string, values: number): Promise<void> {
  const options = { directory, clock: new RealClock(), disk: new RealDisk() };
  const writes = Array.from({ length: values }, (_, number) => writeOf(`key-${number}`, VALUE));
  const redo = new RedoFiles({ ...options, directory: join(directory, 'redo') });
  const { note } = await redo.write(new Map([['ballast', writes]]), undefined);
  const store = new LmdbDiskStore(options);
  await commit(store, { notes: new Map([[REDO_FILES_NOTE, note]]) });
  await store.close();
}

test('a node that is killed during a checkpoint on a full disk completes it in the space of its reserve', async () => {
  const disk = await makeSmallDisk(DISK_MEGABYTES);
  try {
    const directory = join(disk.directory, 'data');
    await withFleet({ nodes: 1, dataDirectories: { n1: directory } }, async (fleet) => {
      await fleet.kill('n1');
      // A node makes this file when its disk fills for the first time.
      writeFileSync(join(directory, 'reserve'), Buffer.alloc((DISK_MEGABYTES * 2 ** 20) / 32));
      await leaveRedo(join(directory, 'store'), 2);
      disk.fill();
      const process = fleet.startNode('n1', { wrapper: disk.wrapper });
      await waitFor(
        'the start',
        TIMEOUT_MS,
        () => /node serves|starts as soon/.test(process.stderr) || undefined,
      );
      expect(process.stderr).not.toContain('starts as soon');
    });
  } finally {
    await disk.remove();
  }
});

describe('with a limit on the size of files', () => {
  let fleet: Fleet;
  beforeAll(async () => {
    fleet = await Fleet.start({ nodes: 1 });
  });
  afterAll(() => fleet?.stop());

  test('a node that cannot write its startup files waits for free space', async () => {
    // The kill may leave a file of a replacement in the background, which the next replacement takes away.
    const namesNow = (): string[] =>
      readdirSync(fleet.node('n1').dataDirectory).filter((name) => !name.endsWith('.new'));
    await waitFor('the reserve', TIMEOUT_MS, () => namesNow().includes('reserve-small') || undefined);
    await fleet.kill('n1');
    const names = namesNow();
    // A file that may not grow is a full disk too.
    const process = fleet.startNode('n1', { wrapper: ['prlimit', '--fsize=0:unlimited'] });
    await waitFor('the node to say why it waits', TIMEOUT_MS, () =>
      process.stderr.includes('the node starts as soon as there is free space') ? true : undefined,
    );
    await letFilesGrow(process.pid);
    await fleet.untilReady();
    await expect.poll(namesNow).toEqual(names);
  });

  test('without free space, startup waits to redo a small checkpoint, but serves during a large one', async () => {
    await fleet.kill('n1');
    const store = join(fleet.node('n1').dataDirectory, 'store');
    await leaveRedo(store, 5);
    const process = fleet.startNode('n1', { wrapper: ['prlimit', '--fsize=900000:unlimited'] });
    await waitFor(
      'the node to wait or exit',
      TIMEOUT_MS,
      () => process.stderr.includes('starts as soon as') || !process.alive || undefined,
    );
    expect(process.stderr).toContain('cannot commit');
    await letFilesGrow(process.pid);
    await fleet.untilReady();

    await fleet.kill('n1');
    await leaveRedo(store, 40);
    const next = fleet.startNode('n1', { wrapper: ['prlimit', '--fsize=4000000:unlimited'] });
    await waitFor('the full disk', TIMEOUT_MS, () => next.stderr.includes('rejects writes') || undefined);
    const client = await waitFor('the port', TIMEOUT_MS, () =>
      RespClient.connect({ host: '127.0.0.1', port: portOf(fleet.node('n1').resp), timeoutMs: TIMEOUT_MS }),
    );
    const keyCount = await waitFor('a read', TIMEOUT_MS, () => client.command('EXISTS', 'key')).finally(() =>
      client.close(),
    );
    const countRedoFiles = (): number => readdirSync(join(store, 'redo')).length;
    expect([keyCount, countRedoFiles()]).toEqual([0, 1]);
    await letFilesGrow(next.pid);
    await waitFor('the end of the checkpoint', TIMEOUT_MS, () => countRedoFiles() === 0 || undefined);
  });
});
