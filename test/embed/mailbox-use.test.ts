/** When an embedded node and its application use their mailbox. Each is tested against a scripted other side, on a stopped clock. */
import { EventEmitter } from 'node:events';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { defaultConfiguration } from '../../src/config/index.js';
import { CallHost } from '../../src/embed/call-host.js';
import { WorkerNode } from '../../src/embed/embedded-node.js';
import { createMailboxMemory, IS_SEQUENCE, Mailbox, OPEN } from '../../src/embed/mailbox/mailbox.js';
import { MailboxListener } from '../../src/embed/mailbox/mailbox-listener.js';
import { NodeMailbox } from '../../src/embed/mailbox/node-mailbox.js';
import {
  CallWriter,
  type CommandName,
  type Packet,
  ResponseWriter,
  readCalls,
  toPacket,
  WATCH,
} from '../../src/embed/packet.js';
import type { ToWorker, WorkerStart } from '../../src/embed/protocol.js';
import { FakeNode } from '../support/fakes/fake-node.js';

let nowMs: number;
let waits: number;
let onWait: () => void;

beforeEach(() => {
  [nowMs, waits, onWait] = [0, 0, () => {}];
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  vi.spyOn(Atomics, 'wait').mockImplementation((_words, _index, _value, timeoutMs) => {
    if (timeoutMs === 0) return 'not-equal';
    waits++;
    onWait();
    return 'timed-out';
  });
});

afterEach(() => {
  vi.restoreAllMocks();
});

/** Answers each call with 1, and keeps its mailbox open after each read of a sequence. */
class ScriptedThread extends EventEmitter {
  readonly messages: ToWorker['kind'][] = [];
  start!: WorkerStart;
  #mailbox!: NodeMailbox;

  createNode(opensPorts = false): WorkerNode {
    const startThread = (start: WorkerStart): this => {
      this.start = start;
      if (start.mailbox !== undefined) this.#mailbox = new NodeMailbox(new Mailbox(start.mailbox));
      onWait = () => this.#respond(toPacket(this.#mailbox.listen(false)!));
      return this;
    };
    return new WorkerNode(defaultConfiguration(), { opensPorts, startThread });
  }

  postMessage(message: ToWorker): void {
    this.messages.push(message.kind);
    setImmediate(() => {
      this.#mailbox.noteReceived();
      if (message.kind === 'calls') this.#respond(message.packet);
    });
  }

  async terminate(): Promise<void> {}

  #respond(calls: Packet): void {
    const responses = new ResponseWriter();
    readCalls(calls, ({ id }) => responses.value(id, 1));
    if (!this.#mailbox.respond(responses.peek(), true))
      this.emit('message', { kind: 'answers', packet: responses.take() });
  }
}

describe('an application in a sequence of reads', () => {
  let thread: ScriptedThread;
  let node: WorkerNode;
  const call = (command: CommandName = 'quoin.get', args: Buffer[] = [], signal?: AbortSignal) =>
    node.call('default', command, args, undefined, signal);

  beforeEach(async () => {
    thread = new ScriptedThread();
    node = thread.createNode();
    await call();
    await call();
    thread.messages.length = 0;
  });

  test('posts no message, and lets its event loop iterate before each read', async () => {
    for (let reads = 0; reads < 5; reads++) {
      const other = vi.fn();
      setImmediate(other);
      expect(await call()).toBe(1);
      expect(other).toHaveBeenCalledOnce();
    }
    expect([thread.messages, waits]).toEqual([[], 5]);
  });

  test.each<[string, () => Promise<unknown>[]]>([
    ['a write', () => [call('quoin.put')]],
    ['a read in the batch of a write', () => [call('quoin.put'), call()]],
    ['a watch', () => [call(WATCH)]],
    ['a large batch', () => Array.from({ length: LIMITS.maxMailboxCalls + 1 }, () => call())],
    ['a read with an attachment', () => [call('quoin.get', [Buffer.alloc(LIMITS.maxKeyBytes)])]],
    ['a frame beyond the mailbox', () => [call('quoin.get', Array(5).fill(Buffer.alloc(30_000)))]],
  ])('posts %s without waiting', async (_, makeCalls) => {
    await Promise.all(makeCalls());
    expect([thread.messages, waits]).toEqual([['calls'], 0]);
  });

  test('waits once in a loop iteration in which it reads from two nodes', async () => {
    const other = new ScriptedThread().createNode();
    const callOther = () => other.call('default', 'quoin.get', []);
    await callOther();
    await callOther();
    onWait = () => {};
    expect(await Promise.all([call(), callOther()])).toEqual([1, 1]);
    expect([thread.messages, waits]).toEqual([['calls'], 1]);
  });

  test('posts an aborted read before its cancellation', async () => {
    const ending = new AbortController();
    const read = call('quoin.get', [], ending.signal);
    ending.abort();
    await read;
    expect([thread.messages, waits]).toEqual([['calls', 'cancel'], 0]);
  });

  test('wakes the node for a new connection, and then uses the mailbox again', async () => {
    const shared = new Mailbox(thread.start.mailbox!);
    expect(shared.state).toBe(OPEN);
    node.connectToThread()?.destroy();
    expect(shared.state).not.toBe(OPEN);
    for (let reads = 0; reads < 5; reads++) await call();
    expect([thread.messages, waits]).toEqual([['connect', 'calls'], 4]);
  });
});

test('a node with ports has no mailbox', () => {
  const thread = new ScriptedThread();
  thread.createNode(true);
  expect(thread.start.mailbox).toBeUndefined();
});

describe('a node that has answered a read of a sequence', () => {
  let node: FakeNode;
  let host: CallHost;
  let shared: Mailbox;

  beforeEach(() => {
    node = new FakeNode();
    shared = new Mailbox(createMailboxMemory()!);
    const listener = new MailboxListener(new NodeMailbox(shared), node);
    host = new CallHost(node, LIMITS, () => {}, undefined, listener);
  });

  function submit(command: CommandName, ...args: string[]): void {
    const calls = new CallWriter();
    calls.add({ id: 1, bucket: 'default', command, args: args.map((text) => Buffer.from(text)) });
    host.receive(calls.take());
  }

  async function countWaitsAfterRead(): Promise<number> {
    waits = 0;
    shared.store(IS_SEQUENCE, 1);
    submit('quoin.get', 'key');
    for (let iterations = 0; iterations < 5; iterations++) await nextIteration();
    return waits;
  }

  test('listens once, and then closes the mailbox', async () => {
    expect(await countWaitsAfterRead()).toBe(1);
    expect(shared.state).not.toBe(OPEN);
  });

  test('does not listen while a write is open', async () => {
    node.holding = true;
    submit('quoin.put', 'key', 'value', '-1', 'any');
    node.holding = false;
    expect(await countWaitsAfterRead()).toBe(0);
    node.release();
    expect(await countWaitsAfterRead()).toBe(1);
  });

  test.each<[string, (traffic: FakeNode['status']['traffic']) => unknown]>([
    ['RESP', ({ resp }) => resp.receivedChunks++],
    ['HTTP', ({ http }) => http.reads.add(1)],
  ])('does not listen shortly after a request over %s', async (_, request) => {
    request(node.status.traffic);
    expect(await countWaitsAfterRead()).toBe(0);
    nowMs += 1000;
    expect(await countWaitsAfterRead()).toBe(1);
  });

  test('does not listen during a backup', async () => {
    Object.assign(node.admin.backups, { running: [{}] });
    expect(await countWaitsAfterRead()).toBe(0);
  });
});
