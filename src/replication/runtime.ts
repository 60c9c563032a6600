/**
 * The contract that a replication kind implements on a node. A node has a list of runtimes and treats them equally: it informs
 * each one about maps, peers and time, and each offers a route to every group for its buckets.
 *
 * `keyspace/replication-kinds` describes the properties of such buckets that concern the rest of Quoin.
 */
import type { ClusterMap } from '../cluster/map.js';
import type { ReplicationName } from '../keyspace/replication-kinds/index.js';
import type { MessageKind } from '../peers/frame.js';
import type { NodeId } from '../protocol/log-core.js';
import type { Route } from './request.js';

/** Receives messages from peers. */
export interface MessageReceiver {
  /** The kinds of messages that only this receiver handles. */
  readonly messageKinds: readonly MessageKind[];
  /** `group` is the number that a message contains besides its kind. For a replicated log it is the number of the log. */
  receive(from: NodeId, kind: MessageKind, group: number, body: Buffer): void;
}

export interface ReplicationRuntime {
  readonly replication: ReplicationName;
  /** Routes by group. */
  readonly routes: ReadonlyMap<number, Route>;
  /** Called when the cluster is known. Recovers the data on this node and starts to serve. */
  open(map: ClusterMap): void;
  /** Called with each newer map. */
  follow(map: ClusterMap): void;
  /** Informs the runtime whether this peer can be asked, according to links and gossip. */
  setReachable(peer: NodeId, reachable: boolean): void;
  /** Called when there is a new link to this peer. Earlier unanswered messages may be lost. */
  peerReset(peer: NodeId): void;
  /** Called when the link to this peer has ended. */
  peerDown(peer: NodeId): void;
  /** Called when the process of this peer has certainly ended. */
  peerDead(peer: NodeId): void;
  tick(nowMs: number): void;
  /** Runs the periodic work that remains on an idle node, if there is any. */
  beat?(nowMs: number): void;
  /** Returns whether no work depends on the next ticks. Work that messages and requests start ends within their time-outs. */
  isIdle(): boolean;
  /** Fails every request in flight. */
  stop(): void;
  /** Called after `stop`. Makes durable what was acknowledged before it was synced. */
  finish(): Promise<void>;
}
