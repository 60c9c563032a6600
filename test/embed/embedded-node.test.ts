/** The application's side of an embedded node, with a fake worker thread. */
import { EventEmitter, once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { LIMITS } from '../../src/base/limits.js';
import type { LogFields, Logger } from '../../src/base/logger.js';
import { defaultConfiguration } from '../../src/config/index.js';
import { type NodeThread, WorkerNode, type WorkerNodeOptions } from '../../src/embed/embedded-node.js';
import { type EmbeddedCall, ResponseWriter, readCalls } from '../../src/embed/packet.js';
import type { FromWorker, ToWorker, WorkerStart } from '../../src/embed/protocol.js';
import { WorkerTransport } from '../../src/embed/worker-transport.js';
import { lockDirectory } from '../../src/env/real/directory-lock.js';
import { createTestDirectory } from '../support/test-directory.js';

const ADDRESSES = { resp: '127.0.0.1:1', http: '127.0.0.1:2', grpc: '127.0.0.1:3' };
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(() => setImmediate(resolve)));

class FakeThread extends EventEmitter implements NodeThread {
  readonly messages: ToWorker[] = [];
  terminated = false;
  start: WorkerStart | undefined;

  postMessage(message: ToWorker): void {
    this.messages.push(message);
  }

  async terminate(): Promise<void> {
    this.terminated = true;
    this.emit('exit');
  }

  say(message: FromWorker): void {
    this.emit('message', message);
  }

  get calls(): EmbeddedCall[] {
    const calls: EmbeddedCall[] = [];
    for (const message of this.messages)
      if (message.kind === 'calls') readCalls(message.packet, (call) => calls.push(call));
    return calls;
  }

  answer(...ids: readonly number[]): void {
    const writer = new ResponseWriter();
    for (const id of ids) writer.value(id, id);
    this.say({ kind: 'answers', packet: writer.take() });
  }

  /** Simulates the thread's exit after a stop request. */
  leave(): void {
    this.say({ kind: 'stopped' });
    this.emit('exit');
  }
}

let thread: FakeThread;
let directory: string;

beforeEach(() => {
  directory = createTestDirectory();
});

function newNode(options: WorkerNodeOptions = {}): WorkerNode {
  thread = new FakeThread();
  const defaults = defaultConfiguration();
  return new WorkerNode(
    { ...defaults, node: { ...defaults.node, dataDir: directory } },
    {
      startThread: (start) => {
        thread.start = start;
        return thread;
      },
      ...options,
    },
  );
}

const outcome = (promise: Promise<unknown>): Promise<unknown> => promise.catch((error: unknown) => error);

describe('calls to an embedded node', () => {
  test('are batched into one message per loop iteration, and matched to their replies', async () => {
    const node = newNode();
    const bucket = node.bucket();
    const first = bucket.set('a', '1');
    const second = bucket.set('b', '2');
    await turn();
    expect(thread.messages).toHaveLength(1);
    const [one, two] = thread.calls.map(({ id }) => id) as [number, number];
    thread.answer(two, one);
    expect([await first, await second]).toEqual([one, two]);
  });

  test('are cancelled at the node when they read a collection or wait, and their signal is aborted', async () => {
    const node = newNode();
    const bucket = node.bucket();
    const transport = new WorkerTransport('default', (...call) => node.call(...call));
    const controller = new AbortController();
    const { signal } = controller;
    const calls = [
      bucket.hash('h').get('field', { signal }),
      transport.readChanges(Buffer.alloc(0), 'position', signal),
      bucket.set('a', '1', { signal }),
    ].map(outcome);
    await turn();
    const ids = thread.calls.filter(({ command }) => command !== 'quoin.put').map(({ id }) => id);
    expect(ids).toHaveLength(2);
    controller.abort();
    await Promise.all(calls);
    expect(thread.messages.filter(({ kind }) => kind === 'cancel')).toEqual(
      ids.map((id) => ({ kind: 'cancel', id })),
    );
  });

  test('ignore a duplicate reply', async () => {
    const node = newNode();
    const writing = node.bucket().set('a', '1');
    await turn();
    const [id = 0] = thread.calls.map((call) => call.id);
    thread.answer(id, id);
    expect(await writing).toBe(id);
  });

  test('are rejected with OVERLOADED at the in-flight limit, and accepted again below it', async () => {
    const node = newNode();
    const calls = Array.from({ length: LIMITS.maxInflightRequestsPerGroup }, () =>
      node.call('default', 'quoin.get', []),
    );
    await expect(node.call('default', 'quoin.get', [])).rejects.toMatchObject({ code: 'OVERLOADED' });
    await turn();
    thread.answer(...thread.calls.map(({ id }) => id));
    await Promise.all(calls);
    const next = node.call('default', 'quoin.get', []);
    await turn();
    thread.answer(thread.calls.at(-1)?.id ?? 0);
    await next;
  });

  test('are rejected with OVERLOADED at the limit of bytes, and accepted again after a reply', async () => {
    onTestFinished(changeLimits({ maxClientBytes: 100 }));
    const node = newNode();
    const call = () => node.call('default', 'quoin.get', [Buffer.alloc(60)], { r: 2 });
    for (const id of [1, 2]) {
      const result = call();
      await expect(call()).rejects.toMatchObject({ code: 'OVERLOADED' });
      thread.answer(id);
      await result;
    }
    await turn();
    expect(thread.calls[0]?.quorum).toMatchObject({ r: 2 });
  });

  test('that change the cluster get its reply, or an unknown outcome when the thread dies', async () => {
    const node = newNode();
    const create = () => outcome(node.createBucket({ name: 'orders', keys: 'together' }));
    const results = [create(), create()];
    await expect.poll(() => thread.messages.length).toBe(2);
    thread.say({ kind: 'reply', id: 1, error: { code: 'BUCKET_EXISTS', message: 'exists' } });
    thread.emit('exit');
    expect(await Promise.all([...results, create()])).toMatchObject(
      ['BUCKET_EXISTS', 'OUTCOME_UNKNOWN', 'CLOSED'].map((code) => ({ code })),
    );
  });

  test('all settle when the thread dies: the outcome is unknown only for writes in flight', async () => {
    const node = newNode();
    const bucket = node.bucket();
    const reading = outcome(bucket.get('a'));
    const writing = outcome(bucket.set('a', '1'));
    const deleting = outcome(bucket.delete('a'));
    await turn();
    const unsent = outcome(bucket.set('b', '2'));
    thread.emit('error', new Error('out of memory'));
    expect(await reading).toMatchObject({ code: 'CLOSED', definite: true });
    expect(await writing).toMatchObject({ code: 'OUTCOME_UNKNOWN', definite: false });
    expect(await deleting).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(await unsent).toMatchObject({ code: 'CLOSED' });
    thread.emit('exit');
    expect(await node.ended).toMatchObject({
      code: 'INTERNAL',
      message: expect.stringContaining('out of memory'),
    });
    await turn();
    expect(thread.messages).toHaveLength(1);
    expect(await outcome(bucket.get('a'))).toMatchObject({ code: 'CLOSED' });
  });

  test('fail with an unknown outcome, and do not hang, after an unreadable message', async () => {
    const node = newNode();
    const writing = outcome(node.bucket().set('a', '1'));
    await turn();
    thread.emit('messageerror', new Error('not cloned'));
    expect(await writing).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(node.running).toBe(false);
  });
});

describe('the lifecycle of an embedded node', () => {
  test('starts, is ready, and stops', async () => {
    const node = newNode();
    expect(() => node.addresses).toThrow(expect.objectContaining({ code: 'STARTING' }));
    const started = node.started();
    thread.say({ kind: 'started', addresses: ADDRESSES });
    await started;
    expect(node.addresses).toEqual(ADDRESSES);
    const ready = node.ready();
    thread.say({ kind: 'ready' });
    await ready;
    const stopping = node.close();
    expect(thread.messages).toEqual([{ kind: 'stop' }]);
    thread.leave();
    await stopping;
    expect(await node.ended).toBeUndefined();
    await node.close();
    expect(thread.messages).toHaveLength(1);
    expect(thread.terminated).toBe(false);
  });

  test('sends pending calls before the stop message', async () => {
    const node = newNode();
    const writing = node.bucket().set('a', '1');
    const stopping = node.close();
    expect(thread.messages.map(({ kind }) => kind)).toEqual(['calls', 'stop']);
    thread.answer(thread.calls[0]?.id ?? 0);
    thread.leave();
    await stopping;
    expect(await writing).toBeTypeOf('number');
  });

  test('rejects new calls, started() and ready() with CLOSED once it is stopping', async () => {
    const node = newNode();
    const started = outcome(node.started());
    const ready = outcome(node.ready());
    const stopping = node.close();
    expect(await outcome(node.bucket().get('a'))).toMatchObject({ code: 'CLOSED' });
    expect(await started).toMatchObject({ code: 'CLOSED' });
    expect(await ready).toMatchObject({ code: 'CLOSED' });
    thread.leave();
    await stopping;
  });

  test('reports a failed start to current and later waiters', async () => {
    const node = newNode();
    const started = outcome(node.started());
    const error = { code: 'ADDRESS_IN_USE', message: 'taken', remedy: 'Wait a minute.' } as const;
    thread.say({ kind: 'failed', error });
    expect(await started).toMatchObject(error);
    thread.emit('exit');
    expect(await outcome(node.ready())).toMatchObject({ code: 'ADDRESS_IN_USE' });
    expect(await node.ended).toMatchObject({ code: 'ADDRESS_IN_USE' });
    await node.close();
  });

  test('ends without an error when a client shuts it down', async () => {
    const node = newNode();
    thread.say({ kind: 'started', addresses: ADDRESSES });
    thread.leave();
    expect(await node.ended).toBeUndefined();
    expect(node.running).toBe(false);
    await node.close();
  });

  test('ready() rejects with TIMEOUT after its timeout', async () => {
    const node = newNode();
    await expect(node.ready(20)).rejects.toMatchObject({ code: 'TIMEOUT' });
  });

  test('reports why it is not ready, and warns if a wait without a timeout lasts', async () => {
    const node = newNode();
    const reason = 'n4, n5 cannot be reached';
    thread.say({ kind: 'waiting', reason, isLasting: true });
    expect(node.waitingFor).toBe(reason);
    await expect(node.ready(1)).rejects.toThrow(`was not ready within 1 ms: ${reason}`);
    const warning = once(process, 'warning');
    const ready = node.ready();
    expect(await warning).toMatchObject([{ message: `node n1 is not ready yet: ${reason}` }]);
    thread.say({ kind: 'ready' });
    await ready;
  });

  test('cancels an aborted leave in its thread, and rejects a leave that a stop interrupts', async () => {
    const node = newNode();
    const ending = new AbortController();
    const aborted = outcome(node.leave({ signal: ending.signal }));
    ending.abort();
    expect(await aborted).toBe(ending.signal.reason);
    await turn();
    expect(thread.messages.map(({ kind }) => kind)).toEqual(['request', 'cancel']);
    const leaving = outcome(node.leave());
    const stopping = node.close();
    thread.leave();
    await stopping;
    expect(await leaving).toMatchObject({ code: 'CLOSED' });
  });

  test.each([Number.POSITIVE_INFINITY, 2 ** 31, 1e300])(
    'ready() accepts a timeout of %d ms',
    async (timeoutMs) => {
      const node = newNode();
      const ready = outcome(node.ready(timeoutMs));
      await expect(node.ready(20)).rejects.toMatchObject({ code: 'TIMEOUT' });
      thread.say({ kind: 'ready' });
      expect(await ready).toBeUndefined();
    },
  );

  test('ready() rejects a negative or NaN timeout', async () => {
    await expect(newNode().ready(Number.NaN)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
    await expect(newNode().ready(-1)).rejects.toMatchObject({ code: 'WRONG_ARGUMENTS' });
  });

  test('terminates its thread after the stop timeout', async () => {
    const node = newNode({ stopTimeoutMs: 20 });
    const writing = outcome(node.bucket().set('a', '1'));
    await node.close();
    expect(thread.terminated).toBe(true);
    expect(await writing).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });
});

describe('the directory of an embedded node', () => {
  const take = () => lockDirectory(directory);

  test('is unlocked after its thread has died with the lock', async () => {
    const node = newNode();
    const lock = take();
    const [pid, start] = readFileSync(join(directory, 'LOCK'), 'utf8').split('\n');
    lock.release();
    // The lock file that a thread leaves behind on systems without kernel locks.
    writeFileSync(join(directory, 'LOCK'), `${pid}\n${start}\nthread\n`);
    expect(take).toThrow(expect.objectContaining({ code: 'DIRECTORY_IN_USE' }));
    thread.emit('exit');
    await node.ended;
    take().release();
  });

  test('stays locked by its owner when the node fails to start', async () => {
    const node = newNode();
    const lock = take();
    thread.say({ kind: 'failed', error: { code: 'DIRECTORY_IN_USE', message: 'taken' } });
    thread.emit('exit');
    await node.ended;
    expect(take).toThrow(expect.objectContaining({ code: 'DIRECTORY_IN_USE' }));
    lock.release();
  });

  test('stays locked if another process holds the lock', async () => {
    const node = newNode();
    writeFileSync(join(directory, 'LOCK'), `${process.ppid}\n\nsomebody\n`);
    thread.emit('exit');
    await node.ended;
    expect(take).toThrow(expect.objectContaining({ code: 'DIRECTORY_IN_USE' }));
  });
});

describe('the log of an embedded node', () => {
  test('is forwarded to the logger of the application', () => {
    const lines: unknown[] = [];
    const method = (level: string) => (fields: LogFields, message: string) =>
      lines.push([level, fields, message]);
    const logger: Logger = {
      trace: method('trace'),
      debug: method('debug'),
      info: method('info'),
      warn: method('warn'),
      error: method('error'),
    };
    newNode({ logger });
    expect(thread.start?.logLevel).toBe('info');
    thread.say({ kind: 'log', level: 'warn', fields: { peer: 'n2' }, message: 'peer is gone' });
    expect(lines).toEqual([['warn', { peer: 'n2' }, 'peer is gone']]);
  });

  test.each([
    [
      'throws',
      (error: Error): never => {
        throw error;
      },
    ],
    ['rejects', (error: Error) => Promise.reject(error)],
  ])('causes a warning if the logger %s', async (how, fail) => {
    const warning = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warning.mockRestore());
    const log = (): unknown => fail(new Error(how));
    newNode({ logger: { trace: log, debug: log, info: log, warn: log, error: log } });
    thread.say({ kind: 'log', level: 'warn', fields: {}, message: 'peer is gone' });
    await vi.waitFor(() =>
      expect(warning).toHaveBeenCalledWith(`the logger has failed: ${how}`, 'QuoinWarning'),
    );
  });

  test('is set to silent without a logger', () => {
    newNode();
    expect(thread.start?.logLevel).toBe('silent');
  });
});

test('calls reach the node while the timers are fake', async () => {
  const node = newNode();
  vi.useFakeTimers();
  try {
    const sent = new Promise<void>((resolve) => {
      thread.postMessage = (message) => {
        thread.messages.push(message);
        resolve();
      };
    });
    const version = node.bucket().set('key', 'value');
    await sent;
    thread.answer(1);
    expect(await version).toBe(1);
  } finally {
    vi.useRealTimers();
  }
});
