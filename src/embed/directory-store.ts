/** The store behind one `Quoin` on a directory. Closing it ends its own work, and leaves other stores on its node alone. */
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { invariant, QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { checkBucketName } from '../client/bucket/arguments.js';
import type { CallOptions } from '../client/bucket/bucket.js';
import { BucketHandle } from '../client/bucket/bucket-handle.js';
import { Computations } from '../client/bucket/computations.js';
import { ClientChannels } from '../client/channels/channels.js';
import { NearCaches } from '../client/near-cache/near-caches.js';
import { linkSignals, unlessAborted } from '../client/signals.js';
import type { Store } from '../client/store.js';
import { SYSTEM_CLOCK } from '../client/timers.js';
import { callOutside } from '../client/transactions/outer-calls.js';
import type { NodeConfiguration } from '../config/types.js';
import { EmbeddedChannelConnector } from './channel-connector.js';
import { LEAVE_LOCK_QUEUE, WAIT_UNTIL_READY, WATCH } from './packet.js';
import { createSwitchingTransport } from './restart/switching-transport.js';
import type { NodeReference } from './shared-nodes.js';
import { type CallSender, WorkerTransport } from './worker-transport.js';

/** A store that can write a backup, as a `Quoin` can. */
export interface OpenedStore extends Store {
  /**
   * Writes all buckets of a directory to a file for `quoin restore`, while the store serves. An existing file is replaced once the
   * new one is complete. A backup that lacks damaged records keeps that file under another name, and rejects with VALUE_DAMAGED.
   * A store at a URL rejects with NOT_SUPPORTED, and a directory without a store with FOREIGN_DIRECTORY.
   */
  backup(file: string | URL, options?: CallOptions): Promise<void>;
}

/** What serves a store. Its `node` changes with a restart. */
export interface StoreBackend extends NodeReference {
  readonly isShared?: boolean;
  /** The client of another process, once that has taken the shared directory over. */
  readonly attached?: OpenedStore | undefined;
  /** The error of calls while the node is down. Without one, the node rejects them itself. */
  readonly outage?: QuoinError | undefined;
  /** Ends the workers and schedules of a failed store that the program has opened again. */
  readonly retired?: AbortSignal;
}

function parseBackupPath(file: string | URL): string {
  if (typeof file === 'string' && file !== '') return resolve(file);
  if (typeof file === 'object' && file?.protocol === 'file:') return fileURLToPath(file.href);
  throw new QuoinError('WRONG_ARGUMENTS', 'backup needs the path of a file');
}

export class RunningBackups {
  readonly start: OpenedStore['backup'];
  readonly #running = new Set<Promise<void>>();

  constructor(closing: AbortSignal, write: (path: string, signal: AbortSignal) => Promise<void>) {
    this.start = async (file, options) => {
      const path = parseBackupPath(file);
      const ending = new AbortController();
      const unlink = linkSignals(ending, [closing, options?.signal]);
      const writing = write(path, ending.signal).finally(unlink);
      this.#running.add(writing);
      await writing.finally(() => this.#running.delete(writing));
    };
  }

  /** A backup must get its cancellation before the node stops, so that it removes the incomplete file. */
  whenSettled(release: () => Promise<void>): Promise<void> {
    return this.#running.size === 0 ? release() : Promise.allSettled(this.#running).then(release);
  }
}

export function createDirectoryStore(
  backend: StoreBackend,
  security: NodeConfiguration['security'],
): OpenedStore {
  const closing = new AbortController();
  const { signal } = closing;
  const working = new AbortController();
  linkSignals(working, [signal, backend.retired]);
  const getNode = (): StoreBackend['node'] => {
    const { outage } = backend;
    if (outage !== undefined) throw outage;
    return backend.node;
  };
  const channels = new ClientChannels(
    {
      connect: async (listener) => {
        if (backend.attached !== undefined)
          throw new QuoinError('CLOSED', 'another process now serves the directory', {
            remedy: 'Subscribe or publish again.',
          });
        return await new EmbeddedChannelConnector([getNode()], security).connect(listener);
      },
    },
    LIMITS.requestTimeoutMs,
  );
  const computations = new Computations();
  const nearCaches = new NearCaches();
  const backups = new RunningBackups(
    signal,
    async (path, ending) =>
      await (backend.attached?.backup(path, { signal: ending }) ?? getNode().writeBackup(path, ending)),
  );
  let closed: Promise<void> | undefined;

  const send: CallSender = (name, command, args, quorum, callSignal) => {
    // A lock is still released, so that the other stores need not wait for its lease.
    if (signal.aborted && command !== LEAVE_LOCK_QUEUE) return Promise.reject(signal.reason as Error);
    const { node, outage } = backend;
    if (outage !== undefined) return Promise.reject(outage);
    const result = node.call(name, command, args, quorum, callSignal);
    return command === WATCH || command === WAIT_UNTIL_READY ? unlessAborted(result, signal) : result;
  };
  const findLocalReads = () => (signal.aborted ? undefined : backend.node.localReads);
  const bucket: Store['bucket'] = (name = 'default', options = {}) => {
    const direct = new WorkerTransport(
      checkBucketName(name),
      send,
      SYSTEM_CLOCK,
      working.signal,
      findLocalReads,
    );
    const findAttached = () => {
      const handle = backend.attached?.bucket(name);
      invariant(handle === undefined || handle instanceof BucketHandle, 'a bucket has a transport');
      return handle?.transport;
    };
    const transport = backend.isShared === true ? createSwitchingTransport(direct, findAttached) : direct;
    return nearCaches.getHandle(new BucketHandle(transport, computations), options);
  };
  const close = (): Promise<void> => {
    closing.abort(new QuoinError('CLOSED', 'the store was closed'));
    channels.close();
    nearCaches.clear();
    closed ??= backups.whenSettled(() => backend.release());
    return closed;
  };
  return {
    url: backend.node.url,
    bucket,
    createBucket: async (policy, options) => {
      signal.throwIfAborted();
      return bucket((await (backend.attached ?? getNode()).createBucket(policy, options)).name);
    },
    backup: backups.start,
    outside: callOutside,
    publish: (channel, message, options) => (backend.attached ?? channels).publish(channel, message, options),
    subscribe: (channel, options) => (backend.attached ?? channels).subscribe(channel, options),
    close,
    [Symbol.asyncDispose]: close,
  };
}
