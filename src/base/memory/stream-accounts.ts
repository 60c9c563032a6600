/**
 * The memory of connections that a library writes to: those of HTTP, with one stream, and of gRPC, with one for each call.
 *
 * Invariant: a stream passes on at most `LIMITS.socketStepBytes` of a buffer at a time, whatever the library gives it.
 */

import type { Writable } from 'node:stream';
import { isError } from '../errors.js';
import { LIMITS } from '../limits.js';
import { formatAddress } from '../network/address.js';
import { ByteQueue } from './byte-queue.js';
import { MEMORY_GUARD } from './guard.js';
import type { MemoryHolder } from './holders.js';

type WriteCallback = (error?: Error | null) => void;

interface StreamWrite {
  readonly chunk: Buffer | string;
  readonly encoding: BufferEncoding;
}

interface AccountedSocket extends Writable {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
  readonly encrypted?: boolean;
  readonly bytesWritten?: number;
}

/** Steps are numbered across streams, so that a new stream never looks like a stalled earlier one. */
let stepCount = 0;

export class StreamAccount {
  lastStep = ++stepCount;
  /** Returns the memory of a request whose rest the client has yet to send. */
  countInputBytes: (() => number) | undefined;
  /** Returns the size of the replies that wait for the stream to drain. */
  countQueuedBytes: (() => number) | undefined;
  readonly #stream: Writable;
  readonly #write: Writable['_write'];
  #receivedBytes = 0;

  constructor(stream: Writable) {
    this.#stream = stream;
    this.#write = stream._write.bind(stream);
    const writeMany = stream._writev?.bind(stream);
    stream._write = (chunk: StreamWrite['chunk'], encoding, done) => {
      this.lastStep = ++stepCount;
      if (chunk.length <= LIMITS.socketStepBytes) this.#write(chunk, encoding, done);
      else this.#writeInSteps([{ chunk, encoding }], done);
    };
    stream._writev = (writes: StreamWrite[], done) => {
      this.lastStep = ++stepCount;
      if (writeMany !== undefined && stream.writableLength <= LIMITS.socketStepBytes) writeMany(writes, done);
      else this.#writeInSteps(writes, done);
    };
  }

  get unsentBytes(): number {
    return this.#stream.writableLength;
  }

  /** A stream that has timed out still holds its last write, for as long as the socket below it is blocked. */
  get isReleased(): boolean {
    return this.#stream.destroyed && this.unsentBytes === 0;
  }

  /** The memory that only the client can free, by reading or by sending. */
  get heldBytes(): number {
    const { unsentBytes } = this;
    const outputBytes = unsentBytes === 0 ? 0 : unsentBytes + (this.countQueuedBytes?.() ?? 0);
    const inputBytes = this.countInputBytes?.() ?? 0;
    return outputBytes + (inputBytes < LIMITS.minProgressBytes ? 0 : inputBytes);
  }

  noteReceived(sizeBytes: number): void {
    this.#receivedBytes += sizeBytes;
    if (this.#receivedBytes < LIMITS.minProgressBytes) return;
    this.#receivedBytes = 0;
    this.lastStep = ++stepCount;
  }

  #writeInSteps(writes: readonly StreamWrite[], done: WriteCallback): void {
    const queue = new ByteQueue();
    for (const { chunk, encoding } of writes)
      queue.push(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk);
    this.#drain(queue).then(done, done);
  }

  async #drain(queue: ByteQueue): Promise<Error | undefined> {
    while (queue.sizeBytes > 0 && !this.#stream.destroyed && !this.#stream.closed) {
      const step = queue.shift(LIMITS.socketStepBytes);
      // Node.js passes this encoding with a buffer, although its types do not list it.
      const error = await new Promise((resolve) => this.#write(step, 'buffer' as BufferEncoding, resolve));
      if (isError(error)) return error;
      this.lastStep = ++stepCount;
    }
    return undefined;
  }
}

/** The accounts of streaming gRPC calls, keyed by the metadata object that their handlers receive. */
export const CALL_ACCOUNTS = new WeakMap<object, StreamAccount>();

export class ConnectionAccount implements MemoryHolder {
  readonly server: MemoryHolder['server'];
  /** A watch reads its changes only as fast as its client does. */
  readonly backlogBytes = 0;
  readonly #socket: AccountedSocket;
  readonly #streams = new Set<StreamAccount>();
  #releasingBytes = 0;
  /** The state in which the largest streams were last found to have completed a step. */
  #lastStep = { sum: 0, writtenBytes: 0 };

  /** The guard knows the account until the socket closes. */
  constructor(server: MemoryHolder['server'], socket: AccountedSocket) {
    this.server = server;
    this.#socket = socket;
    if (socket.destroyed) return;
    MEMORY_GUARD.holders.add(this);
    socket.once('close', () => MEMORY_GUARD.holders.delete(this));
  }

  addStream(stream: Writable): StreamAccount {
    const account = new StreamAccount(stream);
    this.#streams.add(account);
    stream.on('close', () => this.#removeIfReleased(account));
    return account;
  }

  #removeIfReleased(account: StreamAccount): void {
    if (account.isReleased) this.#streams.delete(account);
  }

  get heldBytes(): number {
    return this.#sum(({ heldBytes }) => heldBytes);
  }

  get releasingBytes(): number {
    return this.#releasingBytes;
  }

  get encryptedBytes(): number {
    return this.#socket.encrypted === true ? this.#stepBytes : 0;
  }

  /** The size of the steps that the streams are sending. */
  get #stepBytes(): number {
    return this.#sum(({ unsentBytes }) => Math.min(unsentBytes, LIMITS.socketStepBytes));
  }

  /** Only the largest streams count, so that small calls do not hide a stalled one on their connection. */
  get progress(): number | undefined {
    for (const account of this.#streams) this.#removeIfReleased(account);
    let maxBytes = 0;
    for (const { heldBytes } of this.#streams) maxBytes = Math.max(maxBytes, heldBytes);
    if (maxBytes === 0 || this.#socket.destroyed) return undefined;
    const sum = this.#sum(({ heldBytes, lastStep }) => (2 * heldBytes >= maxBytes ? lastStep : 0));
    const writtenBytes = this.#socket.bytesWritten ?? 0;
    if (sum !== this.#lastStep.sum) this.#lastStep = { sum, writtenBytes };
    // HTTP/2 interleaves its streams, so the client may have to read a step of each before the first step completes.
    const partialBytes = Math.min(writtenBytes - this.#lastStep.writtenBytes, this.#stepBytes);
    return sum + partialBytes - (partialBytes % LIMITS.minProgressBytes);
  }

  describe(): { client: string } {
    return { client: formatAddress(this.#socket.remoteAddress ?? '?', this.#socket.remotePort ?? 0) };
  }

  evict(): void {
    this.#releasingBytes = this.heldBytes;
    this.#socket.destroy();
  }

  #sum(count: (stream: StreamAccount) => number): number {
    let sum = 0;
    for (const stream of this.#streams) sum += count(stream);
    return sum;
  }
}
