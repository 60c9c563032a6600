/** A start that serves from the redo of an interrupted checkpoint, and applies it meanwhile. */
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { computeKeyHash, KEY_HASH_END } from '../../src/base/slots.js';
import { formatTableName } from '../../src/engine/disk/table-names.js';
import { type HostedBucket, noteName } from '../../src/engine/engine-host.js';
import { RECOUNT_NOTE } from '../../src/engine/ledger/ledger-engine.js';
import { Checkpointer } from '../../src/replication/checkpointer.js';
import { openLog } from '../../src/wal/write-ahead-log.js';
import { clock, Machine, memoryDisk } from '../engine/support/machine.js';

const OLD: HostedBucket = { id: 1, name: 'old', engine: 'lmdb' };
/** The interrupted checkpoint creates the table of this bucket. */
const NEW: HostedBucket = { id: 2, name: 'new', engine: 'lmdb' };
const SIDE: HostedBucket = { id: 3, name: 'side', engine: 'rocksdb' };
const CHECKPOINTED = { a: '1', c: '2', d: '2', e: '2' };
const STOP_TIMEOUT_MS = 60_000;

let machine: Machine;

function write(bucket: HostedBucket, records: Record<string, string | undefined>): void {
  const engine = machine.host.open(bucket);
  for (const [name, value] of Object.entries(records)) {
    const key = Buffer.from(name);
    if (value === undefined) engine.remove(computeKeyHash(key), key);
    else engine.put(computeKeyHash(key), key, Buffer.from(value), 1, 0);
  }
}

/** Checks a scan, single reads and the statistics. */
function expectRecords(bucket: HostedBucket, records: Record<string, string>): void {
  const engine = machine.host.open(bucket);
  const scanned: string[][] = [];
  engine.scan(
    0,
    KEY_HASH_END,
    (_keyHash, key, { value }) => scanned.push([key.toString(), value.toString()]) > 0,
  );
  expect(scanned.sort()).toEqual(Object.entries(records).sort());
  for (const name of 'abcde') {
    const key = Buffer.from(name);
    expect(engine.get(computeKeyHash(key), key)?.value.toString()).toBe(records[name]);
  }
  expect(engine.keyCount()).toBe(scanned.length);
}

/** Resolves when the store has made this many commits and is given another, which never ends. */
function hangAfter(commits: number): Promise<void> {
  const commit = machine.store.commit.bind(machine.store);
  let left = commits;
  return new Promise((resolve) => {
    machine.store.commit = (batch, onDurable) => (left-- > 0 ? commit(batch, onDurable) : resolve());
  });
}

/** The first commit is the commit point, and the next two have the records. */
async function interrupt(commits = 1): Promise<void> {
  const hung = hangAfter(commits);
  void machine.checkpoint();
  await hung;
}

async function restart(): Promise<void> {
  machine.start();
  await machine.host.recover({ mayDefer: true });
}

function resume(onFailure: (error: Error) => void = (error) => expect.fail(error.message)): Checkpointer {
  const log = openLog(memoryDisk(), clock, '/log');
  return new Checkpointer({ clock, engines: machine.host, log, intervalMs: 1000, onFailure });
}

/** A clean stop completes the interrupted checkpoint, and then writes its own. */
async function stopAndRestart(): Promise<void> {
  expect(await resume().finish(STOP_TIMEOUT_MS)).toBe(true);
  expect(machine.host.ledgerBytes()).toBe(0);
  await restart();
  expect(machine.host.isInterrupted).toBe(false);
}

beforeEach(async () => {
  machine = new Machine();
  write(OLD, { a: '1', b: '1', c: '1' });
  await machine.checkpoint();
  write(OLD, { b: undefined, c: '2', d: '2', e: '2' });
  write(NEW, { a: '2' });
  return changeLimits({ backgroundRedoBytes: 1 });
});

test.each([1, 2, 3])(
  'records are read and overwritten before the redo is applied (%i commits)',
  async (commits) => {
    await interrupt(commits);
    await restart();
    expect(machine.host.isInterrupted).toBe(true);
    expect([machine.host.has(NEW), machine.host.storedBuckets()]).toEqual([true, [1, 2]]);
    expectRecords(OLD, CHECKPOINTED);
    write(OLD, { b: '3', c: '3', d: undefined });
    await stopAndRestart();
    expectRecords(OLD, { a: '1', b: '3', c: '3', e: '2' });
    expectRecords(NEW, { a: '2' });
  },
);

test.each(['killed', 'closed'])('the redo is kept if the next process is %s too', async (end) => {
  await interrupt();
  await restart();
  const hung = hangAfter(1);
  resume().stop();
  await (end === 'killed' ? hung : machine.host.close());
  await restart();
  expectRecords(OLD, CHECKPOINTED);
  await stopAndRestart();
  expectRecords(NEW, { a: '2' });
});

test('buckets can be dropped while the redo is pending, even one without a table yet', async () => {
  await interrupt();
  await restart();
  machine.host.drop(OLD);
  machine.host.drop(NEW);
  write(OLD, { b: '3' });
  expectRecords(OLD, { b: '3' });
  await stopAndRestart();
  expect(machine.host.storedBuckets()).toEqual([OLD.id]);
  expectRecords(OLD, { b: '3' });
});

test('the recount of a rebuilt store includes the redo', async () => {
  await interrupt();
  machine.disk.notes.set(noteName(formatTableName(OLD), RECOUNT_NOTE), Buffer.from('1'));
  await restart();
  expectRecords(OLD, CHECKPOINTED);
});

test('a failed write of the redo fails the node, and reads stay correct', async () => {
  await interrupt();
  await restart();
  machine.store.failNextCommit(new Error('no disk'));
  expect(await new Promise(resume)).toBe(machine.host.failure);
  expectRecords(OLD, CHECKPOINTED);
});

test('log replay may use all of maxLedgerBytes while the redo is pending', async () => {
  await interrupt();
  await restart();
  const hung = hangAfter(1);
  const checkpointer = resume();
  await hung;
  onTestFinished(changeLimits({ maxLedgerBytes: 1000 }));
  vi.spyOn(machine.host, 'ledgerBytes').mockReturnValueOnce(999).mockReturnValueOnce(1000);
  expect([checkpointer.mayApplyNext(), checkpointer.mayApplyNext()]).toEqual([true, false]);
});

test('the redo of a side store is deferred too', async () => {
  write(SIDE, { a: '1', b: '1' });
  await machine.checkpoint();
  write(SIDE, { b: undefined, c: '2', d: '2' });
  write(OLD, { a: '2' });
  await interrupt();
  await restart();
  expect(machine.host.isInterrupted).toBe(true);
  expectRecords(SIDE, { a: '1', c: '2', d: '2' });
  write(SIDE, { c: '3' });
  await stopAndRestart();
  expectRecords(SIDE, { a: '1', c: '3', d: '2' });
});

test.each(['damaged', 'too large for memory', 'clearing a side store'])(
  'a redo that is %s is applied before the first read',
  async (kind) => {
    if (kind === 'clearing a side store') machine.host.open(SIDE).clear();
    await interrupt();
    if (kind === 'damaged') machine.files.remove(`/redo/${machine.files.list('/redo').at(-1)}`);
    if (kind === 'too large for memory') onTestFinished(changeLimits({ maxLedgerBytes: 10 }));
    await restart();
    expect(machine.host.isInterrupted).toBe(false);
    expectRecords(OLD, CHECKPOINTED);
  },
);
