/**
 * The contract of the membership core: which members of the cluster are alive, as far as this node can tell.
 *
 * Source: Das, Gupta and Motivala, "SWIM" (DSN 2002): random probes, indirect probes, suspicion with incarnations, updates
 * piggybacked on probes. Dadgar, Phillips and Currey, "Lifeguard" (2018): a node suspects itself before others.
 *
 * Gossip does not determine the members: the cluster map names them (`setMembers`). Gossip spreads their states, and a small load
 * digest of each.
 *
 * The caller's duties:
 * 1. `tick` every 10 to 25 ms, and `step` for every message, with monotonic time;
 * 2. after each call, send the messages and announce the events from `takeEffects`. Messages may be lost, repeated and reordered.
 */
import type { NodeId } from '../log-core.js';

export type { NodeId } from '../log-core.js';

/** The states of a member, in the order in which one incarnation passes through them. */
export type MemberState = 'alive' | 'suspect' | 'dead';

/** A gossip update about a member. The higher incarnation wins, then the worse state. */
export interface MemberUpdate {
  readonly member: NodeId;
  readonly state: MemberState;
  /** Raised only by the member itself, whenever it learns that it is considered suspect or dead. */
  readonly incarnation: number;
  /** For a suspect, the member whose probe failed; otherwise ''. Suspicions from several members confirm each other. */
  readonly accuser: NodeId;
}

/** The load of a member, as reported by itself. Integers, except for `readP99Ms` (hundredths). */
export interface LoadDigest {
  /** Delay of its event loop. */
  readonly loopLagMs: number;
  readonly requestsPerSecond: number;
  readonly memoryBytes: number;
  /** 99th percentile of the duration of its recent reads. */
  readonly readP99Ms: number;
  /** Epoch of the newest cluster map that it knows. */
  readonly epoch: number;
}

/** A digest in a message. The higher version replaces the lower. */
export interface MemberLoad {
  readonly member: NodeId;
  readonly version: number;
  readonly digest: LoadDigest;
}

/** The common part of all messages. */
interface MessageBase {
  /** Identifies the probe. The response echoes it. */
  readonly sequence: number;
  /** The sender's own incarnation. */
  readonly incarnation: number;
  readonly updates: readonly MemberUpdate[];
  readonly loads: readonly MemberLoad[];
}

/**
 * `ping` asks for an `ack`. `ping-request` asks a third member to ping `target`: it answers `ack` when the target did, and `nack`
 * when it has not in time, so that the asking member knows at least that the third member hears it.
 */
export type SwimMessage =
  | (MessageBase & { readonly kind: 'ping' | 'ack' | 'nack' })
  | (MessageBase & { readonly kind: 'ping-request'; readonly target: NodeId });

export interface OutgoingSwimMessage {
  readonly to: NodeId;
  readonly message: SwimMessage;
}

/** A member's state has changed. */
export interface MemberEvent {
  readonly kind: MemberState;
  readonly node: NodeId;
}

export interface SwimEffects {
  readonly messages: readonly OutgoingSwimMessage[];
  readonly events: readonly MemberEvent[];
}

/** A member as this node sees it. */
export interface SwimMember {
  readonly id: NodeId;
  readonly state: MemberState;
  readonly incarnation: number;
  /** Monotonic time of the change to this state. */
  readonly sinceMs: number;
  /** The newest known digest; undefined: none since the member was last seen dead. */
  readonly load: LoadDigest | undefined;
}

/** Counters since the start. */
export interface SwimStatistics {
  readonly messagesSent: number;
  /** Members that this node itself has missed, and members that were found dead. */
  readonly suspicions: number;
  readonly deaths: number;
  /** The number of times that this node had to refute being suspect or dead. */
  readonly refutations: number;
  /** Lifeguard's local health: 0 is healthy; probes are slowed down by this factor plus one. */
  readonly localHealth: number;
}
