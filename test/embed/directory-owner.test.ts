/** Which node serves a directory, and for how long its lock is held. The nodes have scripted threads. */
import { EventEmitter } from 'node:events';
import { realpathSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { defaultConfiguration } from '../../src/config/index.js';
import { createDirectoryStore } from '../../src/embed/directory-store.js';
import { WorkerNode } from '../../src/embed/embedded-node.js';
import { JOIN_LOCK_QUEUE, LEAVE_LOCK_QUEUE } from '../../src/embed/packet.js';
import type { ToWorker } from '../../src/embed/protocol.js';
import { referenceNode } from '../../src/embed/shared-nodes.js';
import { Attachment } from '../../src/embed/sharing/attachment.js';
import { lockDirectory } from '../../src/env/real/directory-lock.js';
import { listenOnLocalEndpoint } from '../../src/env/real/platform/local-endpoint.js';
import { createTestDirectory } from '../support/test-directory.js';

class ScriptedThread extends EventEmitter {
  isStopping = false;
  endsAtStop = true;

  postMessage({ kind }: ToWorker): void {
    this.isStopping ||= kind === 'stop';
    if (kind === 'stop' && this.endsAtStop) this.end();
  }

  async terminate(): Promise<void> {}

  end(): void {
    this.emit('message', { kind: 'stopped' });
    this.emit('exit');
  }
}

let directory: string;
let threads: ScriptedThread[];

beforeEach(() => {
  directory = realpathSync(createTestDirectory());
  writeFileSync(join(directory, 'log.end'), '');
  threads = [];
});

async function start(): Promise<WorkerNode> {
  const thread = new ScriptedThread();
  threads.push(thread);
  const defaults = defaultConfiguration();
  const configuration = { ...defaults, node: { ...defaults.node, dataDir: directory } };
  return new WorkerNode(configuration, { startThread: () => thread });
}

const failStart = (): Promise<WorkerNode> => Promise.reject(new QuoinError('DISK_FAILED', 'no start'));

describe('the stores of a directory in one process', () => {
  const open = async () => createDirectoryStore(await referenceNode(directory, '', start), undefined);

  test('share a node until the last one closes, however often another has closed', async () => {
    const [first, second] = await Promise.all([open(), open()]);
    await Promise.all([first.close(), first.close()]);
    await expect(first.bucket().set('key', 'value')).rejects.toMatchObject({ code: 'CLOSED' });
    expect(threads).toMatchObject([{ isStopping: false }]);
    await second.close();
    expect(threads).toMatchObject([{ isStopping: true }]);
  });

  test('start a node only after the previous one has ended', async () => {
    const first = await open();
    threads[0]!.endsAtStop = false;
    const closing = first.close();
    const opening = open();
    await nextIteration();
    expect(threads).toHaveLength(1);
    threads[0]!.end();
    await Promise.all([closing, (await opening).close()]);
    expect(threads).toHaveLength(2);
  });

  test('start a node after a failed start', async () => {
    await expect(referenceNode(directory, '', failStart)).rejects.toMatchObject({ code: 'DISK_FAILED' });
    await (await open()).close();
    expect(threads).toHaveLength(1);
  });

  test('release the locks of one that closes, and end its watches', async () => {
    const reference = await referenceNode(directory, '', start);
    const call = vi
      .spyOn(reference.node, 'call')
      .mockImplementation((_bucket, command) =>
        command === LEAVE_LOCK_QUEUE
          ? Promise.resolve(1)
          : command === JOIN_LOCK_QUEUE
            ? Promise.resolve([7, 1])
            : new Promise(() => {}),
      );
    const store = createDirectoryStore(reference, undefined);
    const lock = await store.bucket().lock('gate');
    const watching = store
      .bucket()
      .watch()
      [Symbol.asyncIterator]()
      .next()
      .catch((error: unknown) => error);
    await nextIteration();
    await store.close();
    await lock.release().catch(() => undefined);
    expect(call.mock.calls.map(([, command]) => command)).toContain(LEAVE_LOCK_QUEUE);
    expect(await watching).toMatchObject({ code: 'CLOSED' });
  });
});

describe('a shared directory', () => {
  const attach = (startNode = start) =>
    Attachment.open({ directory, settings: '', timeoutMs: 600_000, isTool: false, start: startNode });

  function isLocked(): boolean {
    try {
      lockDirectory(directory).release();
      return false;
    } catch {
      return true;
    }
  }

  test('is locked from before its node starts until that has ended', async () => {
    const attachment = await attach(() => (isLocked() ? start() : failStart()));
    threads[0]!.endsAtStop = false;
    const closing = attachment.close();
    await nextIteration();
    expect([threads[0]!.isStopping, isLocked()]).toEqual([true, true]);
    threads[0]!.end();
    await closing;
    expect(isLocked()).toBe(false);
  });

  test('is not locked after a failed start', async () => {
    await expect(attach(failStart)).rejects.toMatchObject({ code: 'DISK_FAILED' });
    expect(isLocked()).toBe(false);
  });

  test('is taken over when its owner ends, and again at a call after that node has ended too', async () => {
    const lock = lockDirectory(directory, 'shared');
    const sockets: Socket[] = [];
    // The owner is still starting at the first attempt.
    const accept = (socket: Socket): void => {
      socket.once('data', () =>
        socket.write(sockets.push(socket) === 1 ? '-LOADING\r\n' : '$8\r\nattached\r\n'),
      );
      socket.on('error', () => {}).resume();
    };
    const owner = await listenOnLocalEndpoint(directory, accept, () => false);
    const attachment = await attach();
    onTestFinished(() => attachment.close());
    expect([sockets.length, threads]).toEqual([2, []]);
    await owner.close();
    lock.release();
    for (const socket of sockets) socket.destroy();
    await expect.poll(() => attachment.node).toBeDefined();
    threads[0]!.end();
    await nextIteration();
    await attachment.locateSocket();
    expect([threads.length, attachment.node?.running]).toEqual([2, true]);
  });
});
