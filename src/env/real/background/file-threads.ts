/**
 * The file calls of an embedded node, on threads of its own. All threads of a process share the pool of Node.js, where a sync of the
 * log would wait behind the application's password hashes and compression.
 *
 * A thread costs memory, so there is one until calls keep waiting for it: beside a stalled sync, a mirror or cold reads.
 *
 * Invariants:
 * - calls begin in the order in which they were made, and each gets one callback;
 * - a call goes to the pool of Node.js only while no thread can be started;
 * - a file is closed where it was opened: by the same thread (`file-thread.ts` says why), or in the pool.
 */
import fs, { type StatsFs } from 'node:fs';
import { promisify } from 'node:util';
import { probeDescriptors } from '../open-files.js';
import type { BackgroundFile, BackgroundFiles, FileCallback } from './background-files.js';
import { type FileCall, FileThread } from './file-thread.js';

/** This equals the pool of Node.js, for which the limits on concurrent reads and syncs are made. */
const MAX_THREADS = 4;
/** Another thread starts when calls were waiting at `WAITING_SAMPLES` of `SAMPLES` samples. */
const SAMPLE_MS = 10;
const SAMPLES = 50;
const WAITING_SAMPLES = 5;
/** An additional thread ends when it has had no call for this long. */
const IDLE_MS = 10_000;
/** A thread must not take the last descriptors, which the log needs. */
const MIN_FREE_DESCRIPTORS = 32;

function runInPool({ name, args, bytes, callback }: FileCall): void {
  const all = bytes === undefined ? args : [args[0], bytes, 0, bytes.length, args[1]];
  Reflect.apply(fs[name], fs, [...all, callback]);
}

export class FileThreads implements BackgroundFiles {
  #threads: FileThread[] = [];
  readonly #queue: FileCall[] = [];
  #sampling: NodeJS.Timeout | undefined;

  constructor() {
    this.#addThread();
    setInterval(() => this.#maintain(), IDLE_MS).unref();
  }

  get threadCount(): number {
    return this.#threads.length;
  }

  read(descriptor: number, into: Uint8Array, position: number, callback: FileCallback<number>): void {
    this.#submit('read', [descriptor, position], callback, into);
  }

  write(descriptor: number, bytes: Uint8Array, position: number, callback: FileCallback<number>): void {
    this.#submit('write', [descriptor, position], callback, bytes);
  }

  fdatasync(descriptor: number, callback: FileCallback): void {
    this.#submit('fdatasync', [descriptor], callback);
  }

  statfs(path: string, callback: FileCallback<StatsFs>): void {
    this.#submit('statfs', [path], callback);
  }

  async open(path: string, flags: 'r' | 'w', mode?: number): Promise<BackgroundFile> {
    const descriptor = await this.#call<number>('open', [path, flags, mode]);
    const owner = this.#threads.find((thread) => thread.owns(descriptor));
    return {
      writeFile: async (bytes) => {
        for (let done = 0; done < bytes.length;)
          done += await this.#call<number>('write', [descriptor, done], bytes.subarray(done));
      },
      datasync: () => this.#call('fdatasync', [descriptor]),
      sync: () => this.#call('fsync', [descriptor]),
      close: async () => {
        if (owner === undefined) await promisify(fs.close)(descriptor);
        // The caller does not wait, since the owner may be stalled in another call. A sync has reported any failed write.
        else owner.close(descriptor);
      },
    };
  }

  rename(from: string, to: string): Promise<void> {
    return this.#call('rename', [from, to]);
  }

  rm(path: string, options: { force: true }): Promise<void> {
    return this.#call('rm', [path, options]);
  }

  #call<Result = void>(name: FileCall['name'], args: unknown[], bytes?: Uint8Array): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#submit<Result>(name, args, (error, result) => (error ? reject(error) : resolve(result)), bytes);
    });
  }

  #submit<Result>(
    name: FileCall['name'],
    args: unknown[],
    callback: FileCallback<Result>,
    bytes?: Uint8Array,
  ): void {
    this.#queue.push({ name, args, bytes, callback: callback as FileCallback<unknown> });
    this.#dispatch();
    if (this.#queue.length > 0) this.#sampling ??= this.#sampleQueue();
  }

  /** The oldest idle thread comes first, so that the others can end. */
  #dispatch(): void {
    if (this.#threads.length === 0) for (const call of this.#queue.splice(0)) runInPool(call);
    for (const thread of this.#threads) {
      const call = thread.isIdle ? this.#queue.shift() : undefined;
      if (call !== undefined) thread.run(call);
    }
  }

  #sampleQueue(): NodeJS.Timeout {
    let samples = 0;
    let waitingSamples = 0;
    return setInterval(() => {
      const isWaiting = this.#queue.length > 0;
      if (isWaiting && !this.#threads.some(({ isStarting }) => isStarting)) waitingSamples++;
      if (waitingSamples === WAITING_SAMPLES) this.#addThread();
      else if (++samples < SAMPLES) return;
      clearInterval(this.#sampling);
      this.#sampling = isWaiting ? this.#sampleQueue() : undefined;
    }, SAMPLE_MS).unref();
  }

  #addThread(): void {
    if (this.#threads.length >= MAX_THREADS || probeDescriptors(MIN_FREE_DESCRIPTORS) === undefined) return;
    try {
      const thread: FileThread = new FileThread({
        onIdle: () => this.#dispatch(),
        onExit: () => this.#forget(thread),
      });
      this.#threads.push(thread);
    } catch {
      // The system has no thread to spare. The other threads, or the pool, make the calls until the next attempt.
    }
  }

  #forget(ended: FileThread): void {
    this.#threads = this.#threads.filter((thread) => thread !== ended);
    this.#dispatch();
  }

  #maintain(): void {
    if (this.#threads.length === 0) this.#addThread();
    for (const thread of this.#threads.slice(1)) {
      if (thread.mayEnd && !thread.wasUsed) {
        this.#forget(thread);
        thread.end();
      }
      thread.wasUsed = false;
    }
  }
}
