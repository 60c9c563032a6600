/** Backups that this node makes, and its contribution to those of other nodes. */
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { MessageReceiver } from '../../replication/runtime.js';
import { BackupCalls } from './calls.js';
import { type BackupProgress, type BackupRequest, BackupRun } from './run.js';
import { BackupSource } from './source.js';
import type { BackupParts } from './types.js';

export type { BackupProgress, BackupRequest } from './run.js';

export class Backups implements MessageReceiver {
  readonly messageKinds: readonly MessageKind[] = [MESSAGE.backup, MESSAGE.backupReply];
  readonly #parts: BackupParts;
  readonly #source: BackupSource;
  readonly #calls: BackupCalls;
  readonly #running = new Set<BackupRun>();

  constructor(parts: BackupParts) {
    this.#parts = parts;
    this.#source = new BackupSource(parts);
    this.#calls = new BackupCalls(parts, this.#source);
  }

  /** Streams a backup as bytes. */
  async *make(request: BackupRequest): AsyncGenerator<Buffer, void, undefined> {
    const run = new BackupRun(this.#parts, this.#calls, request);
    this.#running.add(run);
    try {
      yield* run.stream();
    } finally {
      this.#running.delete(run);
    }
  }

  /** The backups that this node is making. */
  get running(): readonly BackupProgress[] {
    return [...this.#running].map(({ progress }) => progress);
  }

  receive(from: NodeId, kind: MessageKind, _group: number, body: Buffer): void {
    this.#calls.receive(from, kind, body);
  }

  /** Called when a link to this peer is established or closed. */
  peerReset(peer: NodeId): void {
    this.#calls.peerReset(peer);
  }

  tick(nowMs: number): void {
    this.#source.tick(nowMs);
  }

  stop(): void {
    this.#calls.stop();
  }
}
