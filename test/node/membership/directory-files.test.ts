/** The order in which a running node replaces the small files of its directory. */

import { expect, test, vi } from 'vitest';
import { SET_ASIDE_FOLDER } from '../../../src/base/set-aside-folder.js';
import { DirectoryFiles } from '../../../src/node/directory/directory-files.js';
import { emptyDirectory } from '../../../src/node/directory/empty-directory.js';
import { quietDisk } from '../../support/fakes/manual-env.js';

test('a file keeps its newest content if the node may block again while an older one is being written', () => {
  const disk = quietDisk();
  const pending: (() => void)[] = [];
  vi.spyOn(disk, 'replaceInBackground').mockImplementation((path, bytes, callback) => {
    pending.push(() => {
      disk.replace(path, bytes);
      callback(undefined);
    });
  });
  const files = new DirectoryFiles(disk);
  const mayBlock = vi.fn(() => false);
  files.serve({ log: { hold: () => () => {} }, mayBlock, onFailure: (error) => expect.fail(error.message) });
  files.replace('/starts.json', Buffer.from('old'));
  mayBlock.mockReturnValue(true);
  files.replace('/starts.json', Buffer.from('new'));
  while (pending.length > 0) pending.shift()!();
  expect(disk.read('/starts.json').toString()).toBe('new');
});

/** Returns the files of a node that may not block. Its writes end when the test says so. */
function serveFiles() {
  const disk = quietDisk();
  const write = vi.spyOn(disk, 'replaceInBackground').mockImplementation(() => {});
  const release = vi.fn<(error?: Error) => void>();
  const node = { log: { hold: vi.fn(() => release) }, mayBlock: () => false, onFailure: vi.fn() };
  const files = new DirectoryFiles(disk);
  files.serve(node);
  return {
    files,
    node,
    release,
    listWrites: () => write.mock.calls.map(([path, bytes]) => `${path} ${String(bytes)}`),
    endWrite: (number: number, error?: Error) => write.mock.calls[number]![2](error),
  };
}

const FAILURE = new Error('input/output error');

test('the log is held, and the newest map waits, until all earlier files are durable', () => {
  const { files, node, release, listWrites, endWrite } = serveFiles();
  const onStored = vi.fn();
  for (const path of ['/level', '/starts']) files.replace(path, Buffer.from('1'));
  for (const epoch of ['1', '2']) files.replaceInBackground('/map', Buffer.from(epoch), onStored);
  expect([node.log.hold.mock.calls.length, release.mock.calls.length]).toEqual([2, 0]);
  endWrite(0);
  expect(listWrites()).toEqual(['/level 1', '/starts 1']);
  endWrite(1);
  expect([release.mock.calls.length, listWrites().slice(2), onStored.mock.calls]).toEqual([
    2,
    ['/map 2'],
    [],
  ]);
  endWrite(2);
  expect(onStored).toHaveBeenCalledTimes(1);
});

test('a map that has waited once does not overwrite a later one', () => {
  const { files, listWrites, endWrite } = serveFiles();
  files.replace('/starts', Buffer.from('1'));
  files.replaceInBackground('/map', Buffer.from('1'), () => {});
  for (const number of [0, 1]) endWrite(number);
  files.replaceInBackground('/map', Buffer.from('2'), () => {});
  files.replace('/starts', Buffer.from('2'));
  for (const number of [2, 3]) endWrite(number);
  expect(listWrites()).toEqual(['/starts 1', '/map 1', '/map 2', '/starts 2']);
});

test('a level that cannot be stored fails the log and the node, and no map follows it', () => {
  const { files, node, release, listWrites, endWrite } = serveFiles();
  files.replace('/level', Buffer.from('1'));
  files.replaceInBackground('/map', Buffer.from('1'), () => {});
  endWrite(0, FAILURE);
  expect([release.mock.calls, node.onFailure.mock.calls]).toEqual([[[FAILURE]], [[FAILURE]]]);
  expect(listWrites()).toEqual(['/level 1']);
});

test('a map that cannot be stored fails the node, and is not used', () => {
  const { files, node, endWrite } = serveFiles();
  const onStored = vi.fn();
  files.replaceInBackground('/map', Buffer.from('1'), onStored);
  endWrite(0, FAILURE);
  expect([node.onFailure.mock.calls, onStored.mock.calls]).toEqual([[[FAILURE]], []]);
});

test('contents that arrive during a write share the next one, and count as stored only after it', () => {
  const { files, release, listWrites, endWrite } = serveFiles();
  for (const number of ['1', '2', '3']) files.replace('/starts', Buffer.from(number));
  expect(listWrites()).toEqual(['/starts 1']);
  endWrite(0);
  expect([release.mock.calls.length, listWrites()]).toEqual([1, ['/starts 1', '/starts 3']]);
  endWrite(1);
  expect(release).toHaveBeenCalledTimes(3);
});

test('closing waits for all accepted writes, and accepts no other', async () => {
  const { files, listWrites, endWrite } = serveFiles();
  for (const number of ['1', '2']) files.replace('/starts', Buffer.from(number));
  const onClosed = vi.fn();
  const closing = files.close().then(onClosed);
  files.replace('/level', Buffer.from('1'));
  endWrite(0);
  await new Promise(setImmediate);
  expect(onClosed).not.toHaveBeenCalled();
  endWrite(1);
  await closing;
  expect(listWrites()).toEqual(['/starts 1', '/starts 2']);
});

test('an emptied directory keeps its lock and the files set aside, and loses its identity last', () => {
  const disk = quietDisk();
  const files = ['LOCK', 'cluster.json', 'log.end', 'node.json', 'reserve', 'starts.json'];
  for (const name of ['log', SET_ASIDE_FOLDER]) disk.makeDirectory(`/data/${name}`);
  for (const name of files) disk.replace(`/data/${name}`, Buffer.from('x'));
  const remove = disk.remove.bind(disk);
  disk.remove = (path) => {
    if (path.endsWith('node.json')) {
      disk.machine.crash('lose');
      expect(disk.list('/data')).toEqual(['LOCK', 'node.json', SET_ASIDE_FOLDER]);
    }
    remove(path);
  };
  emptyDirectory(disk, '/data');
  disk.machine.crash('lose');
  expect(disk.list('/data')).toEqual(['LOCK', SET_ASIDE_FOLDER]);
});
