/** After which failures the store of `open` starts its node again. The nodes have scripted threads. */
import { EventEmitter } from 'node:events';
import { cpSync, existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { defaultConfiguration } from '../../src/config/index.js';
import { WorkerNode } from '../../src/embed/embedded-node.js';
import { Restarter } from '../../src/embed/restart/restarter.js';
import { referenceNode } from '../../src/embed/shared-nodes.js';
import { toFailure } from '../../src/embed/worker-failure.js';
import { diskError } from '../../src/env/real/disk-errors.js';
import { findLockLoss, type HeldLockFile, readLockIdentity } from '../../src/env/real/locking/held-lock.js';
import { pass, useVirtualTime } from '../support/fakes/virtual-time.js';
import { createTestDirectory } from '../support/test-directory.js';

const failWith = (code: string, path = 'log'): QuoinError =>
  diskError(Object.assign(new Error(code), { code }), 'open', path);
const NO_DESCRIPTORS = failWith('EMFILE');
const MOVED = new QuoinError('DIRECTORY_LOST', 'data was removed or renamed while it was open');
const MINUTE_MS = 60_000;

async function openStore() {
  useVirtualTime();
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warnings.mockRestore());
  const directory = join(createTestDirectory(), 'data');
  const write = (name: string, text: string): void => writeFileSync(join(directory, name), text);
  mkdirSync(directory);
  let end: (message: object) => void;
  let number = 0;
  const start = vi.fn(async () => {
    write('starts.json', JSON.stringify({ number: ++number }));
    write('log.end', `end ${number}`);
    const thread = Object.assign(new EventEmitter(), {
      postMessage: () => end({ kind: 'stopped' }),
      terminate: async () => {},
    });
    end = (message) => void (thread.emit('message', message) && thread.emit('exit'));
    const defaults = defaultConfiguration();
    return new WorkerNode(
      { ...defaults, node: { ...defaults.node, dataDir: directory } },
      { startThread: () => thread },
    );
  });
  const lock = vi.fn(() => {
    write('LOCK', `${process.pid}\n`);
    return readLockIdentity(directory) as HeldLockFile;
  });
  const addHandle = async () => {
    const restarter = new Restarter(await referenceNode(directory, '', start), {
      isShared: false,
      start,
      reopen: (startNode) => referenceNode(directory, '', () => startNode(lock())),
    });
    let released: Promise<void> | undefined;
    const close = (): Promise<void> => (released ??= restarter.release());
    onTestFinished(close);
    return { restarter, close };
  };
  const fail = async (error: Error): Promise<void> => {
    end({ kind: 'failed', error: toFailure(error) });
    await pass(1);
  };
  return { ...(await addHandle()), directory, write, start, lock, fail, addHandle };
}

test('a node that lacked descriptors starts again with growing pauses, once for all its handles', async () => {
  const { restarter, start, fail, addHandle } = await openStore();
  const second = await addHandle();
  await fail(NO_DESCRIPTORS);
  await start.withImplementation(
    () => Promise.reject(NO_DESCRIPTORS),
    () => pass(MINUTE_MS),
  );
  expect(start.mock.calls.length).toBeLessThan(40);
  expect(restarter.outage).toMatchObject({ code: 'UNREACHABLE' });
  await pass(5000);
  expect([restarter.outage, restarter.node.running]).toEqual([undefined, true]);
  expect(second.restarter.node).toBe(restarter.node);
});

test('a moved directory is neither created again nor confused with its copy, and serves when it is back', async () => {
  const { restarter, directory, lock, fail } = await openStore();
  renameSync(directory, `${directory}.old`);
  await fail(MOVED);
  await pass(MINUTE_MS);
  expect(existsSync(directory)).toBe(false);
  cpSync(`${directory}.old`, directory, { recursive: true });
  await pass(MINUTE_MS);
  expect([restarter.outage?.code, lock.mock.calls]).toEqual(['DIRECTORY_LOST', []]);
  rmSync(directory, { recursive: true });
  renameSync(`${directory}.old`, directory);
  await pass(5000);
  expect(restarter.node.running).toBe(true);
});

test.each([
  ['damage', new QuoinError('LOG_DAMAGED', 'a checksum differs')],
  ['a failed sync', new QuoinError('SYNC_FAILED', 'cannot make the log durable')],
  ['an error of the device', failWith('EIO')],
  ['an error of the device at a path that reads like a passing one', failWith('EIO', '/tests/EMFILE/log')],
])('no node starts after %s', async (_, error) => {
  const { start, fail } = await openStore();
  await fail(error);
  await pass(MINUTE_MS);
  expect(start).toHaveBeenCalledOnce();
});

test('no node starts after a takeover, although the successor has left', async () => {
  const { directory, start, lock, write, fail } = await openStore();
  const held = lock();
  write('LOCK', `${process.pid + 1}\n`);
  const loss = findLockLoss(held)!;
  rmSync(join(directory, 'LOCK'));
  await fail(loss);
  await pass(MINUTE_MS);
  expect(start).toHaveBeenCalledOnce();
});

test.each([
  ['a missing permission', failWith('EACCES')],
  [
    'a sync that lacked a descriptor',
    new QuoinError('SYNC_FAILED', 'cannot sync', { cause: NO_DESCRIPTORS }),
  ],
  ['a thread that lacked descriptors', new Error('Worker initialization failure: EMFILE')],
])('a node starts again after %s', async (_, error) => {
  const { start, fail } = await openStore();
  await fail(error);
  await pass(MINUTE_MS);
  expect(start).toHaveBeenCalledTimes(2);
});

test.each<[string, (store: Awaited<ReturnType<typeof openStore>>) => unknown]>([
  ['the store is closed', ({ close }) => close()],
  ['the program has called open again', ({ restarter }) => restarter.retireIfFailed()],
  ['a successor holds the lock', ({ write }) => write('LOCK', `${process.pid + 1}\n`)],
  ['a successor has come and gone', ({ write }) => write('starts.json', '{"number":2}')],
  ['an older copy is written over the files', ({ write }) => write('log.end', 'end 0')],
  [
    'a successor has run during the wait for the lock',
    ({ lock, write }) =>
      lock.mockImplementationOnce(() => {
        write('starts.json', '{"number":2}');
        return lock();
      }),
  ],
])('no node starts once %s', async (_, change) => {
  const store = await openStore();
  await store.fail(MOVED);
  await change(store);
  await pass(MINUTE_MS);
  expect([store.start.mock.calls.length, store.restarter.outage?.code]).toEqual([1, 'DIRECTORY_LOST']);
});
