/** Backups that this node makes, and its contribution to those of other nodes. */
import type { NodeLevel } from '../../base/node-level.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { Env } from '../../env/env.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ClusterTime } from '../../protocol/time/cluster-time.js';
import type { Leaders } from '../../replication/log/leaders.js';
import type { ReplicatedLogs } from '../../replication/log/replicated-logs.js';
import type { Pump } from '../../replication/pump.js';
import type { EventualBuckets } from '../../replication/quorum/eventual-buckets.js';
import type { MessageReceiver } from '../../replication/runtime.js';
import type { Router } from '../router.js';
import { BackupCalls } from './calls.js';
import { type BackupProgress, type BackupRequest, BackupRun } from './run.js';
import { BackupSource } from './source.js';

export type { BackupProgress, BackupRequest } from './run.js';

/** The parts of the node that backups use. */
export interface BackupParts {
  readonly env: Env;
  readonly self: NodeId;
  readonly peers: PeerHub;
  readonly pump: Pump;
  readonly time: ClusterTime;
  readonly known: KnownMap;
  readonly level: NodeLevel;
  readonly leaders: Leaders;
  readonly logs: ReplicatedLogs;
  readonly eventual: EventualBuckets;
  readonly router: Router;
}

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
