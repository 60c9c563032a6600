/**
 * Tracks which nodes of the cluster have free disk space. A node with a full disk reports it once a second, and reports once when
 * it has space again. A node without recent reports either has space or is down, which its links show.
 *
 * A node also reports while its space would not do for the longest log that the others may keep for it. So a node
 * has enough if it is present and reports nothing. No log is kept for a node whose space is unknown.
 */
import { type Codec, decode, encode, flag, fromLevel, record, varint } from '../../base/encoding/codec.js';
import { LIMITS } from '../../base/limits.js';
import type { Clock } from '../../env/env.js';
import { MESSAGE } from '../../peers/frame.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { DiskSpaceStatus } from '../../replication/disk-space-status.js';
import type { DiskSpaceMonitor } from './disk-space-monitor.js';

const REPORT_MS = 1000;
/** A report is valid for this long. */
const REPORT_TTL_MS = 5000;

/** A node that catches up writes the data to its log, to a checkpoint's redo and to its store. */
const CATCH_UP_COPIES = 3;

interface SpaceReport {
  readonly isFull: boolean;
  readonly freeBytes: number | undefined;
}

/** Earlier levels have only the first field, which they wrote without this table. @level 4 */
const SPACE_REPORT: Codec<SpaceReport> = record({
  isFull: flag,
  freeBytes: fromLevel(4, varint),
});

interface KnownSpace {
  readonly freeBytes: number;
  /** When the report expires. That is put off while the node is away. */
  untilMs: number;
}

const ENOUGH_SPACE: KnownSpace = { freeBytes: Number.POSITIVE_INFINITY, untilMs: Number.POSITIVE_INFINITY };

export interface ClusterDiskSpaceOptions {
  readonly self: NodeId;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly peers: Pick<PeerHub, 'level' | 'linkedIds' | 'connected' | 'silentMs' | 'sendMessage'>;
  readonly watch: Pick<DiskSpaceMonitor, 'state' | 'space' | 'hasSpaceFor' | 'tick'>;
}

export class ClusterDiskSpace implements DiskSpaceStatus {
  readonly #self: NodeId;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #peers: ClusterDiskSpaceOptions['peers'];
  readonly #watch: ClusterDiskSpaceOptions['watch'];
  /** Other nodes with a full disk, with the times at which their reports expire. */
  readonly #full = new Map<NodeId, number>();
  /** The free space of other nodes when they were last present. */
  readonly #knownSpace = new Map<NodeId, KnownSpace>();
  #nextReportMs = 0;
  #reported: 'nothing' | 'little' | 'full' = 'nothing';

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

  getMaxCatchUpBytes(node: NodeId): number {
    // The log must not bring this node's own disk close to full either.
    const freeBytes = Math.min(this.#knownSpace.get(node)?.freeBytes ?? 0, this.#ownFreeBytes);
    return Math.min(LIMITS.keptLogBytes, freeBytes / CATCH_UP_COPIES);
  }

  get #ownFreeBytes(): number {
    return this.#watch.space?.freeBytes ?? Number.POSITIVE_INFINITY;
  }

  #noteNodesWithSpace(nowMs: number): void {
    for (const node of this.#peers.linkedIds()) {
      const known = this.#knownSpace.get(node);
      if (known === ENOUGH_SPACE) continue;
      const isPresent = this.#peers.connected(node) && this.#peers.silentMs(node) < 2 * REPORT_MS;
      if (isPresent && nowMs >= (known?.untilMs ?? 0)) this.#knownSpace.set(node, ENOUGH_SPACE);
      else if (!isPresent && known !== undefined) known.untilMs = nowMs + REPORT_TTL_MS;
    }
  }

  hasSpaceFor(sizeBytes: number): boolean {
    return this.#watch.hasSpaceFor(sizeBytes);
  }

  tick(nowMs: number): void {
    this.#watch.tick(nowMs);
    for (const [node, untilMs] of this.#full) if (nowMs >= untilMs) this.#full.delete(node);
    const isFull = this.#watch.state === 'full';
    this.#noteNodesWithSpace(nowMs);
    const freeBytes = this.#ownFreeBytes;
    const isLittle = freeBytes < CATCH_UP_COPIES * LIMITS.keptLogBytes;
    const unlessFull = isLittle ? 'little' : 'nothing';
    const report = isFull ? 'full' : unlessFull;
    if (report === this.#reported && (report === 'nothing' || nowMs < this.#nextReportMs)) return;
    this.#nextReportMs = nowMs + REPORT_MS;
    this.#reported = report;
    const body = encode(
      SPACE_REPORT,
      { isFull, freeBytes: isLittle ? Math.max(0, Math.floor(freeBytes)) : undefined },
      this.#peers.level,
    );
    for (const peer of this.#peers.linkedIds()) this.#peers.sendMessage(peer, MESSAGE.diskSpace, 0, body);
  }

  receive(from: NodeId, body: Buffer): void {
    const { isFull, freeBytes = Number.POSITIVE_INFINITY } = decode(SPACE_REPORT, body);
    const untilMs = this.#clock.monotonicMs() + REPORT_TTL_MS;
    // Under a quota a disk is full although it has free bytes.
    this.#knownSpace.set(from, { freeBytes: isFull ? 0 : freeBytes, untilMs });
    if (!isFull) this.#full.delete(from);
    else this.#full.set(from, untilMs);
  }
}
