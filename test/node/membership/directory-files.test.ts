/** The order in which a running node replaces the small files of its directory. */
import { expect, test, vi } from 'vitest';
import { DirectoryFiles } from '../../../src/node/directory/directory-files.js';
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
