import { expect, test } from 'vitest';
import { decodeRedoNote, encodeRedoNote } from '../../src/engine/disk/redo-codec.js';
import { decodeRedo } from '../../src/engine/legacy/redo-table.js';

test('redo of earlier versions is read as its page says', () => {
  const records = {
    '0001020304050609726f636b7364622f336b657074': { token: 0x010203040506, key: 'kept', value: 'v' },
    '0100000000000509726f636b7364622f33': { token: 5, key: '', value: undefined },
    '00ffffffffffff09726f636b7364622f33656d707479': { token: 2 ** 48 - 1, key: 'empty', value: '' },
  };
  for (const [stored, { token: keyHash, key, value }] of Object.entries(records)) {
    const head = { version: 7, expiresAtMs: 9 };
    const redone = decodeRedo(Buffer.from(stored, 'hex'), { value: Buffer.from(value ?? ''), ...head });
    const own = { key: Buffer.from(key), value: value === undefined ? undefined : Buffer.from(value) };
    expect(redone).toEqual({ kind: 'rocksdb', table: '3', keyHash, ...own, ...head });
  }
});

test('the note of the redo is JSON as its page says', () => {
  const cleared = new Map([['3', [{ fromKeyHash: 0, toKeyHash: 2 ** 48 }]]]);
  const note = {
    isApplied: false,
    stores: [{ kind: 'rocksdb' as const, number: 4, dropped: ['7'], cleared, tables: ['3'] }],
  };
  const bytes = encodeRedoNote(note);
  expect(JSON.parse(bytes.toString())).toEqual({
    isApplied: false,
    stores: [{ kind: 'rocksdb', number: 4, dropped: ['7'], cleared: [['3', [[0, 2 ** 48]]]], tables: ['3'] }],
  });
  expect(decodeRedoNote(bytes)).toEqual(note);
});
