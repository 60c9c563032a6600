/** A restore puts strings together from the records of a backup or an archive. */
import { afterEach, expect, test } from 'vitest';
import { elementsIdOf } from '../../src/base/key-places.js';
import { slotOf } from '../../src/base/slots.js';
import { isPiece, LargeStrings } from '../../src/cli/backup/pieces.js';
import type { BackupRecord } from '../../src/server/backup/format.js';
import { collectionPrefix, leftOverKey, sectionPrefix } from '../../src/store/collections/element-keys.js';
import { storedPieces } from '../../src/store/collections/stored-value.js';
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

let strings: LargeStrings;
afterEach(() => strings.close());

async function restored(isArchive: boolean, records: readonly BackupRecord[]): Promise<string[]> {
  strings = new LargeStrings(isArchive);
  const whole: (BackupRecord | undefined)[] = [];
  for (const record of records) {
    if (isPiece(record)) whole.push(await strings.addPiece(record, BUCKET));
    else strings.noteKey(record, BUCKET);
  }
  for await (const record of strings.rest()) whole.push(record);
  return whole.flatMap((record) => (record ? [`${String(record.key)}=${String(record.value)}`] : []));
}

test('heads and pieces may come in any order, and pieces of an unfinished write are left out', async () => {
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
  expect(await restored(false, [...records, piece(1, 0, 'abc'), head('{k}b', 2, 4)])).toEqual([
    '{k}a=abcde',
    '{k}b=ghij',
  ]);
});

test('in an archive a string is what its last changes have made of it', async () => {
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
  expect(await restored(true, [...first, ...appended, ...renamed, ...replaced])).toEqual(['{k}c=abcdefg']);
});

test('a string with a missing piece is refused', async () => {
  await expect(restored(false, [head('{k}a', 1, 5), piece(1, 3, 'de')])).rejects.toMatchObject({
    code: 'BACKUP_DAMAGED',
  });
});
