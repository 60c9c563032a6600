/**
 * The outside world as small interfaces: time, randomness, disk and network.
 *
 * Everything below `src/api` and `src/cli` reaches the outside only through these, so that whole clusters of real nodes run
 * inside one process under a seed, with virtual time (see `sim/`). The lint run forbids the ambient equivalents (`Date.now`,
 * `Math.random`, `setTimeout`, `node:fs`, `node:net`, ...) anywhere else.
 *
 * Invariants that every implementation keeps:
 * - a callback never runs inside the call that registered it;
 * - data that a `DiskFile` has synced without error survives a crash; other data may survive whole, in part, or not at all;
 * - frames on one link arrive whole, in order and at most once, until the link closes.
 */

import type { QuoinError } from '../base/errors.js';
import type { RevisionWriter } from '../base/key-revisions.js';
import type { RunningClock } from '../base/running-clock.js';

/** A pending timer. */
export interface Timer {
  /** Cancels the timer; harmless when it has already fired. */
  cancel(): void;
}

/** Time. Wall time may jump; monotonic time never goes back. */
export interface Clock {
  /** Whether all nodes of the cluster run on this thread and this time, so that none goes on while another stalls. */
  readonly isSharedByCluster?: boolean;
  /** Milliseconds since 1970 (an integer), according to the machine's clock. Use it for what users see: TTL, timestamps. */
  wallMs(): number;
  /** Milliseconds since an arbitrary origin, never decreasing, possibly fractional. */
  monotonicMs(): number;
  /** Monotonic time without the node's own stalls, for the deadlines of requests. */
  readonly running: RunningClock;
  /** Runs `callback` once, `delayMs` or more from now. A real timer does not keep the process alive. */
  setTimer(delayMs: number, callback: () => void): Timer;
  /**
   * Runs `callback` once, after the I/O callbacks of the current event loop iteration. Everything that arrived in one iteration
   * is thus handled as one batch: one log entry, one frame for each peer, one write for each connection.
   */
  defer(callback: () => void): void;
  /**
   * Runs `callback` once, after the current code has returned and before any further input. For work that blocks the event loop:
   * the messages sent before it leave first.
   */
  soon(callback: () => void): void;
  /**
   * Runs work during which a native thread waits for this event loop, and which therefore keeps the process from exiting. The work
   * must hurry once `isExiting` returns true. Only the real clock needs this.
   */
  holdLoop?(work: (isExiting: () => boolean) => Promise<unknown>): Promise<void>;
}

/**
 * `hung`: the work has used up its time. `paused`: the time has passed while the process was stopped or starved. `not-run`: the
 * process has too few file descriptors to watch the work.
 */
export type WatchdogOutcome = 'done' | 'hung' | 'paused' | 'not-run';

/** Bounds work that blocks the event loop. */
export interface Watchdog {
  /** Monotonic milliseconds. Unlike a simulated `Clock`, they advance while the caller works. */
  nowMs(): number;
  /** Runs `work`, and interrupts it after `limitMs`. An interruption skips its `catch` and `finally` blocks. */
  run(limitMs: number, work: () => void): WatchdogOutcome;
}

/** A source of random numbers. */
export interface Random {
  /** A float in [0, 1). */
  float(): number;
  /** An integer in [0, bound). */
  integer(bound: number): number;
  /** `sizeBytes` random bytes as lower-case hex; for identities (incarnations, sessions). */
  hex(sizeBytes: number): string;
}

/**
 * An open file. Positions and sizes are bytes. A method with a callback works off the event loop and calls back once, later;
 * every other method blocks, and throws a `QuoinError` when it fails.
 */
export interface DiskFile {
  readonly path: string;
  sizeBytes(): number;
  /** Reads exactly `lengthBytes`, or fewer at the end of the file. `into`: a buffer of sufficient size that the call may use. */
  readAt(position: number, lengthBytes: number, into?: Buffer): Buffer;
  /** Reads up to `lengthBytes` off the event loop. `callback` gets undefined if that fails. */
  readInBackground?(
    position: number,
    lengthBytes: number,
    callback: (bytes: Buffer | undefined) => void,
  ): void;
  /** Writes all of `bytes` into the operating system's cache; not durable before a sync. */
  writeAt(position: number, bytes: Uint8Array): void;
  /** Writes large data in the background, one part after the other. No part may change before `callback` is called. */
  writeInBackground(
    position: number,
    parts: readonly Uint8Array[],
    callback: (error: Error | undefined) => void,
  ): void;
  /** Makes everything written so far durable, blocking the event loop. On fast disks this is cheaper than using the thread pool. */
  syncBlocking(): void;
  /**
   * Makes everything written so far durable, off the event loop. `callback` gets the error when the sync failed (which is final:
   * see fsyncgate).
   */
  sync(callback: (error: Error | undefined) => void): void;
  truncate(sizeBytes: number): void;
  /** Closes an idle file off the event loop, because that takes long for a large one that has been removed. */
  closeInBackground?(): Promise<void>;
  close(): void;
}

/** Free and total space of a file system. */
export interface DiskSpace {
  /** Bytes that this process may still write. */
  readonly freeBytes: number;
  readonly totalBytes: number;
}

export interface NameChangeOptions {
  /** With `false` the call does not sync, and the change is durable only after a sync of its directory. */
  readonly sync: boolean;
}

/** Files. Paths use `/`. A serving node with peers makes no call that syncs on the event loop (`background-syncs.ts`). */
export interface Disk {
  /** Creates the directory and its parents when they are missing, durably. */
  makeDirectory(path: string, options?: NameChangeOptions): void;
  /** Names (not paths) in a directory, sorted, without files that systems leave there; empty when the directory does not exist. */
  list(path: string): string[];
  exists(path: string): boolean;
  open(path: string, options: { create: boolean }): DiskFile;
  /** The whole file. */
  read(path: string): Buffer;
  /** Replaces a file so that after a crash it is the old one or the new one, whole and durable. */
  replace(path: string, bytes: Uint8Array): void;
  /** Like `replace`, but off the event loop, because it can take seconds on a busy disk. Only one call per path may be in flight. */
  replaceInBackground(path: string, bytes: Uint8Array, callback: (error: Error | undefined) => void): void;
  remove(path: string): void;
  /** Moves a file to another path, replacing any file there, durably and atomically. */
  move(from: string, to: string, options?: NameChangeOptions): void;
  /** Removes a file, durably, off the event loop. */
  removeInBackground(path: string, callback: (error: Error | undefined) => void): void;
  removeDirectory(path: string): void;
  /**
   * Returns identifiers that an existing file keeps for its lifetime, even when it is renamed or moved within its file system. A
   * copy has different ones, except that an inode number may be reused once the original is removed: only `born ...` is reliable.
   */
  readFileIdentity(path: string): readonly string[];
  /** Returns an id that changes when the machine restarts (which loses all unsynced writes), or '' if the system provides none. */
  bootId(): string;
  /** Returns how often the process has waited for the disk to read a page of a mapped file. */
  countMajorFaults?(): number;
  /**
   * Gives the files that a library has created in a directory the owner and the mode of all other files. Returns what has failed,
   * and never throws. A disk without users lacks it.
   */
  protectFiles?(directory: string): readonly Error[];
  /** Returns the final target of a symbolic link, even a missing one, or undefined for other paths. A disk without links lacks it. */
  resolveLink?(path: string): string | undefined;
  /** Creates the empty file `draft` with the owner of `replaced`, which lies beside it, and a symbolic link to the draft. */
  createLinkedDraft?(link: string, draft: string, replaced: string): void;
  /** Makes creations and removals in a directory durable. */
  syncDirectory(path: string): void;
  syncDirectoryInBackground(path: string, callback: (error: Error | undefined) => void): void;
  /** Measures the space at this path off the event loop. The callback gets undefined if the system does not report it. */
  measureSpace(path: string, callback: (space: DiskSpace | undefined) => void): void;
  /**
   * Locks an existing directory for this process, until `release` or the end of the process. Throws DIRECTORY_IN_USE when a live
   * process holds it; a stale lock is taken over, which may block for seconds.
   */
  lock(path: string, use?: LockUse): DirectoryLock;
  /** Throws DIRECTORY_LOST like a write would. It is for libraries that write their files themselves. */
  checkLock?(): void;
  /** Returns a path that leads to this directory until `release`, even if it is moved. It is undefined where the system has none. */
  pinDirectory?(path: string): PinnedDirectory | undefined;
}

export interface PinnedDirectory {
  readonly path: string;
  release(): void;
}

/** `shared`: the holder serves other processes. `tool`: it is not a node. */
export type LockUse = 'shared' | 'tool';

/** Both methods return DIRECTORY_LOST once the path no longer leads to what was locked. The disk then changes no file. */
export interface LockGuard {
  /** Looks the path up now. */
  findLoss(): QuoinError | undefined;
  /** Is cheap, and may learn of a loss a quarter of a second late. After a stall it looks the path up. */
  pollLoss(): QuoinError | undefined;
}

/** Exclusive use of a directory. */
export interface DirectoryLock {
  /** Why the lock does not protect against processes in other containers on this machine; undefined when it does. */
  readonly weakness?: string;
  /** It is absent if the directory cannot be lost. */
  readonly guard?: LockGuard;
  release(): void;
}

/**
 * Why a link ended. `refused`: no process listens there, which after an open link means that the process has died. `unresolved`:
 * the host name has no address. `untrusted`: its certificate is not accepted. `unproved`: one end has not proved the secret that the
 * other demands. `looped`: no proof is given, because both ends are the same process.
 */
export type LinkCloseReason =
  | 'refused'
  | 'closed'
  | 'reset'
  | 'unreachable'
  | 'unresolved'
  | 'rejected'
  | 'untrusted'
  | 'unproved'
  | 'looped';

/** Events that a link reports to its owner. None comes after `onClose`. */
export interface LinkEvents {
  /** The link is usable (dialled links only; accepted links are open when handed over). */
  onOpen?(): void;
  /** One whole frame; the bytes belong to the receiver. */
  onFrame(frame: Buffer): void;
  /** Called when the send buffer has drained after `send` returned false. */
  onDrain(): void;
  onClose(reason: LinkCloseReason): void;
}

/** An ordered, reliable, two-way channel of frames to one peer. */
export interface Link {
  /** `host:port` of the other side as far as known. */
  readonly remoteAddress: string;
  /**
   * Returns whether the link's certificate allows it to carry messages from this node. Absent if there are no certificates to
   * check.
   */
  readonly isAuthorizedFor?: (node: string) => boolean;
  /** Whether the other end of the open link has shown a certificate of this cluster. */
  readonly hasCertificate?: boolean;
  /**
   * Queues one frame. Returns false when the sender should wait for `onDrain` (the frame is queued all the same).
   * The bytes must not change afterwards.
   */
  send(frame: Uint8Array): boolean;
  close(): void;
}

export interface Listener {
  /** The `host:port` that was bound. */
  readonly address: string;
  close(): Promise<void>;
}

/** Frames between nodes. The real one is gRPC (one bidirectional stream each way, see `proto/quoin/v1/peer.proto`). */
export interface Network {
  /** Rejects with `QuoinError` (`ADDRESS_IN_USE`, ...) when the address cannot be bound. */
  listen(address: string, accept: (link: Link) => LinkEvents): Promise<Listener>;
  /** Opens a link; `onOpen` or `onClose` reports the outcome. One attempt, no retry. */
  dial(address: string, events: LinkEvents): Link;
}

/** An event loop that computes for longer than this without a tick counts as hung. */
export const MAX_WORK_MS = 120_000;

/** The frames that tell one peer that work has begun, goes on, and has ended. */
export type PulseFrames = Readonly<Record<'busy' | 'pulse' | 'done', Uint8Array>>;

/** The addresses to which a pulse thread keeps links, each with the frames for the peers that it leads to. */
export type PulseOrder = ReadonlyMap<string, readonly PulseFrames[]>;

/** One end of the proof of a secret (`proving-link.ts`). */
export interface ProofIdentity {
  readonly node: string;
  /** A random id, by which a process recognizes a link to itself. */
  readonly process: string;
  /** The first is proved, and a proof of any is accepted. */
  readonly secrets: readonly string[];
}

export interface PulseProof {
  readonly identity: ProofIdentity;
  /** Whether frames go only to peers that have proved themselves. */
  readonly isDemanded: boolean;
}

export interface PulseOptions {
  /** How late a tick must be before the thread reports work. */
  readonly overdueMs: number;
  /** Called at most once, and not after `PulseThread.close`. */
  onFailure(error: Error): void;
}

/** A thread that sends frames while the event loop computes. It stops with its process, and does not keep that alive. */
export interface PulseThread {
  order(order: PulseOrder, proof?: PulseProof): void;
  /** Tells the thread when the event loop's next tick is due. */
  planTick(dueMs: number): void;
  /** Returns the total time for which the thread has seen the loop compute past a due tick. */
  readWorkedMs(): number;
  /** Returns for how long the loop has been ready to run and has got almost no CPU time, up to a few seconds. */
  readStarvedMs(): number;
  close(): void;
}

/** All parts of the outside world that a node may use. */
export interface Env {
  readonly clock: Clock;
  readonly random: Random;
  /** The source of the challenges that peers answer. Default: `random`. With another, a secret changes no draw of a simulated run. */
  readonly proofRandom?: Random;
  readonly disk: Disk;
  readonly network: Network;
  readonly watchdog: Watchdog;
  /** Throws if the thread cannot start. It is absent where all nodes share one event loop, and so cannot miss each other. */
  readonly startPulseThread?: (options: PulseOptions) => PulseThread;
  /** Present if the application's thread answers reads of this node by itself. */
  readonly revisions?: RevisionWriter | undefined;
}
