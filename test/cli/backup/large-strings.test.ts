/** A restore reassembles large strings from the records of a backup or an archive. */
import { afterEach, expect, test } from 'vitest';
import { toElementsBucketId } from '../../../src/base/key-mapping.js';
import { computeSlot } from '../../../src/base/slots.js';
import { joinChunks } from '../../../src/cli/backup/collections.js';
import { Staging } from '../../../src/cli/backup/staging.js';
import { collectionPrefix, removalMarkerKey, sectionPrefix } from '../../../src/keyspace/element-keys.js';
import type { BackupRecord } from '../../../src/services/backup/format.js';
import { decodeChunksMetadata, encodeChunksMetadata } from '../../../src/types/collections/stored-value.js';
import { bucketOf, bytes } from '../../support/nodes/test-machine.js';

const BUCKET = bucketOf(0);
const SLOT = computeSlot(bytes('k'));
const idOf = (number: number): Buffer => Buffer.alloc(10, 0x80 + number);

/** Without a value the record is removed. */
function recordOf(bucketId: number, key: Buffer, value?: Buffer): BackupRecord {
  const isRemoved = value === undefined;
  return { bucketId, key, value: value ?? bytes(''), version: 1, expiresAtMs: 0, moment: 0, isRemoved };
}

const head = (key: string, id: number, length: number): BackupRecord =>
  recordOf(0, bytes(key), encodeChunksMetadata({ id: idOf(id), length, chunkBytes: 3 }));

function chunk(id: number, offset: number, text?: string): BackupRecord {
  const key = Buffer.concat([sectionPrefix(SLOT, idOf(id), 1), Buffer.from([0, 0, 0, offset])]);
  return recordOf(toElementsBucketId(0), key, text === undefined ? undefined : bytes(text));
}

let staging: Staging;
afterEach(() => staging.close());

/** Returns the large strings. The staging has so little memory that all records pass through its file. */
function restored(isArchive: boolean, records: readonly BackupRecord[]): string[] {
  staging = new Staging([BUCKET], isArchive, 400);
  for (const record of records) staging.add(record);
  Array.from(staging.keys());
  return Array.from(
    staging.groups(),
    (group) =>
      `${String(group.metadata.key)}=${String(joinChunks(group, decodeChunksMetadata(group.metadata.value)!))}`,
  );
}

test('metadata and chunks may come in any order, and chunks of an unfinished write are left out', () => {
  const unfinished = [
    recordOf(toElementsBucketId(0), removalMarkerKey(collectionPrefix(SLOT, idOf(3))), bytes('')),
    chunk(3, 0, 'xxx'),
  ];
  const records = [
    head('{k}a', 1, 5),
    chunk(2, 3, 'j'),
    chunk(1, 3, 'de'),
    chunk(2, 0, 'ghi'),
    ...unfinished,
  ];
  expect(restored(false, [...records, chunk(1, 0, 'abc'), head('{k}b', 2, 4)])).toEqual([
    '{k}a=abcde',
    '{k}b=ghij',
  ]);
});

test('a large string is restored from an archive with its appends, renames and replacements', () => {
  const first = [
    head('{k}a', 1, 4),
    chunk(1, 0, 'abc'),
    chunk(1, 3, 'd'),
    head('{k}b', 2, 3),
    chunk(2, 0, 'old'),
  ];
  const appended = [chunk(1, 3, 'def'), chunk(1, 6, 'g'), head('{k}a', 1, 7)];
  const renamed = [recordOf(0, bytes('{k}a')), head('{k}c', 1, 7)];
  const replaced = [chunk(2, 0), recordOf(0, bytes('{k}b'), bytes('short'))];
  expect(restored(true, [...first, ...appended, ...renamed, ...replaced])).toEqual(['{k}c=abcdefg']);
});

test('a string with a missing chunk is refused', () => {
  expect(() => restored(false, [head('{k}a', 1, 5), chunk(1, 3, 'de')])).toThrow(
    expect.objectContaining({ code: 'BACKUP_DAMAGED' }),
  );
});
