/** What the LMDB store reads from the disk when its file is not in the file cache. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { KEY_HASH_END } from '../../src/base/slots.js';
import type { LmdbDiskStore } from '../../src/engine/lmdb/lmdb-disk-store.js';
import { commit, writeOf } from './support/disk-writes.js';
import { openLmdb, removeDirectory } from './support/lmdb.js';

const PAGE_BYTES = 4096;
const TABLES = {
  small: { count: 20_000, valueBytes: 100 },
  pages: { count: 1000, valueBytes: 4096 },
  large: { count: 40, valueBytes: 250_000 },
};

const countReadBytes = (): number =>
  Number(/^read_bytes: (\d+)/m.exec(readFileSync('/proc/self/io', 'utf8'))![1]);

function measure(work: () => void): { readonly readBytes: number; readonly faults: number } {
  const readBytes = countReadBytes();
  const faults = process.resourceUsage().majorPageFault;
  work();
  return { readBytes: countReadBytes() - readBytes, faults: process.resourceUsage().majorPageFault - faults };
}

describe.runIf(process.platform === 'linux')('a store that is not in the file cache', () => {
  let directory: string;
  let store: LmdbDiskStore;

  function get(table: keyof typeof TABLES, index: number): void {
    const { keyHash, key } = writeOf(`key ${index}`, '');
    expect(store.openTable(table).get(keyHash, key)?.value.length).toBe(TABLES[table].valueBytes);
  }

  beforeAll(async () => {
    // The usual temporary folder may be in memory, where no read reaches a disk.
    directory = mkdtempSync('/var/tmp/quoin-lmdb-');
    const writer = openLmdb(directory);
    for (const [name, { count, valueBytes }] of Object.entries(TABLES)) {
      writer.openTable(name);
      const value = Buffer.alloc(valueBytes, 1);
      const writes = Array.from({ length: count }, (_, index) => writeOf(`key ${index}`, value));
      await commit(writer, { tables: new Map([[name, writes]]) });
    }
    await writer.close();
  });
  afterAll(() => removeDirectory(directory));

  beforeEach(() => {
    store = openLmdb(directory);
    execFileSync('dd', [`if=${join(directory, 'data.mdb')}`, 'iflag=nocache', 'count=0', 'status=none']);
  });
  afterEach(() => store.close());

  test('reads only the pages of a record for a lookup', () => {
    const lookups = 20;
    const { readBytes } = measure(() => {
      for (let index = 0; index < lookups; index++) get('pages', index);
    });
    expect(readBytes / lookups).toBeLessThan(32 * 1024);
  });

  test.each(Object.entries(TABLES))('scans the table %s in blocks', (name, { count, valueBytes }) => {
    let seen = 0;
    const { faults } = measure(() => store.openTable(name).scan(0, KEY_HASH_END, () => ++seen > 0));
    expect(seen).toBe(count);
    expect(faults).toBeLessThan((count * valueBytes) / PAGE_BYTES / 10);
  });

  test('reads large values in blocks', () => {
    const { count, valueBytes } = TABLES.large;
    const { faults } = measure(() => {
      for (let index = 0; index < count; index++) get('large', index);
    });
    expect(faults).toBeLessThan((count * valueBytes) / PAGE_BYTES / 10);
  });
});
