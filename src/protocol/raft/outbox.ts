/**
 * Collects effects between two calls of `takeEffects`. Empty parts are shared constants, so that an idle loop iteration allocates
 * nothing.
 */

import type { HardState, LogEntry, NodeId, ReadReady } from '../log-core.js';
import type { OutgoingRaftMessage, RaftEffects, RaftMessage } from './types.js';

const NO_MESSAGES: readonly OutgoingRaftMessage[] = [];
const NO_READS: readonly ReadReady[] = [];
const NO_PEERS: readonly NodeId[] = [];
export const NO_ENTRIES: readonly LogEntry[] = [];

const NOTHING: RaftEffects = {
  hardState: undefined,
  entries: NO_ENTRIES,
  messages: NO_MESSAGES,
  messagesAfterPersist: NO_MESSAGES,
  committed: NO_ENTRIES,
  readsReady: NO_READS,
  snapshotsNeeded: NO_PEERS,
  leadershipChanged: false,
  configurationChanged: false,
};

export class RaftOutbox {
  #messages: OutgoingRaftMessage[] = [];
  /** Non-urgent messages, which are sent along with others or with the next heartbeats. */
  #deferred: OutgoingRaftMessage[] = [];
  #afterPersist: OutgoingRaftMessage[] = [];
  #reads: ReadReady[] = [];
  #snapshots: NodeId[] = [];

  get isEmpty(): boolean {
    return (
      this.#messages.length === 0 &&
      this.#afterPersist.length === 0 &&
      this.#reads.length === 0 &&
      this.#snapshots.length === 0
    );
  }

  /** Sends a message that does not depend on anything becoming durable first. */
  send(to: NodeId, message: RaftMessage): void {
    this.#messages.push({ to, message });
  }

  /** Queues a message that is not urgent. */
  sendWithNext(to: NodeId, message: RaftMessage): void {
    this.#deferred.push({ to, message });
  }

  /** Sends the messages that are not urgent. */
  flushDeferred(): void {
    if (this.#deferred.length === 0) return;
    this.#messages = [...this.#deferred, ...this.#messages];
    this.#deferred = [];
  }

  /** Sends a message that promises durability. It leaves only once everything handed out with it is durable. */
  sendAfterPersist(to: NodeId, message: RaftMessage): void {
    this.#afterPersist.push({ to, message });
  }

  readReady(id: number, index: number): void {
    this.#reads.push({ id, index });
  }

  wantSnapshot(peer: NodeId): void {
    this.#snapshots.push(peer);
  }

  take(
    hardState: HardState | undefined,
    entries: readonly LogEntry[],
    committed: readonly LogEntry[],
    leadershipChanged: boolean,
    configurationChanged: boolean,
  ): RaftEffects {
    if (
      this.isEmpty &&
      hardState === undefined &&
      entries.length === 0 &&
      committed.length === 0 &&
      !leadershipChanged &&
      !configurationChanged
    )
      return NOTHING;
    this.flushDeferred();
    let messages = NO_MESSAGES;
    if (this.#messages.length > 0) {
      messages = this.#messages;
      this.#messages = [];
    }
    let messagesAfterPersist = NO_MESSAGES;
    if (this.#afterPersist.length > 0) {
      messagesAfterPersist = this.#afterPersist;
      this.#afterPersist = [];
    }
    let readsReady = NO_READS;
    if (this.#reads.length > 0) {
      readsReady = this.#reads;
      this.#reads = [];
    }
    let snapshotsNeeded = NO_PEERS;
    if (this.#snapshots.length > 0) {
      snapshotsNeeded = this.#snapshots;
      this.#snapshots = [];
    }
    return {
      hardState,
      entries,
      messages,
      messagesAfterPersist,
      committed,
      readsReady,
      snapshotsNeeded,
      leadershipChanged,
      configurationChanged,
    };
  }
}
