/** The transport of a `Quoin`'s buckets. It passes each call to the transport of the store, once that is open. */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { QuoinError } from '../../base/errors.js';
import type { EntriesRequest } from '../bucket/arguments.js';
import { type Bytes, copyToBuffer, type KeyedEntry } from '../bucket/bucket.js';
import type {
  BucketTraits,
  BucketTransport,
  KeyCallArguments,
  KeyCallName,
  KeyCallResult,
  Page,
} from '../bucket/bucket-transport.js';
import type { ChangesPage } from '../bucket/changes.js';
import type { CollectionCommand, EncodedCommand } from '../collections/command.js';
import type { NodeIdentity } from '../discovery/node-identity.js';
import type { LockQueueRequest, LockTicket } from '../locks/lock-queue.js';
import type { InvalidationBatch } from '../near-cache/changed-keys.js';
import type { Store } from '../store.js';
import { type ApplicationClock, SYSTEM_CLOCK } from '../timers.js';
import type { TransactionStep } from '../transactions/step.js';
import { getTransport, type LazyCallOptions, type LazyStore } from './lazy-store.js';

export class LazyTransport implements BucketTransport {
  readonly name: string;
  readonly #current: () => LazyStore;
  #last: { readonly store: Store; readonly transport: BucketTransport } | undefined;

  /** The result of `current` changes when a test store takes over, and at each of its resets. */
  constructor(name: string, current: () => LazyStore) {
    this.name = name;
    this.#current = current;
  }

  get closing(): AbortSignal {
    return this.#current().closing;
  }

  get location(): string | undefined {
    return this.#current().source.location;
  }

  get clock(): ApplicationClock {
    const { opened } = this.#current();
    return opened === undefined ? SYSTEM_CLOCK : this.#getTransport(opened).clock;
  }

  call<Name extends KeyCallName>(
    name: Name,
    key: Bytes,
    args: KeyCallArguments<Name>,
    signal?: AbortSignal,
  ): Promise<KeyCallResult<Name>> {
    if (!this.#current().mustWait) return this.#run((transport) => transport.call(name, key, args, signal));
    // The application may change its buffers while the call waits.
    const ownKey = copyToBuffer(key);
    const value = 'value' in args ? copyToBuffer(args.value) : undefined;
    const ownArgs = value === undefined ? args : { ...args, value };
    const sizeBytes = ownKey.length + (value?.length ?? 0);
    return this.#run((transport) => transport.call(name, ownKey, ownArgs, signal), { signal, sizeBytes });
  }

  runCommand(command: CollectionCommand, fencingToken?: number, signal?: AbortSignal): Promise<PlainReply> {
    return this.#run((transport) => transport.runCommand(command, fencingToken, signal), { signal });
  }

  waitUntilReady(command: EncodedCommand, waitMs: number, signal: AbortSignal): Promise<boolean> {
    return this.#run((transport) => transport.waitUntilReady(command, waitMs, signal), { signal });
  }

  commit(steps: readonly TransactionStep[], fencingToken?: number, signal?: AbortSignal): Promise<true> {
    return this.#run((transport) => transport.commit(steps, fencingToken, signal), { signal });
  }

  readTraits(signal?: AbortSignal): Promise<BucketTraits> {
    return this.#run((transport) => transport.readTraits(signal), { signal });
  }

  readIdentity(signal?: AbortSignal): Promise<NodeIdentity> {
    return this.#run((transport) => transport.readIdentity(signal), { signal });
  }

  listKeys(prefix: Buffer, limit: number, cursor?: string, signal?: AbortSignal): Promise<Page<Buffer>> {
    return this.#run((transport) => transport.listKeys(prefix, limit, cursor, signal), { signal });
  }

  listEntries(
    query: EntriesRequest,
    limit: number,
    cursor?: string,
    signal?: AbortSignal,
  ): Promise<Page<KeyedEntry>> {
    return this.#run((transport) => transport.listEntries(query, limit, cursor, signal), { signal });
  }

  readChanges(prefix: Buffer, after: string | undefined, signal: AbortSignal): Promise<ChangesPage> {
    return this.#run((transport) => transport.readChanges(prefix, after, signal), { signal });
  }

  joinLockQueue(name: Buffer, request: LockQueueRequest, signal: AbortSignal): Promise<LockTicket> {
    return this.#run((transport) => transport.joinLockQueue(name, request, signal), { signal });
  }

  async leaveLockQueue(name: Buffer, fencingToken: number): Promise<void> {
    const lazy = this.#current();
    // A closed store still releases its locks. After the reset of a test store, the same token may belong to another holder.
    if (lazy.opened === undefined || lazy.source.isTestStore === true)
      await this.#run((transport) => transport.leaveLockQueue(name, fencingToken));
    else await lazy.hold(this.#getTransport(lazy.opened).leaveLockQueue(name, fencingToken));
  }

  changedKeys(after: string | undefined, waitMs: number): Promise<InvalidationBatch> {
    const lazy = this.#current();
    // The polling of a near cache must not repeat a failed opening.
    if (lazy.hasBegun && lazy.opened === undefined)
      return Promise.reject(new QuoinError('CLOSED', 'the store is not open'));
    return this.#run((transport) => transport.changedKeys(after, waitMs), { isBackground: true });
  }

  #run<Result>(
    call: (transport: BucketTransport) => Promise<Result>,
    options?: LazyCallOptions,
  ): Promise<Result> {
    return this.#current().run((store) => call(this.#getTransport(store)), options);
  }

  #getTransport(store: Store): BucketTransport {
    if (this.#last?.store !== store) this.#last = { store, transport: getTransport(store, this.name) };
    return this.#last.transport;
  }
}
