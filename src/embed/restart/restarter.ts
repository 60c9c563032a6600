/**
 * Starts the node of an opened store again after a failure that leaves its files sound, such as a lack of descriptors, or a
 * directory that was moved away. In a shared directory another process may be faster, and the store then attaches to that one.
 *
 * Invariants:
 * - a node starts only on the store that was opened, which is checked with the directory's lock held;
 * - no node starts after damage, a failed sync, a takeover, another call of `open`, or `release`;
 * - a pause between two attempts keeps no process alive.
 */
import { performance as realPerformance } from 'node:perf_hooks';
import { asError, invariant, QuoinError } from '../../base/errors.js';
import { warn } from '../../client/known-options.js';
import { sleepOn } from '../../client/signals.js';
import type { StartTimer } from '../../client/timers.js';
import { type HeldLockFile, isTakeover } from '../../env/real/locking/held-lock.js';
import { probeDescriptors } from '../../env/real/open-files.js';
import { findRootSystemError } from '../../env/system-errors.js';
import type { OpenedStore, StoreBackend } from '../directory-store.js';
import type { WorkerNode } from '../embedded-node.js';
import { hasSharedNode, type NodeReference } from '../shared-nodes.js';
import { listOpenHandles, type OpenHandle, registerHandle } from './open-handles.js';
import { StoreIdentity } from './store-identity.js';

const FIRST_PAUSE_MS = 250;
const MAX_PAUSE_MS = 5000;
/** The pauses keep growing for a node that fails again within this time. */
const STABLE_MS = 60_000;
/** A node has several threads, and Node.js aborts if a new one finds no descriptors. */
const MIN_FREE_DESCRIPTORS = 64;

const startUnreferencedTimer: StartTimer = (delayMs, callback) => {
  const timer = setTimeout(callback, delayMs).unref();
  return () => clearTimeout(timer);
};

/** Resolves to a ready node, or rejects after its thread has ended. The lock is held during the call. */
type StartUnderLock = (lock: HeldLockFile) => Promise<WorkerNode>;

export interface RestarterOptions {
  readonly isShared: boolean;
  /** `closing` is aborted when the store is closed. Other handles that wait for this start then make their own. */
  start(lock: HeldLockFile, closing?: AbortSignal): Promise<WorkerNode>;
  /** Finds the directory's node, or takes the lock and calls `start`. Resolves to a store if another process serves it. */
  reopen(start: StartUnderLock, signal: AbortSignal): Promise<NodeReference | OpenedStore>;
}

function isRestartable(error: Error): boolean {
  const causeCode = findRootSystemError(error)?.name ?? '';
  if (causeCode === 'EMFILE' || causeCode === 'ENFILE') return true;
  if (!(error instanceof QuoinError)) return false;
  if (error.code === 'DIRECTORY_LOST') return !isTakeover(error);
  if (error.code === 'DISK_FAILED') return ['EACCES', 'EPERM', 'EROFS', 'ENOENT'].includes(causeCode);
  return ['DISK_FULL', 'ADDRESS_IN_USE', 'DIRECTORY_IN_USE', 'SHUTTING_DOWN'].includes(error.code);
}

export class Restarter implements StoreBackend, OpenHandle {
  readonly identity: StoreIdentity;
  readonly isShared: boolean;
  attached: OpenedStore | undefined;
  readonly #options: RestarterOptions;
  readonly #directory: string;
  readonly #unregister: () => void;
  /** It is aborted once no node may start any more. */
  readonly #ending = new AbortController();
  readonly #retiring = new AbortController();
  readonly #closing = new AbortController();
  #reference: NodeReference;
  #restarting: Promise<void> | undefined;
  #pauseMs = FIRST_PAUSE_MS;
  /** Why the restarts have ended, if the node's own failure does not say so. */
  #finalError: QuoinError | undefined;

  constructor(reference: NodeReference, options: RestarterOptions) {
    this.#reference = reference;
    this.#options = options;
    this.isShared = options.isShared;
    this.#directory = reference.node.dataDir;
    this.identity = new StoreIdentity(this.#directory);
    this.identity.noteRunning();
    this.#unregister = registerHandle(this.#directory, this);
    this.#watchNode();
  }

  get node(): WorkerNode {
    return this.#reference.node;
  }

  get retired(): AbortSignal {
    return this.#retiring.signal;
  }

  get outage(): QuoinError | undefined {
    const { failure: cause, loss } = this.node;
    if (cause === undefined) return undefined;
    if (loss !== undefined || this.#ending.signal.aborted || !isRestartable(cause))
      return this.#finalError ?? loss;
    return new QuoinError('UNREACHABLE', `the node has ended, and waits to start again: ${cause.message}`, {
      cause,
      remedy: 'Retry: the store serves again once the cause has passed.',
    });
  }

  retireIfFailed(): void {
    if (this.attached !== undefined || (this.node.running && !this.identity.hasLostLock)) return;
    this.#ending.abort();
    const code = this.node.loss !== undefined || this.identity.hasLostLock ? 'DIRECTORY_LOST' : 'CLOSED';
    this.#retiring.abort(new QuoinError(code, 'the store has failed, and was opened again'));
  }

  async release(): Promise<void> {
    this.#ending.abort();
    this.#unregister();
    // A retired handle leaves a starting node to the call of `open` that waits for it.
    if (!this.retired.aborted) this.#closing.abort(new QuoinError('SHUTTING_DOWN', 'the store was closed'));
    // Without a restart the node must begin to stop within this call.
    if (this.#restarting !== undefined) await this.#restarting;
    await (this.attached?.close() ?? this.#reference.release());
    this.identity.release();
  }

  #watchNode(): void {
    const startedAtMs = realPerformance.now();
    void this.node.ended.then((failure) => {
      if (failure === undefined || !isRestartable(failure) || this.#ending.signal.aborted) return;
      if (realPerformance.now() - startedAtMs >= STABLE_MS) this.#pauseMs = FIRST_PAUSE_MS;
      this.identity.noteEnded();
      this.#restarting = this.#restart();
    });
  }

  /** Never rejects. */
  async #restart(): Promise<void> {
    const { signal } = this.#ending;
    for (;;) {
      await sleepOn({ startTimer: startUnreferencedTimer }, this.#pauseMs, signal);
      if (signal.aborted) return;
      this.#pauseMs = Math.min(2 * this.#pauseMs, MAX_PAUSE_MS);
      try {
        if (!this.#mayReopen()) continue;
        await this.#resume(await this.#options.reopen((lock) => this.#startNode(lock), signal));
        return;
      } catch (error) {
        const cause = asError(error);
        if (signal.aborted) return;
        if (isRestartable(cause))
          warn(`the node in ${this.#directory} cannot start again yet: ${cause.message}`);
        else this.#giveUp(new QuoinError('CLOSED', `the node has ended: ${cause.message}`, { cause }));
      }
    }
  }

  #mayReopen(): boolean {
    if (probeDescriptors(MIN_FREE_DESCRIPTORS) === undefined || !this.#isStoreAvailable()) return false;
    if (!hasSharedNode(this.#directory)) this.identity.freeOwnLock();
    return true;
  }

  /** Gives up if the store can never be available again. */
  #isStoreAvailable(): boolean {
    const state = this.identity.compare();
    if (state === 'away') return false;
    const lockUse = state === 'gone' ? undefined : this.identity.findOtherLockUse();
    const hasSuccessor = lockUse === '' || (!this.isShared && (state === 'used' || lockUse === 'shared'));
    if (state !== 'gone' && !hasSuccessor) return true;
    const change = hasSuccessor ? 'was taken over by another process' : 'was removed or replaced';
    this.#giveUp(new QuoinError('DIRECTORY_LOST', `${this.#directory} ${change} while it was open`));
    return false;
  }

  #giveUp(error: QuoinError): void {
    this.#finalError = error;
    this.#ending.abort();
    warn(`the store in ${this.#directory} stays down until it is opened again: ${error.message}`);
  }

  async #startNode(lock: HeldLockFile): Promise<WorkerNode> {
    // An attachment that takes over later checks the store by itself.
    if (this.attached !== undefined) return await this.#options.start(lock);
    invariant(!this.node.running, 'a store restarts only a node that has ended');
    if (!this.#isStoreAvailable())
      throw new QuoinError('DIRECTORY_LOST', `${this.#directory} has changed again`);
    // The other handles of this process must not take this node for a successor.
    const listStores = () => listOpenHandles(this.#directory).flatMap(({ identity }) => identity ?? []);
    for (const store of listStores()) store.noteLocked(lock);
    try {
      return await this.#options.start(lock, this.#closing.signal);
    } catch (error) {
      for (const store of listStores()) store.noteEnded();
      throw error;
    } finally {
      for (const store of listStores()) store.noteStarted();
    }
  }

  async #resume(reopened: NodeReference | OpenedStore): Promise<void> {
    const isOwner = 'node' in reopened;
    let isWanted = false;
    try {
      // The path may have changed while this process waited for another owner.
      isWanted = !this.#ending.signal.aborted && (isOwner || this.#isStoreAvailable());
    } finally {
      if (!isWanted) await (isOwner ? reopened.release() : reopened.close());
    }
    if (!isWanted) throw new QuoinError('DIRECTORY_LOST', `${this.#directory} has changed again`);
    if (isOwner) {
      this.#reference = reopened;
      this.identity.noteRunning();
      this.#watchNode();
    } else this.attached = reopened;
    warn(`the store in ${this.#directory} serves again`);
  }
}
