/** A backup that lacks damaged records replaces an earlier one. */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { ByteWriter } from '../../src/base/encoding/bytes.js';
import { writeBackupFile } from '../../src/embed/backup-file.js';
import { BackupEncoder } from '../../src/services/backup/format.js';
import { writeSlotRecords } from '../../src/store/slots/slot-records.js';
import { bucketOf, bytes } from '../support/nodes/test-machine.js';
import { createTestDirectory } from '../support/test-directory.js';

/** All backups share their one record, so each continues the one before. */
function encodeBackup(id: string, damaged: readonly string[] = []): Buffer {
  const [encoder, records] = [new BackupEncoder(), new ByteWriter()];
  writeSlotRecords(records, (visit) => visit(0, bytes('key'), bytes('value'), 1, 0));
  return Buffer.concat([
    ...encoder.metadata({ id, cluster: 'quoin', quoin: '0.9.0', atMs: 1, buckets: [bucketOf(0)] }),
    ...encoder.records(1, 1, records.take().subarray(4)),
    ...encoder.end(damaged.map((name) => ({ name, reason: 'damaged' }))),
  ]);
}

function createFile() {
  const file = join(createTestDirectory(), 'nightly');
  const write = (backup: Buffer) =>
    writeBackupFile(() => Readable.from([backup]), file, new AbortController().signal);
  const writeDamaged = (backup: Buffer) =>
    expect(write(backup)).rejects.toMatchObject({ code: 'VALUE_DAMAGED' });
  return { file, write, writeDamaged };
}

test('a damaged backup is written and fails, and later ones do not push out the last whole file', async () => {
  const { file, write, writeDamaged } = createFile();
  for (const id of ['earlier', 'whole']) expect(await write(encodeBackup(id))).toEqual([]);
  await expect(write(encodeBackup('first', ['default']))).rejects.toThrow(`is kept as ${file}.whole-1`);
  for (const id of 'abcdef') await writeDamaged(encodeBackup(id, ['default']));
  expect(readFileSync(file)).toEqual(encodeBackup('f', ['default']));
  expect(readFileSync(`${file}.whole-1`)).toEqual(encodeBackup('whole'));
  expect(readdirSync(dirname(file)).filter((name) => name.includes('.kept-'))).toHaveLength(3);
});

test('new damage keeps another file, after a repair or in another bucket', async () => {
  const { file, write, writeDamaged } = createFile();
  await writeDamaged(encodeBackup('first', ['a']));
  expect(readdirSync(dirname(file))).toEqual(['nightly']);
  await writeDamaged(encodeBackup('second', ['a', 'b']));
  await write(encodeBackup('repaired'));
  await writeDamaged(encodeBackup('again', ['a']));
  expect(readFileSync(`${file}.whole-1`)).toEqual(encodeBackup('first', ['a']));
  expect(readFileSync(`${file}.whole-2`)).toEqual(encodeBackup('repaired'));
});
