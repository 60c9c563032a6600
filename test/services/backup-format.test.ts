import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { ByteWriter } from '../../src/base/encoding/bytes.js';
import {
  type BackupChunk,
  BackupEncoder,
  type BackupMetadata,
  readBackup,
} from '../../src/services/backup/format.js';
import { writeCopiedRecord } from '../../src/store/machine/record-copies.js';

const GOLDEN = Buffer.from(
  readFileSync(new URL('./golden/backup-1.hex', import.meta.url), 'utf8').replaceAll(/\s/g, ''),
  'hex',
);

const HEAD: BackupMetadata = {
  id: '0123456789abcdef',
  cluster: 'quoin',
  quoin: '0.2.0',
  atMs: Date.UTC(2026, 11, 20, 14, 3, 7),
  buckets: [{ id: 0, name: 'default', replication: 'raft', engine: 'lmdb', ttlMs: 0 }],
};

function written(): Buffer {
  const encoder = new BackupEncoder();
  const records = new ByteWriter();
  writeCopiedRecord(records, 0, Buffer.from('colour'), {
    value: Buffer.from('blue'),
    version: 8192,
    expiresAtMs: 0,
  });
  writeCopiedRecord(records, 0, Buffer.from([0, 255]), {
    value: Buffer.alloc(0),
    version: 8193,
    expiresAtMs: 2 ** 41,
  });
  return Buffer.concat([
    ...encoder.metadata(HEAD),
    ...encoder.records(0.5, 2, records.take()),
    ...encoder.end(),
  ]);
}

async function read(bytes: Buffer, chunkBytes = 7): Promise<BackupChunk[]> {
  async function* chunks(): AsyncGenerator<Buffer> {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
  }
  const fragments: BackupChunk[] = [];
  for await (const chunk of readBackup(chunks())) fragments.push(chunk);
  return fragments;
}

describe('the format of backups', () => {
  test('is that of the golden file', async () => {
    expect(written().toString('hex')).toBe(GOLDEN.toString('hex'));
    const [head, records, end] = await read(GOLDEN);
    expect(head).toEqual({ kind: 'head', metadata: HEAD });
    expect(records).toMatchObject({
      records: [
        {
          bucketId: 0,
          key: Buffer.from('colour'),
          value: Buffer.from('blue'),
          version: 8192,
          expiresAtMs: 0,
        },
        { key: Buffer.from([0, 255]), value: Buffer.alloc(0), version: 8193, expiresAtMs: 2 ** 41 },
      ],
    });
    expect(end).toMatchObject({ end: { records: 2, pieces: 2 } });
  });

  test('detects every changed byte and every truncation', async () => {
    for (let at = 0; at < GOLDEN.length; at++) {
      const changed = Buffer.from(GOLDEN);
      changed[at]! ^= 0x21;
      await expect(read(changed, 1000), `byte ${at}`).rejects.toMatchObject({
        code: at === 13 ? 'NOT_SUPPORTED' : 'BACKUP_DAMAGED',
      });
      await expect(read(GOLDEN.subarray(0, at)), `${at} bytes`).rejects.toMatchObject({
        code: 'BACKUP_DAMAGED',
      });
    }
    await expect(read(Buffer.concat([GOLDEN, Buffer.of(0)]))).rejects.toMatchObject({
      code: 'BACKUP_DAMAGED',
    });
  });

  test('shows chunks that are missing, doubled or not finished', async () => {
    const encoder = new BackupEncoder();
    const head = Buffer.concat(encoder.metadata(HEAD));
    const records = Buffer.concat(encoder.records(1, 0, Buffer.alloc(0)));
    const end = Buffer.concat(encoder.end());
    await expect(read(Buffer.concat([head, records, end]))).resolves.toHaveLength(3);
    for (const fragments of [
      [head, end],
      [head, records, records, end],
      [head, records],
    ])
      await expect(read(Buffer.concat(fragments))).rejects.toMatchObject({ code: 'BACKUP_DAMAGED' });
    const failure = Buffer.concat(
      new BackupEncoder().failure({ code: 'UNREACHABLE', message: 'n2 is gone' }),
    );
    await expect(read(Buffer.concat([head, failure]))).rejects.toMatchObject({ code: 'BACKUP_FAILED' });
  });
});
