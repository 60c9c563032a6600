import { describe, expect, test, vi } from 'vitest';
import { computeKeyHash, keyHashToSlot } from '../../src/base/slots.js';
import { KeyOrder } from '../../src/engine/key-order/key-order.js';
import { PageCache } from '../../src/engine/key-order/page-cache.js';
import { LedgerEngine, RECOUNT_NOTE } from '../../src/engine/ledger/ledger-engine.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { RecordDamaged } from '../../src/engine/repair/damage.js';
import type { DiskTable } from '../../src/engine/types.js';

const KEY = Buffer.from('key');
const TOKEN = computeKeyHash(KEY);
const EMPTY: DiskTable = {
  get: () => undefined,
  summary: () => undefined,
  scan: () => undefined,
  scanSummaries: () => undefined,
};

test.each([0, 7])(
  'a record is counted once that replaces one with a damaged head (version %i)',
  (version) => {
    const before = new LedgerEngine('lmdb', EMPTY, () => undefined);
    before.put(TOKEN, KEY, Buffer.from('a long value'), 7, 0);
    const { notes } = before.freeze()!;
    const damaged = (): never => {
      throw new RecordDamaged('its head is damaged', { keyHash: TOKEN, key: KEY, version });
    };
    const engine = new LedgerEngine('lmdb', { ...EMPTY, get: damaged, summary: damaged }, (name) =>
      notes.get(name),
    );
    expect(() => engine.get(TOKEN, KEY)).toThrow(RecordDamaged);
    engine.put(TOKEN, KEY, Buffer.from('new'), 8, 0);
    expect([engine.keyCountInSlot(keyHashToSlot(TOKEN)), engine.dataBytes()]).toEqual([1, 6]);
  },
);

test('statistics that cannot be read are recounted', () => {
  const summary = { digest: 5, dataBytes: 9, version: 1, expiresAtMs: 0, checksum: 0 };
  const disk: DiskTable = {
    ...EMPTY,
    scanSummaries: (_from, _to, visit) => void visit(TOKEN, KEY, summary),
  };
  const note = (name: string) => (name === 'slots/0' ? Buffer.from([1, 1, 0]) : undefined);
  expect(new LedgerEngine('lmdb', disk, note).dataBytes()).toBe(9);
});

test('a slot that was recounted and found empty is still empty after another start', () => {
  const before = new LedgerEngine('lmdb', EMPTY, () => undefined);
  before.put(TOKEN, KEY, Buffer.from('value'), 7, 0);
  const notes = new Map(before.freeze()!.notes).set(RECOUNT_NOTE, Buffer.from('1'));
  const note = (name: string) => notes.get(name);
  const rebuilt = new LedgerEngine('lmdb', EMPTY, note);
  for (const [name, bytes] of rebuilt.freeze()!.notes) notes.set(name, bytes);
  const engine = new LedgerEngine('lmdb', EMPTY, note);
  expect([engine.keyCount(), engine.digestOfSlot(keyHashToSlot(TOKEN))]).toEqual([0, 0]);
});

/** Writes both generations back, so that the next lookup goes to the disk. */
function emptyLedger(engine: LedgerEngine): void {
  engine.freeze();
  engine.writtenBack();
  engine.freeze();
}

describe('a key that the disk does not find', () => {
  const value = Buffer.from('value');
  const other = Buffer.from('{key}other');

  function openOrdered() {
    const checkAbsence = vi.fn();
    const engine = new LedgerEngine('lmdb', { ...EMPTY, checkAbsence }, () => undefined);
    const pages = new MemoryEngine();
    const cache = new PageCache();
    engine.keyOrder = new KeyOrder(engine, pages, cache);
    engine.put(TOKEN, KEY, value, 1, 0);
    emptyLedger(engine);
    cache.flush();
    return { engine, pages, checkAbsence };
  }

  test('is checked for damage at each read when the order has it, and never when the order lacks it', () => {
    const { engine, checkAbsence } = openOrdered();
    engine.get(computeKeyHash(other), other);
    expect(checkAbsence).not.toHaveBeenCalled();
    engine.get(TOKEN, KEY);
    engine.get(TOKEN, KEY);
    expect(checkAbsence).toHaveBeenCalledTimes(2);
  });

  test('is checked for damage when the order is lost', () => {
    const { engine, pages, checkAbsence } = openOrdered();
    pages.clear();
    engine.get(computeKeyHash(other), other);
    expect(checkAbsence).toHaveBeenCalledOnce();
  });

  test('is looked up again after a checkpoint', () => {
    const summary = vi.fn<DiskTable['summary']>();
    const engine = new LedgerEngine('lmdb', { ...EMPTY, summary }, () => undefined);
    engine.put(computeKeyHash(other), other, value, 1, 0);
    expect(engine.getVersion(TOKEN, KEY)).toBe(0);
    engine.put(TOKEN, KEY, value, 2, 0);
    expect(summary).toHaveBeenCalledOnce();
    summary.mockReturnValue({ digest: 5, dataBytes: 8, version: 2, expiresAtMs: 0, checksum: 0 });
    emptyLedger(engine);
    expect(engine.getVersion(TOKEN, KEY)).toBe(2);
  });
});

test('an order that is built from the disk reports a key that damage has changed', () => {
  const changed = Buffer.from('kez');
  const summary = { digest: 5, dataBytes: 9, version: 1, expiresAtMs: 0, checksum: 0 };
  const disk: DiskTable = {
    ...EMPTY,
    scanSummaries: (_from, _to, visit) => void visit(TOKEN, changed, summary),
    get: () => {
      throw new RecordDamaged('it fails its checksum', { keyHash: TOKEN, key: changed, version: 1 });
    },
  };
  const engine = new LedgerEngine('lmdb', disk, (name) => (name === RECOUNT_NOTE ? KEY : undefined));
  const order = new KeyOrder(engine, new MemoryEngine());
  expect(() => order.walk({ from: KEY, to: undefined }, false, () => true)).toThrow('a key is damaged');
});

describe('a record that is written and removed between two checkpoints', () => {
  function writeAndRemove(engine: LedgerEngine): number {
    engine.put(TOKEN, KEY, Buffer.from('new'), 8, 0);
    engine.remove(TOKEN, KEY);
    return [...(engine.freeze()?.writes ?? [])].length;
  }

  test('leaves nothing to write and no memory', () => {
    const engine = new LedgerEngine('lmdb', EMPTY, () => undefined);
    expect([writeAndRemove(engine), engine.ledgerBytes()]).toEqual([0, 0]);
  });

  test('leaves a tombstone over a record of the last checkpoint', () => {
    const engine = new LedgerEngine('lmdb', EMPTY, () => undefined);
    engine.put(TOKEN, KEY, Buffer.from('old'), 7, 0);
    engine.freeze();
    engine.writtenBack();
    expect(writeAndRemove(engine)).toBe(1);
  });

  test('leaves a tombstone over a damaged record', () => {
    const summary = (): never => {
      throw new RecordDamaged('its head is damaged', { keyHash: TOKEN, key: KEY, version: 0 });
    };
    expect(writeAndRemove(new LedgerEngine('lmdb', { ...EMPTY, summary }, () => undefined))).toBe(1);
  });
});
