/**
 * The messages of the Raft core. `log-core.ts` has the caller's duties.
 *
 * Source: Ongaro and Ousterhout, "In search of an understandable consensus algorithm" (2014), and Ongaro's thesis (2014) for
 * pre-vote (9.6), leadership transfer (3.10), membership changes by joint consensus (4.3), read index and leases (6.4), writing
 * in parallel to the leader's disk (10.2.1).
 */
import type { LogEffects, LogEntry, OutgoingMessage } from '../log-core.js';

export type RaftMessage =
  | {
      readonly kind: 'pre-vote-request' | 'vote-request';
      readonly term: number;
      readonly lastIndex: number;
      readonly lastTerm: number;
      readonly force: boolean;
    }
  | { readonly kind: 'pre-vote-response' | 'vote-response'; readonly term: number; readonly granted: boolean }
  | {
      readonly kind: 'append-request';
      readonly term: number;
      readonly previousIndex: number;
      readonly previousTerm: number;
      readonly commitIndex: number;
      readonly entries: readonly LogEntry[];
    }
  | {
      readonly kind: 'append-response';
      readonly term: number;
      readonly success: boolean;
      /** The highest matching index after a success, and otherwise the rejected `previousIndex`. */
      readonly index: number;
      /** After a failure the leader continues here (thesis 5.3's conflict hint). */
      readonly hintIndex: number;
      readonly hintTerm: number;
    }
  | {
      readonly kind: 'heartbeat';
      readonly term: number;
      readonly commitIndex: number;
      /** The highest read round for which this heartbeat confirms leadership. */
      readonly readRound: number;
      /** Whether the leader is idle, so that its next heartbeat comes later than usual. @level 6 */
      readonly isIdle?: boolean;
    }
  | { readonly kind: 'heartbeat-response'; readonly term: number; readonly readRound: number }
  | { readonly kind: 'read-index-request'; readonly term: number; readonly id: number }
  | {
      readonly kind: 'read-index-response';
      readonly term: number;
      readonly id: number;
      /** It is -1 if the request is rejected, because this node does not lead. */
      readonly index: number;
    }
  | { readonly kind: 'timeout-now'; readonly term: number }
  /** For a log that followers pull (`../primary`): the receiver answers with an append, once it has an entry at `nextIndex`. */
  | {
      readonly kind: 'fetch';
      readonly term: number;
      readonly nextIndex: number;
      /** Term of the previous entry. */
      readonly previousTerm: number;
    }
  /** The response to a node that requests votes but is no longer a member. */
  | { readonly kind: 'removed'; readonly term: number };

export type OutgoingRaftMessage = OutgoingMessage<RaftMessage>;

export type RaftEffects = LogEffects<RaftMessage>;
