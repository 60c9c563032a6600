/** What the system refuses to LMDB is an error that names the cause. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { expect, test } from 'vitest';
import { openEnvironment } from '../../../src/engine/lmdb/environment.js';
import { lmdbError } from '../../../src/engine/lmdb/lmdb-errors.js';
import { openLmdb } from '../../engine/support/lmdb.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux', 'util-linux');

function limitFileSize(bytes: string): void {
  execFileSync('prlimit', ['--pid', String(process.pid), `--fsize=${bytes}:`]);
}

test('a lock file that cannot be opened is named in an error', async () => {
  const directory = createTestDirectory();
  await openLmdb(directory).close();
  rmSync(`${directory}/lock.mdb`);
  mkdirSync(`${directory}/lock.mdb`);
  expect(() => openLmdb(directory)).toThrow('lock.mdb: it is a directory (EISDIR)');
});

test('refused locks are an error, until they work', async () => {
  const directory = createTestDirectory();
  // LMDB then cannot size its lock file, which fails the same step as a refused lock.
  limitFileSize('0');
  let error: unknown;
  try {
    openEnvironment(directory);
  } catch (caught) {
    error = caught;
  } finally {
    limitFileSize('unlimited');
  }
  expect(lmdbError(error, 'cannot open', 'DISK_FAILED')).toMatchObject({
    code: 'NOT_SUPPORTED',
    message: expect.stringContaining("the system refuses LMDB's locks"),
  });
  await openLmdb(directory).close();
  expect(readdirSync(directory)).toEqual(['data.mdb', 'lock.mdb']);
});
