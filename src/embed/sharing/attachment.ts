/**
 * Keeps a shared directory served. The *owner* is the process that holds the directory's lock and runs its node. An *attached*
 * process keeps an idle connection to that node's socket, and competes for the lock when the connection ends.
 *
 * Invariants:
 * - the lock is taken before a node's thread starts, so that only one of many processes pays for a thread;
 * - the lock is released only after that thread has ended;
 * - only the store that was opened is served. One that is put back is accepted again, unless the program has called `open` meanwhile.
 */
import { connect, type Socket } from 'node:net';
import { asError, isError, QuoinError } from '../../base/errors.js';
import type { SocketRoute } from '../../base/network/socket-address.js';
import { hasErrorCode } from '../../client/bucket/key-errors.js';
import { warn } from '../../client/known-options.js';
import { abortableDelay, onAbort, unlessAborted } from '../../client/signals.js';
import { CALLER_CLOCK } from '../../client/transport/caller-clock.js';
import type { LocateSocket } from '../../client/transport/local-socket.js';
import {
  inspectLock,
  type LockState,
  lockDirectoryInBackground,
  type TakenLock,
} from '../../env/real/directory-lock.js';
import { diskError, systemCode } from '../../env/real/disk-errors.js';
import type { HeldLockFile } from '../../env/real/locking/held-lock.js';
import { type LocalEndpoint, openLocalEndpoint } from '../../env/real/platform/local-endpoint.js';
import type { WorkerNode } from '../embedded-node.js';
import { type OpenHandle, registerHandle } from '../restart/open-handles.js';
import { StoreIdentity } from '../restart/store-identity.js';
import { hasSharedNode, type NodeReference, referenceNode, startHoldingLock } from '../shared-nodes.js';

/** The node sends this back. A PING would show a process of 0.9, and keep the level (`api/shared-directory.ts`). */
const GREETING = '$8\r\nattached\r\n';
const POLL_MS = 20;
/**
 * Trying the lock runs a command, so it is rare while the lock file names a live process. It is still needed, because the owner
 * may have been a thread of that process.
 */
const LOCK_RETRY_MS = 400;
/** A tool, or a process whose node has failed to start, leaves the lock to the others for this long. */
const YIELD_MS = 1000;
/** Redis clients of the socket make no call of the store, so a failed takeover is also tried again at this interval. */
const TAKEOVER_RETRY_MS = 5000;

export interface AttachmentOptions {
  /** The real path of the directory. */
  readonly directory: string;
  /** The options of the node, as a JSON object. */
  readonly settings: string;
  /** How long one owner may hold the lock without serving. */
  readonly timeoutMs: number;
  /** A tool lacks the application's options, so it takes over last. It does not wait for an owner that does not share. */
  readonly isTool: boolean;
  /** Whether the process stays alive until `close`. Default: true. */
  readonly holdsProcess?: boolean;
  /** Resolves to a ready node, or rejects after its thread has ended. The lock is held during the call. */
  readonly start: (lock: HeldLockFile) => Promise<WorkerNode>;
}

/** The socket has taken a connection, so its owner lives, but that is suspended or still starting. */
class SilentOwnerError extends Error {}

/** Resolves to a connection on which the node has responded, or to the reason why there is none. */
function ping(route: SocketRoute, timeoutMs: number, signal: AbortSignal): Promise<Socket | Error> {
  return new Promise((resolve) => {
    const socket =
      route.socketPath === undefined ? route.createConnection() : connect({ path: route.socketPath });
    socket.setTimeout(timeoutMs);
    const forget = onAbort(signal, () => socket.destroy());
    socket.on('error', resolve).on('timeout', () => {
      if (!socket.connecting) resolve(new SilentOwnerError('it does not respond'));
      socket.destroy();
    });
    socket.on('close', () => {
      forget();
      resolve(new Error('it does not respond'));
    });
    socket.once('data', (reply) => {
      const text = String(reply);
      resolve(text === GREETING ? socket.setTimeout(0) : new Error(text.trim()));
      if (text !== GREETING) socket.destroy();
    });
    socket.write(`*2\r\n$4\r\nECHO\r\n${GREETING}`);
  });
}

export class Attachment implements OpenHandle {
  readonly #options: AttachmentOptions;
  readonly #endpoint: LocalEndpoint;
  readonly #closing = new AbortController();
  /** An attached process stays alive like an owner, also between two owners. */
  readonly #keepAlive: NodeJS.Timeout;
  #reference: NodeReference | undefined;
  /** Resolves once the socket is served. It is undefined after a failure, so that the next call tries again. */
  #served: Promise<void> | undefined = Promise.resolve();
  #store: StoreIdentity | undefined;
  #isLost = false;
  #isRetired = false;
  #unregister: (() => void) | undefined;
  #lastFailure: string | undefined;
  #closed: Promise<void> | undefined;

  private constructor(options: AttachmentOptions) {
    this.#options = options;
    this.#endpoint = openLocalEndpoint(options.directory);
    this.#keepAlive = setInterval(() => {
      if (this.#served === undefined) void this.#replaceOwner();
    }, TAKEOVER_RETRY_MS);
    if (options.holdsProcess === false) this.#keepAlive.unref();
  }

  /** Attaches to the owner or becomes it. Rejects with DIRECTORY_IN_USE, or with the reason why the node cannot start. */
  static async open(options: AttachmentOptions): Promise<Attachment> {
    const attachment = new Attachment(options);
    try {
      await attachment.#findOwner(0);
      attachment.#store = new StoreIdentity(options.directory);
      if (attachment.#store.openFailure !== undefined) throw attachment.#store.openFailure;
      attachment.#unregister = registerHandle(options.directory, attachment);
      return attachment;
    } catch (error) {
      await attachment.close();
      throw error;
    }
  }

  /** Returns the node if it runs in this process. */
  get node(): WorkerNode | undefined {
    return this.#reference?.node;
  }

  readonly locateSocket: LocateSocket = async () => {
    const { signal } = this.#closing;
    signal.throwIfAborted();
    await unlessAborted(this.#served ?? this.#replaceOwner(), signal);
    return this.#endpoint.route;
  };

  retireIfFailed(): void {
    this.#isRetired ||= this.#isLost || this.#store?.isLost === true;
  }

  /** An attached process holds no lock, and would otherwise take a new store at the same path for its own, or create one. */
  #checkStore(): void {
    const { directory } = this.#options;
    this.#isLost = this.#isRetired || this.#store?.isLost === true;
    if (this.#isLost)
      throw new QuoinError('DIRECTORY_LOST', `${directory} was removed or replaced while it was open`);
  }

  close(): Promise<void> {
    this.#closed ??= this.#release();
    return this.#closed;
  }

  async #release(): Promise<void> {
    this.#closing.abort(new QuoinError('UNREACHABLE', 'the store was closed'));
    await this.#served?.catch(() => undefined);
    await this.#reference?.release();
    this.#endpoint.release();
    this.#unregister?.();
    this.#store?.release();
    clearInterval(this.#keepAlive);
  }

  #replaceOwner(): Promise<void> {
    const { directory, isTool } = this.#options;
    const served = this.#findOwner(isTool || this.#lastFailure !== undefined ? YIELD_MS : 0).then(
      () => {
        this.#lastFailure = undefined;
        void this.node?.ended.then(() => this.#forgetNode());
      },
      (cause: unknown) => {
        this.#served = undefined;
        // No other process can serve a store that is not at its path.
        this.#checkStore();
        const { code, remedy } =
          cause instanceof QuoinError ? cause : { code: 'INTERNAL', remedy: undefined };
        const message = `this process cannot take ${directory} over: ${code}: ${asError(cause).message}`;
        if (message !== this.#lastFailure) warn(message);
        this.#lastFailure = message;
        // Calls keep trying until their timeout, because another process may be able to take over.
        throw new QuoinError('UNREACHABLE', message, { cause, remedy });
      },
    );
    served.catch(() => undefined);
    this.#served = served;
    return served;
  }

  /** A node that has failed may fail again at once, so the next one waits for a call or for `TAKEOVER_RETRY_MS`. */
  #forgetNode(): void {
    this.#reference = undefined;
    this.#served = undefined;
  }

  /** Resolves when this process is attached, is the owner, or has closed the store. */
  async #findOwner(yieldMs: number): Promise<void> {
    const { directory, timeoutMs, isTool } = this.#options;
    const { signal } = this.#closing;
    const startedAtMs = CALLER_CLOCK.monotonicMs();
    let lock = inspectLock(directory);
    let changedAtMs = startedAtMs;
    let triedAtMs = Number.NEGATIVE_INFINITY;
    while (!signal.aborted) {
      this.#checkStore();
      if (hasSharedNode(directory) && (await this.#tryOwning())) return;
      const failure = await this.#tryAttaching();
      if (failure === undefined || signal.aborted) return;
      const before = lock;
      lock = inspectLock(directory);
      const nowMs = CALLER_CLOCK.monotonicMs();
      // Many short-lived processes may own the directory in turn, and each gets the whole timeout.
      if (lock.text !== before.text) changedAtMs = nowMs;
      // The socket of a root process denies access for a moment, until it has inherited its owner.
      const isDenied = systemCode(failure) === 'EACCES' && nowMs - changedAtMs >= YIELD_MS;
      const isLate = isDenied || nowMs - changedAtMs >= timeoutMs || (isTool && lock.isUnshared);
      const isDue = lock.holder === undefined || nowMs - triedAtMs >= LOCK_RETRY_MS;
      // Without the kernel's lock, only the socket tells a suspended owner in another container from a dead one.
      const isOwnerAlive = failure instanceof SilentOwnerError || systemCode(failure) === 'EAGAIN';
      if (!isOwnerAlive && (isLate || (isDue && nowMs - startedAtMs >= yieldMs))) {
        triedAtMs = nowMs;
        if (await this.#tryOwning()) return;
      }
      if (isDenied) throw diskError(failure, 'attach to', directory);
      if (isLate) throw createNotServedError(directory, lock, failure);
      await abortableDelay(POLL_MS * (1 + Math.random()), signal);
    }
  }

  /** Resolves to the reason if it fails. */
  async #tryAttaching(): Promise<Error | undefined> {
    const { signal } = this.#closing;
    if (signal.aborted) return signal.reason as Error;
    const socket = await ping(this.#endpoint.route, this.#options.timeoutMs, signal);
    if (isError(socket)) return socket;
    if (this.#options.holdsProcess === false) socket.unref();
    socket.once('close', () => {
      if (!signal.aborted) void this.#replaceOwner();
    });
    return undefined;
  }

  async #tryOwning(): Promise<boolean> {
    const { directory, settings, holdsProcess } = this.#options;
    let lock: TakenLock | undefined;
    try {
      this.#reference = await referenceNode(
        directory,
        settings,
        async () => {
          lock = await lockDirectoryInBackground(directory, 'shared', this.#closing.signal);
          return await this.#startNode(lock);
        },
        holdsProcess,
      );
      return true;
    } catch (error) {
      // With the lock held, this error is about the mirror.
      if (lock === undefined && hasErrorCode(error, 'DIRECTORY_IN_USE')) return false;
      throw error;
    }
  }

  async #startNode(lock: TakenLock): Promise<WorkerNode> {
    if (lock.weakness !== undefined)
      warn(
        `${this.#options.directory} is guarded by its file LOCK alone, so a process in another container that does not share it could take it over while this one is suspended: ${lock.weakness}`,
      );
    return await startHoldingLock(lock, (held) => {
      // The path may have changed during the wait for the lock.
      this.#checkStore();
      return this.#options.start(held);
    });
  }
}

function createNotServedError(
  directory: string,
  { holder, isUnshared }: LockState,
  cause: Error,
): QuoinError {
  const message = `${directory} is in use by ${holder === undefined ? 'another process' : `the process with id ${holder}`}`;
  if (isUnshared)
    return new QuoinError('DIRECTORY_IN_USE', `${message}, which does not share it`, {
      remedy:
        'A store with ports or with { shared: false } keeps its directory to itself. Use its URL, or stop it.',
    });
  return new QuoinError('DIRECTORY_IN_USE', `${message}: ${cause.message}`, {
    cause,
    remedy: 'Resume that process if it is suspended, or raise the timeout if it is still starting.',
  });
}
