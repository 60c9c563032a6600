/**
 * Tracks which nodes of the cluster have free disk space. A node with a full disk reports it once a second, and reports once when
 * it has space again. A node without recent reports either has space or is down, which its links show.
 */
import { ByteReader } from '../../base/encoding/bytes.js';
import type { Clock } from '../../env/env.js';
import { MESSAGE } from '../../peers/frame.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { DiskSpaceStatus } from '../../replication/disk-space-status.js';
import type { DiskSpaceMonitor } from './disk-space-monitor.js';

const REPORT_MS = 1000;
/** A report is valid for this long. */
const REPORT_TTL_MS = 5000;

const FULL = Buffer.from([1]);
const HAS_SPACE = Buffer.from([0]);

export interface ClusterDiskSpaceOptions {
  readonly self: NodeId;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly peers: Pick<PeerHub, 'linkedIds' | 'sendMessage'>;
  readonly watch: Pick<DiskSpaceMonitor, 'state' | 'hasSpaceFor' | 'tick'>;
}

export class ClusterDiskSpace implements DiskSpaceStatus {
  readonly #self: NodeId;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #peers: ClusterDiskSpaceOptions['peers'];
  readonly #watch: ClusterDiskSpaceOptions['watch'];
  /** Other nodes with a full disk, with the times at which their reports expire. */
  readonly #full = new Map<NodeId, number>();
  #nextReportMs = 0;
  #hasReported = false;

  constructor({ self, clock, peers, watch }: ClusterDiskSpaceOptions) {
    this.#self = self;
    this.#clock = clock;
    this.#peers = peers;
    this.#watch = watch;
  }

  get isLowAnywhere(): boolean {
    return this.#full.size > 0 || this.#watch.state === 'full';
  }

  get isLowHere(): boolean {
    return this.#watch.state !== 'ample';
  }

  hasFreeSpace(node: NodeId): boolean {
    return node === this.#self ? this.#watch.state !== 'full' : !this.#full.has(node);
  }

  hasSpaceFor(sizeBytes: number): boolean {
    return this.#watch.hasSpaceFor(sizeBytes);
  }

  tick(nowMs: number): void {
    this.#watch.tick(nowMs);
    for (const [node, untilMs] of this.#full) if (nowMs >= untilMs) this.#full.delete(node);
    const isFull = this.#watch.state === 'full';
    if (isFull ? nowMs < this.#nextReportMs : !this.#hasReported) return;
    this.#nextReportMs = nowMs + REPORT_MS;
    this.#hasReported = isFull;
    for (const peer of this.#peers.linkedIds())
      this.#peers.sendMessage(peer, MESSAGE.diskSpace, 0, isFull ? FULL : HAS_SPACE);
  }

  receive(from: NodeId, body: Buffer): void {
    const reader = new ByteReader(body);
    if (reader.u8() === 0) this.#full.delete(from);
    else this.#full.set(from, this.#clock.monotonicMs() + REPORT_TTL_MS);
  }
}
