/** A restore reassembles large strings from the records of a backup or an archive. */
import { afterEach, expect, test } from 'vitest';
import { elementsIdOf } from '../../src/base/key-places.js';
import { slotOf } from '../../src/base/slots.js';
import { joinChunks } from '../../src/cli/backup/collections.js';
import { Staging } from '../../src/cli/backup/staging.js';
import type { BackupRecord } from '../../src/server/backup/format.js';
import { collectionPrefix, leftOverKey, sectionPrefix } from '../../src/store/collections/element-keys.js';
import { piecesIn, storedPieces } from '../../src/store/collections/stored-value.js';
import { bucketOf, bytes } from '../support/test-machine.js';

const BUCKET = bucketOf(0);
const SLOT = slotOf(bytes('k'));
const idOf = (number: number): Buffer => Buffer.alloc(10, 0x80 + number);

/** Without a value the record is removed. */
function recordOf(bucketId: number, key: Buffer, value?: Buffer): BackupRecord {
  const isRemoved = value === undefined;
  return { bucketId, key, value: value ?? bytes(''), version: 1, expiresAtMs: 0, moment: 0, isRemoved };
}

const head = (key: string, id: number, length: number): BackupRecord =>
  recordOf(0, bytes(key), storedPieces({ id: idOf(id), length, pieceBytes: 3 }));

function piece(id: number, offset: number, text?: string): BackupRecord {
  const key = Buffer.concat([sectionPrefix(SLOT, idOf(id), 1), Buffer.from([0, 0, 0, offset])]);
  return recordOf(elementsIdOf(0), key, text === undefined ? undefined : bytes(text));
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
    (group) => `${String(group.metadata.key)}=${String(joinChunks(group, piecesIn(group.metadata.value)!))}`,
  );
}

test('heads and pieces may come in any order, and pieces of an unfinished write are left out', () => {
  const unfinished = [
    recordOf(elementsIdOf(0), leftOverKey(collectionPrefix(SLOT, idOf(3))), bytes('')),
    piece(3, 0, 'xxx'),
  ];
  const records = [
    head('{k}a', 1, 5),
    piece(2, 3, 'j'),
    piece(1, 3, 'de'),
    piece(2, 0, 'ghi'),
    ...unfinished,
  ];
  expect(restored(false, [...records, piece(1, 0, 'abc'), head('{k}b', 2, 4)])).toEqual([
    '{k}a=abcde',
    '{k}b=ghij',
  ]);
});

test('in an archive a string is what its last changes have made of it', () => {
  const first = [
    head('{k}a', 1, 4),
    piece(1, 0, 'abc'),
    piece(1, 3, 'd'),
    head('{k}b', 2, 3),
    piece(2, 0, 'old'),
  ];
  const appended = [piece(1, 3, 'def'), piece(1, 6, 'g'), head('{k}a', 1, 7)];
  const renamed = [recordOf(0, bytes('{k}a')), head('{k}c', 1, 7)];
  const replaced = [piece(2, 0), recordOf(0, bytes('{k}b'), bytes('short'))];
  expect(restored(true, [...first, ...appended, ...renamed, ...replaced])).toEqual(['{k}c=abcdefg']);
});

test('a string with a missing piece is refused', () => {
  expect(() => restored(false, [head('{k}a', 1, 5), piece(1, 3, 'de')])).toThrow(
    expect.objectContaining({ code: 'BACKUP_DAMAGED' }),
  );
});
