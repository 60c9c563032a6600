/**
 * One direction of a connection through a `FaultProxy`. Data from the source waits in a queue until the faults let it pass. As
 * with TCP on a bad network, data may arrive late, slowly or fragmented, but is never lost, repeated or reordered.
 *
 * Invariant: the queue exceeds `MAX_QUEUED_BYTES` by one chunk at most. Beyond that limit the source is not read, which applies
 * backpressure to it.
 */
import type { Socket } from 'node:net';
import type { Faults } from './faults.js';

/** Allows 20 MiB per second at a latency of 50 ms. */
const MAX_QUEUED_BYTES = 1024 * 1024;
/** With limited bandwidth, each write carries this many milliseconds' worth of data. Writing whole chunks would cause long pauses. */
const BANDWIDTH_STEP_MS = 20;

interface QueuedChunk {
  /** Undefined if the source has ended its side of the connection. */
  readonly bytes: Buffer | undefined;
  readonly dueMs: number;
}

export class FaultyPipe {
  readonly #source: Socket;
  readonly #target: Socket;
  #faults: Faults;
  readonly #queue: QueuedChunk[] = [];
  #queuedBytes = 0;
  /** When the last queued chunk is due. Later chunks are due no earlier, so that none overtakes it. */
  #lastDueMs = 0;
  /** Earliest time of the next write that bandwidth and slicer allow. */
  #freeMs = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(source: Socket, target: Socket, faults: Faults) {
    this.#source = source;
    this.#target = target;
    this.#faults = faults;
    source.on('data', (bytes: Buffer) => this.#take(bytes));
    source.on('end', () => this.#take(undefined));
    target.on('drain', () => this.#send());
  }

  /** Applies to data that has not been sent yet, except that queued data keeps its latency. */
  set faults(faults: Faults) {
    this.#faults = faults;
    this.#freeMs = 0;
    this.#send();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#queue.length = 0;
  }

  #take(bytes: Buffer | undefined): void {
    const { latencyMs = 0, jitterMs = 0 } = this.#faults;
    const delayMs = Math.max(0, latencyMs + jitterMs * (2 * Math.random() - 1));
    this.#lastDueMs = Math.max(this.#lastDueMs, performance.now() + delayMs);
    this.#queue.push({ bytes, dueMs: this.#lastDueMs });
    this.#queuedBytes += bytes?.length ?? 0;
    if (this.#queuedBytes > MAX_QUEUED_BYTES) this.#source.pause();
    this.#send();
  }

  /** Sends all chunks that are due, and sets a timer for the next one. */
  #send(): void {
    clearTimeout(this.#timer);
    while (this.#faults.timeoutMs === undefined && !this.#target.writableNeedDrain) {
      const chunk = this.#queue[0];
      if (chunk === undefined) return;
      const now = performance.now();
      const waitMs = Math.max(chunk.dueMs, this.#freeMs) - now;
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.#send(), Math.ceil(waitMs));
        return;
      }
      if (chunk.bytes === undefined) {
        this.#queue.shift();
        this.#target.end();
        return;
      }
      this.#sendPart(chunk.bytes, chunk.dueMs, now);
    }
  }

  #sendPart(bytes: Buffer, dueMs: number, now: number): void {
    const { bytesPerSecond = Number.POSITIVE_INFINITY, sliceBytes, sliceDelayMs = 0 } = this.#faults;
    const atOnce = Math.max(1, Math.floor((bytesPerSecond * BANDWIDTH_STEP_MS) / 1000));
    // A random size from 1 byte to twice the average.
    const slice =
      sliceBytes === undefined ? bytes.length : 1 + Math.floor(Math.random() * (2 * sliceBytes - 1));
    const length = Math.min(bytes.length, atOnce, slice);
    if (length === bytes.length) this.#queue.shift();
    else this.#queue[0] = { bytes: bytes.subarray(length), dueMs };
    this.#queuedBytes -= length;
    // Timers fire late. The lost time is made up for, since the bandwidth would otherwise be lower than requested.
    const from = Math.max(this.#freeMs, now - BANDWIDTH_STEP_MS);
    this.#freeMs = Math.max(from + (length * 1000) / bytesPerSecond, now + sliceDelayMs);
    this.#target.write(bytes.subarray(0, length));
    if (this.#queuedBytes <= MAX_QUEUED_BYTES && this.#source.isPaused()) this.#source.resume();
  }
}
