/**
 * The test's side of the nodes' thread. Each node appears as an `WorkerNode`, so calls behave as they do in production.
 *
 * Invariant: every command and every call settles, even when the thread dies.
 */
import { EventEmitter } from 'node:events';
import type { Worker } from 'node:worker_threads';
import { QuoinError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import { ProcessHold } from '../client/lazy/process-hold.js';
import { defaultConfiguration } from '../config/types.js';
import { type NodeThread, WorkerNode } from '../embed/embedded-node.js';
import type { FromWorker, ToWorker } from '../embed/protocol.js';
import { startWorker } from '../embed/start-worker.js';
import type { FromTestWorker, TestCommand, TestCommandResult, TestStart, ToTestWorker } from './protocol.js';

/** The `NodeThread` of one node, multiplexed over the shared worker thread. */
class NodeChannel extends EventEmitter implements NodeThread {
  readonly postMessage: NodeThread['postMessage'];

  constructor(postMessage: NodeThread['postMessage']) {
    super();
    this.postMessage = postMessage;
  }

  async terminate(): Promise<void> {
    this.emit('exit');
  }
}

export class TestThread {
  /** This is set if the thread keeps the process alive only while something waits for it. */
  readonly hold: ProcessHold | undefined;
  readonly #worker: Worker;
  readonly #logger: Logger | undefined;
  readonly #channels = new Map<string, NodeChannel>();
  readonly #pendingCommands = new Map<
    number,
    { resolve(result: TestCommandResult): void; reject(error: Error): void }
  >();
  #nextCommandId = 1;
  #failure: QuoinError | undefined;

  constructor(start: TestStart, logger: Logger | undefined, holdsProcess: boolean) {
    this.#logger = logger;
    this.#worker = startWorker('testing/worker.js', 'quoin test', start);
    this.#worker.on('message', (message: FromTestWorker) => this.#receive(message));
    this.#worker.on('error', (cause: Error) =>
      this.#fail(
        new QuoinError('INTERNAL', `the thread of the test nodes died: ${cause.message}`, { cause }),
      ),
    );
    this.#worker.on('exit', () =>
      this.#fail(new QuoinError('INTERNAL', 'the thread of the test nodes exited')),
    );
    this.hold = holdsProcess ? undefined : new ProcessHold(this.#worker);
  }

  send(send: TestCommand): Promise<TestCommandResult> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const result = new Promise<TestCommandResult>((resolve, reject) => {
      const id = this.#nextCommandId++;
      this.#pendingCommands.set(id, { resolve, reject });
      this.#worker.postMessage({ kind: 'order', id, order: send } satisfies ToTestWorker);
    });
    return this.hold?.during(result) ?? result;
  }

  /** Returns a handle on the node's current process. */
  connect(id: string): WorkerNode {
    const channel = new NodeChannel((message: ToWorker, transfer = []) => {
      if (message.kind === 'calls')
        this.#worker.postMessage({ ...message, node: id } satisfies ToTestWorker, [...transfer]);
    });
    this.#channels.set(id, channel);
    const defaults = defaultConfiguration();
    return new WorkerNode({ ...defaults, node: { ...defaults.node, id } }, { startThread: () => channel });
  }

  /** Rejects the calls that are in flight at a node, and all later ones through the same handle. */
  disconnect(id: string, reason: string): void {
    this.#deliver(id, { kind: 'failed', error: { code: 'CLOSED', message: reason } });
  }

  async stop(): Promise<void> {
    this.#fail(new QuoinError('CLOSED', 'the test store was stopped'));
    const ending = this.#worker.terminate();
    await (this.hold?.during(ending) ?? ending);
  }

  #receive(message: FromTestWorker): void {
    if (message.kind === 'node') {
      this.#deliver(message.node, message.message);
      return;
    }
    const send = this.#pendingCommands.get(message.id);
    this.#pendingCommands.delete(message.id);
    if (message.kind === 'done') send?.resolve(message.result);
    else send?.reject(new QuoinError(message.error.code, message.error.message, message.error));
  }

  #deliver(id: string, message: FromWorker): void {
    if (message.kind === 'log') this.#logger?.[message.level](message.fields, message.message);
    else this.#channels.get(id)?.emit('message', message);
  }

  #fail(error: QuoinError): void {
    this.#failure ??= error;
    for (const id of this.#channels.keys()) this.disconnect(id, error.message);
    for (const send of this.#pendingCommands.values()) send.reject(error);
    this.#pendingCommands.clear();
  }
}
