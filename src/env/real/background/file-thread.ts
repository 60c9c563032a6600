/**
 * A thread that makes blocking calls of `node:fs`, one at a time. Calls on a descriptor pass through shared memory, since two messages
 * would cost a sync more than the thread pool does. Paths, errors and objects go through a port.
 *
 * When a thread ends, Node.js closes each descriptor that it has opened and has not closed itself, even if the number belongs to
 * another file by then. `trackUnmanagedFds: false` does not prevent that, because a worker inherits the tracking of its parent.
 *
 * Invariants:
 * - each call that the thread has taken gets one callback, with an error if the thread has died;
 * - the thread closes the files that it has opened, and is not ended before.
 */
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import { invariant } from '../../../base/errors.js';
import type { FileCallback } from './background-files.js';

/** A longer read or write is cut to this length. */
const SHARED_BYTES = 2 * 1024 * 1024;
const ON_DESCRIPTOR = ['read', 'write', 'fdatasync', 'fsync', 'close'] as const;
const NAMES = [...ON_DESCRIPTOR, 'statfs', 'open', 'rename', 'rm'] as const;

/** The values of the shared state. */
const DONE = 0;
const CALLED = 1;
const DONE_WITH_MESSAGE = 2;

export interface FileCall {
  /** The function of `node:fs`, without the suffix `Sync`. */
  readonly name: (typeof NAMES)[number];
  /** For `read` and `write`, these are the descriptor and the position. */
  readonly args: readonly unknown[];
  /** The target of a `read`, or the source of a `write`. */
  readonly bytes: Uint8Array | undefined;
  readonly callback: FileCallback<unknown>;
}

interface FileReply {
  readonly result?: unknown;
  readonly error?: { readonly message: string };
}

/**
 * The program is text because Node.js reads the file of an ES module through its thread pool. An error is sent as a plain object,
 * since a clone would lose its `code`.
 */
const PROGRAM = `
const fs = require('node:fs');
const { parentPort, receiveMessageOnPort, workerData: { state, numbers, bytes, port } } = require('node:worker_threads');
const calls = ${JSON.stringify(NAMES)}.map((name) => fs[name + 'Sync']);
parentPort.postMessage('started');
for (;;) {
  for (let seen; (seen = Atomics.load(state, 0)) !== ${CALLED}; ) Atomics.wait(state, 0, seen);
  const index = numbers[0];
  let reply;
  try {
    if (index >= ${ON_DESCRIPTOR.length}) reply = { result: calls[index](...receiveMessageOnPort(port).message) };
    else if (numbers[3] < 0) calls[index](numbers[1]);
    else numbers[3] = calls[index](numbers[1], bytes, 0, numbers[3], numbers[2]);
  } catch (error) {
    reply = { error: { ...error, message: error.message } };
  }
  if (reply !== undefined) port.postMessage(reply);
  Atomics.store(state, 0, reply === undefined ? ${DONE} : ${DONE_WITH_MESSAGE});
  Atomics.notify(state, 0);
}`;

export interface FileThreadEvents {
  /** The thread has started, or has ended a call. */
  onIdle(): void;
  onExit(): void;
}

export class FileThread {
  isStarting = true;
  /** Whether the thread has taken a call since its owner last reset this. */
  wasUsed = true;
  readonly #worker: Worker;
  readonly #port: MessagePort;
  readonly #state = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  /** The index of the name, the descriptor, the position, and the length or -1. The thread replaces the length with its result. */
  readonly #numbers = new Float64Array(new SharedArrayBuffer(4 * Float64Array.BYTES_PER_ELEMENT));
  readonly #bytes = new Uint8Array(new SharedArrayBuffer(SHARED_BYTES));
  readonly #events: FileThreadEvents;
  readonly #descriptors = new Set<number>();
  readonly #pendingCloses: FileCall[] = [];
  #call: FileCall | undefined;

  constructor(events: FileThreadEvents) {
    const { port1, port2: port } = new MessageChannel();
    this.#port = port1;
    this.#events = events;
    this.#worker = new Worker(PROGRAM, {
      eval: true,
      name: 'quoin files',
      execArgv: [],
      env: {},
      workerData: { state: this.#state, numbers: this.#numbers, bytes: this.#bytes, port },
      transferList: [port],
      resourceLimits: { maxYoungGenerationSizeMb: 1 },
    });
    let cause: unknown;
    this.#worker.once('message', () => {
      this.isStarting = false;
      this.#becomeIdle();
    });
    this.#worker.on('error', (error) => (cause = error));
    this.#worker.on('exit', () => {
      const call = this.#call;
      this.#call = undefined;
      events.onExit();
      call?.callback(new Error('the thread for files has ended', { cause }), undefined);
    });
  }

  get isIdle(): boolean {
    return !this.isStarting && this.#call === undefined;
  }

  get mayEnd(): boolean {
    return this.isIdle && this.#descriptors.size === 0;
  }

  owns(descriptor: number): boolean {
    return this.#descriptors.has(descriptor);
  }

  /** Closes a file as soon as the current call has ended. */
  close(descriptor: number): void {
    invariant(this.owns(descriptor), 'a thread closes only the files that it has opened');
    this.#descriptors.delete(descriptor);
    this.#pendingCloses.push({ name: 'close', args: [descriptor], bytes: undefined, callback: () => {} });
    if (this.isIdle) this.#becomeIdle();
  }

  run(call: FileCall): void {
    invariant(this.isIdle, 'a thread makes one call at a time');
    this.#call = call;
    this.wasUsed = true;
    const { name, args } = call;
    const index = NAMES.indexOf(name);
    const bytes = call.bytes?.subarray(0, SHARED_BYTES);
    if (index >= ON_DESCRIPTOR.length) this.#port.postMessage(args);
    if (name === 'write' && bytes !== undefined) this.#bytes.set(bytes);
    this.#numbers.set([index, Number(args[0]), Number(args[1]), bytes?.length ?? -1]);
    // `waitAsync` alone does not keep the event loop alive.
    this.#worker.ref();
    Atomics.store(this.#state, 0, CALLED);
    Atomics.notify(this.#state, 0);
    this.#awaitReply();
  }

  end(): void {
    invariant(this.mayEnd, 'only an idle thread without open files is ended');
    void this.#worker.terminate();
  }

  /** The callback runs outside the promise, so that what it throws is an uncaught exception, as with `node:fs`. */
  #awaitReply(): void {
    const { value } = Atomics.waitAsync(this.#state, 0, CALLED);
    // A reply that is there already waits for the next loop iteration, so that a chain of quick calls cannot starve the loop.
    if (typeof value === 'string') setImmediate(this.#receive);
    else void value.then(() => process.nextTick(this.#receive));
  }

  readonly #receive = (): void => {
    const call = this.#call;
    const state = Atomics.load(this.#state, 0);
    if (call === undefined) return;
    // The notification of the previous call may come this late.
    if (state === CALLED) {
      this.#awaitReply();
      return;
    }
    const length = this.#numbers[3]!;
    const { result, error }: FileReply =
      state === DONE ? { result: length } : (receiveMessageOnPort(this.#port)!.message as FileReply);
    if (call.name === 'read' && error === undefined) call.bytes?.set(this.#bytes.subarray(0, length));
    if (call.name === 'open' && typeof result === 'number') this.#descriptors.add(result);
    this.#call = undefined;
    this.#becomeIdle();
    call.callback(error === undefined ? null : Object.assign(new Error(error.message), error), result);
  };

  #becomeIdle(): void {
    const close = this.#pendingCloses.shift();
    if (close === undefined) this.#events.onIdle();
    else this.run(close);
    if (this.isIdle) this.#worker.unref();
  }
}
