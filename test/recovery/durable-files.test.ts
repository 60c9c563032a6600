/** Each writer of real files syncs the content before it gives the file its name, and the name before it reports its end. */

import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished } from 'vitest';
import { writeArchiveFile } from '../../src/cli/backup/archive.js';
import { Drafts } from '../../src/cli/shards/drafts.js';
import { markNodeRemoved } from '../../src/cli/up/roster.js';
import { ANONYMOUS_LOGIN } from '../../src/client/transport/login.js';
import { writeLayout } from '../../src/embed/cluster-files/cluster-layout.js';
import { replaceFileWhenComplete } from '../../src/embed/replace-file.js';
import { copyFiles } from '../../src/engine/disk/copy-files.js';
import { WriteSlices } from '../../src/engine/disk/write-slices.js';
import { rebuildLmdb } from '../../src/engine/lmdb/rebuild.js';
import { makeDurableDirectory } from '../../src/env/background-syncs.js';
import { RealClock } from '../../src/env/real/clock.js';
import { RealDisk } from '../../src/env/real/disk.js';
import { makeOwnedDirectory, writeDurableFile } from '../../src/env/real/permissions.js';
import { writeSecret, writeSecretInBackground } from '../../src/security/authority.js';
import { BackupEncoder } from '../../src/services/backup/format.js';
import { commit, writeOf } from '../engine/support/disk-writes.js';
import { openLmdb } from '../engine/support/lmdb.js';
import { openStoresFor } from '../engine/support/stores.js';
import { posixTest } from '../support/posix-test.js';
import { traceSyncs } from '../support/power/trace-syncs.js';
import { createTestDirectory } from '../support/test-directory.js';

const { signal } = new AbortController();
const listReplacement = (name: string): unknown[] => [
  expect.stringContaining(`sync ${name}.`),
  `rename to ${name}`,
  'sync .',
];

posixTest.each<[string, (directory: string) => unknown, unknown[]]>([
  ['a new file', (directory) => writeDurableFile(`${directory}/file`, 'x'), ['sync file', 'sync .']],
  ['a new directory', (directory) => makeOwnedDirectory(`${directory}/a/b`), ['sync .', 'sync a']],
  [
    'a directory that is made in the background',
    (directory) => makeDurableDirectory(new RealDisk(), `${directory}/a/b`),
    ['sync a', 'sync .'],
  ],
  ['a secret', (directory) => writeSecret(`${directory}/key`, 'x'), listReplacement('key')],
  [
    'a renewed secret',
    (directory) => writeSecretInBackground(`${directory}/key`, 'x'),
    listReplacement('key'),
  ],
  [
    'a backup',
    (directory) =>
      replaceFileWhenComplete(`${directory}/backup`, signal, (file) => file.write(Buffer.from('x'))),
    listReplacement('backup'),
  ],
  [
    'the layout of an embedded cluster',
    (directory) => writeLayout(directory, { name: 'test', nodes: [] }),
    listReplacement('cluster-layout.json'),
  ],
  [
    'the roster of a local cluster',
    (directory) => {
      writeFileSync(`${directory}/cluster.json`, JSON.stringify({ nodes: 3 }));
      return markNodeRemoved(directory, 'n3');
    },
    listReplacement('cluster.json'),
  ],
  [
    'a file of shards',
    (directory) => {
      const drafts = new Drafts();
      drafts.add(`${directory}/shards`, 'x');
      drafts.commit();
    },
    [expect.stringContaining('sync shards.'), 'sync .', 'rename to shards', 'sync .'],
  ],
  [
    'a copy of the files of a store',
    (directory) => {
      writeFileSync(`${directory}/file`, 'x');
      return copyFiles(
        new RealDisk(),
        [`${directory}/file`],
        `${directory}/copy`,
        new WriteSlices(new RealClock()),
      );
    },
    ['sync .', 'sync copy/file', 'sync copy'],
  ],
])('%s is durable when its writer returns', async (_what, write, expected) => {
  const directory = createTestDirectory();
  const calls = await traceSyncs(directory);
  await write(directory);
  expect(calls).toEqual(expected);
});

posixTest(
  "LMDB's file has a durable name when it is opened, and its copy is durable when it is complete",
  async () => {
    const directory = createTestDirectory();
    for (const name of ['store', 'copy']) mkdirSync(`${directory}/${name}`);
    const calls = await traceSyncs(directory);
    const store = openLmdb(`${directory}/store`);
    onTestFinished(() => store.close());
    expect(calls.splice(0)).toContain('sync store');
    await store.copyTo(`${directory}/copy`);
    expect(calls).toEqual(['sync copy/data.mdb', 'sync copy']);
  },
);

posixTest(
  'a rebuild durably sets the old file aside, and then durably puts the new one in its place',
  async () => {
    const directory = createTestDirectory();
    await openLmdb(directory).close();
    const calls = await traceSyncs(directory);
    await rebuildLmdb({ directory, disk: new RealDisk(), clock: new RealClock() });
    expect(calls.slice(-4)).toEqual(['rename to data.mdb.damaged', 'sync .', 'rename to data.mdb', 'sync .']);
  },
);

posixTest('an archive syncs each moment, and has a durable name before the first is reported', async () => {
  const encoder = new BackupEncoder();
  const bytes = Buffer.concat([
    ...encoder.metadata({ id: 'a', cluster: 'quoin', quoin: '0.7.0', atMs: 1, buckets: [], everyMs: 1000 }),
    ...encoder.moment({ moment: 0, atMs: 1 }),
    ...encoder.moment({ moment: 1, atMs: 2 }),
  ]);
  const server = createServer((_request, response) => response.end(bytes)).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const folder = createTestDirectory();
  const calls = await traceSyncs(folder);
  const onFirstMoment = (): void => void calls.push('reported');

  // The node ends the stream, which a continuous backup takes for a failure.
  await Promise.allSettled([
    writeArchiveFile({
      folder,
      query: { address, login: ANONYMOUS_LOGIN, buckets: [] },
      signal,
      onFirstMoment,
    }),
  ]);
  expect(calls.map((call) => call.replace(/\d+T\d+Z\.follow\.quoin/, 'file'))).toEqual([
    'sync file.part',
    'rename to file',
    'sync .',
    'reported',
    'sync file',
  ]);
});

posixTest(
  'the first checkpoint of a memory bucket syncs its folder, its file and the name of that file',
  async () => {
    const directory = createTestDirectory();
    const stores = await openStoresFor(directory, 'memory');
    onTestFinished(() => stores.close());
    stores.openTable('1');
    const calls = await traceSyncs(directory);
    await commit(stores, { tables: new Map([['1', [writeOf('key', 'value')]]]) });
    expect(calls).toEqual(['sync .', expect.stringContaining('sync memory/'), 'sync memory']);
  },
);
