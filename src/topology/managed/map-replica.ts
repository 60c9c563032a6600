/**
 * The replica of group 0, which decides the cluster map. Changes are rare, so each one is an entry of its own.
 *
 * Invariant: `onMap` is called with every new map, in order of epochs.
 */
import { FIRST_LEVEL } from '../../base/levels.js';
import type { ClusterMap } from '../../cluster/map.js';
import type { MapChange, MapResponse } from '../../cluster/map-change.js';
import { encodeChange, MapState } from '../../cluster/map-state.js';
import type { LogEntry } from '../../protocol/log-core.js';
import type { RecoverGroup } from '../../replication/log/log-groups.js';
import type { Rejection } from '../../replication/log/replica/pending.js';
import { Replica } from '../../replication/log/replica/replica.js';
import type { ReplicaHost, ReplicaStart } from '../../replication/log/replica/replica-host.js';

export interface PendingChange {
  readonly requestId: string;
  readonly change: MapChange;
  respond(respond: MapResponse): void;
  refuse(rejection: Rejection): void;
}

/** Accepts proposals for changes of the map. */
export interface MapDecider {
  propose(pending: PendingChange): void;
}

export class MapReplica extends Replica<never> implements MapDecider {
  readonly #state: MapState;
  readonly #onMap: (map: ClusterMap) => void;
  #buffered: PendingChange[] = [];
  readonly #proposed = new Map<string, PendingChange>();

  constructor(host: ReplicaHost, start: ReplicaStart, state: MapState, onMap: (map: ClusterMap) => void) {
    super(host, start);
    this.#state = state;
    this.#onMap = onMap;
  }

  propose(pending: PendingChange): void {
    if (!this.leading || this.failed) {
      pending.refuse('not-leader');
      return;
    }
    this.#buffered.push(pending);
    this.host.driver.markDirty(this);
  }

  protected override proposeBuffered(nowMs: number): void {
    const buffered = this.#buffered;
    this.#buffered = [];
    for (const pending of buffered) {
      const { requestId } = pending;
      const response = this.#state.findResponse(requestId);
      // The requesting node retries a request that takes long. Proposing it again would only delay all others.
      if (response !== undefined) pending.respond(response);
      else if (this.#proposed.has(requestId)) this.#proposed.set(requestId, pending);
      else this.#propose(pending, nowMs);
    }
  }

  #propose(pending: PendingChange, nowMs: number): void {
    const outcome = this.core.propose(encodeChange(pending.requestId, pending.change), nowMs);
    if (outcome.accepted) this.#proposed.set(pending.requestId, pending);
    else pending.refuse(outcome.reason === 'overloaded' ? 'overloaded' : 'not-leader');
  }

  protected override applyEntry(entry: LogEntry): void {
    if (entry.payload.length === 0) return;
    const epochBefore = this.#state.map.epoch;
    const { requestId, response } = this.#state.apply(entry.payload);
    if (this.#state.map.epoch !== epochBefore) this.#onMap(this.#state.map);
    this.#proposed.get(requestId)?.respond(response);
    this.#proposed.delete(requestId);
  }

  protected override refusePending(): void {
    const pending = [...this.#buffered, ...this.#proposed.values()];
    this.#buffered = [];
    this.#proposed.clear();
    for (const change of pending) change.refuse('not-leader');
  }

  override encodeMetadata(): Buffer {
    return this.#state.encode();
  }

  /** The snapshot metadata is the whole state, so there are no slots to fetch. */
  override replaceState(metadata: Buffer): void {
    this.#state.restore(metadata);
    this.#onMap(this.#state.map);
  }

  /**
   * Appends an entry without an effect, because the map may not change for a long time, and a member that has lost its state only
   * accepts a snapshot of a later entry.
   */
  protected override moveOn(): void {
    const { commitIndex, lastIndex } = this.status();
    if (commitIndex !== lastIndex) return;
    // In a Mencius log an empty value is a skipped instance, which no member may propose.
    const payload =
      this.core.shared === undefined
        ? Buffer.alloc(0)
        : encodeChange('no-op', { change: 'raise-level', level: FIRST_LEVEL });
    this.core.propose(payload, this.host.env.clock.monotonicMs());
  }

  protected override lead(): void {}
  override serveRead(): void {}
  override refuseRead(): void {}
}

/** Opens this node's replica of group 0. Its log is applied on top of `first`, the first map that this node had. */
export function openMapReplica(
  host: ReplicaHost,
  recover: RecoverGroup,
  first: ClusterMap,
  onMap: (map: ClusterMap) => void,
): MapReplica {
  const state = new MapState(first);
  const start = recover((metadata) => state.restore(metadata));
  onMap(state.map);
  return new MapReplica(host, start, state, onMap);
}
