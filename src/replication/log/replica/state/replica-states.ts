/**
 * The states of a replica, what each of them may do, and the transitions between them. `replica-state.ts` asserts that no other
 * transition happens, and `docs/architecture.md` shows the same tables.
 */
import type { LastEntry, NodeId } from '../../../../protocol/log-core.js';
import type { DecidedSpool } from '../../../group-note.js';
import type { SnapshotMessage } from '../../transfer/snapshot-codec.js';
import type { SnapshotDownload } from '../../transfer/snapshot-download.js';
import type { SpoolReplay } from '../../transfer/spool-replay.js';

export interface IncomingSnapshot {
  readonly from: NodeId;
  readonly snapshot: Extract<SnapshotMessage, { readonly kind: 'head' }>;
  /** The download exists until the decision, unless the snapshot consists of its metadata alone. */
  download?: SnapshotDownload | undefined;
}

interface Receiving {
  readonly incoming: IncomingSnapshot;
}

interface Contradicted {
  /** The term of the primary that lacks entries which the state reflects. */
  readonly term: number;
}

interface GivenUp {
  /** Whether the engines hold records of a state from which this log continues, or of a later one. */
  readonly hasFormerRecords: boolean;
}

interface Replaying extends GivenUp {
  readonly spool: DecidedSpool;
  /** A replay after a restart has no sender. */
  readonly incoming: IncomingSnapshot | undefined;
  replay?: SpoolReplay;
}

export type ReplicaCondition =
  /** The engines hold the state as of the last applied entry. */
  | { readonly name: 'whole' }
  /** A whole state is suspended while its successor is spooled. */
  | ({ readonly name: 'spooling' } & Receiving)
  /** A whole state is suspended, because the primary contradicts it. */
  | ({ readonly name: 'diverged' } & Contradicted)
  /** The successor of a diverged state is spooled. */
  | ({ readonly name: 'converging' } & Contradicted & Receiving)
  /** The engines hold a whole state from which the log does not continue. Other members may lack some of it. */
  | { readonly name: 'old'; readonly last: LastEntry }
  /** The replica waits for a snapshot. */
  | ({ readonly name: 'missing' } & GivenUp)
  /** A snapshot is written directly to the engines. */
  | ({ readonly name: 'overwriting' } & GivenUp & Receiving)
  /** The engines hold all of a snapshot, and a checkpoint is making it durable. */
  | ({ readonly name: 'installing' } & GivenUp & Receiving)
  /** A checkpoint is recording the decision for a spool. */
  | ({ readonly name: 'deciding'; readonly spool: DecidedSpool } & GivenUp & Receiving)
  /** The log continues from a snapshot, whose spool is being installed. */
  | ({ readonly name: 'replaying' } & Replaying)
  /** A checkpoint is recording that the state is dropped, because the leader contradicts it. */
  | { readonly name: 'dropping' }
  /** The state was dropped while it was `installing`, and that checkpoint has yet to end. */
  | ({ readonly name: 'aborting' } & Receiving);

type StateName = ReplicaCondition['name'];

export interface ReplicaRules {
  /** Whether the replica applies entries and answers linearizable reads. */
  readonly mayApply: boolean;
  /** Whether it sends snapshots and slots. Otherwise it votes only if its log has all its promises (`ReplicaPolicy.hasForgotten`). */
  readonly mayServe: boolean;
  /**
   * Whether it offers to lead. A suspended member does when its leader is gone, because the new term resumes its state. A member that
   * does not can still be elected, since its log may be the longest, and hands over unless it gets a state (`LogCore.setYieldsToOthers`).
   */
  readonly mayLead: boolean | 'if leaderless';
  /** Whether it has a state, or can complete one without a peer. An operator can appoint it then. */
  readonly hasCopy: boolean;
  /** The step of the incoming snapshot. A decided one is never cancelled, and no other one begins meanwhile. */
  readonly snapshot: 'none' | 'fetching' | 'decided';
  /** The state that a checkpoint records, and in which the replica would therefore restart. */
  readonly checkpoint: 'whole' | 'old' | 'missing' | 'replaying';
}

// biome-ignore format: The rows are aligned as a table.
export const REPLICA_RULES: Readonly<Record<StateName, ReplicaRules>> = {
  whole:       { mayApply: true,  mayServe: true,  mayLead: true,            hasCopy: true,  snapshot: 'none',     checkpoint: 'whole' },
  spooling:    { mayApply: false, mayServe: false, mayLead: 'if leaderless', hasCopy: true,  snapshot: 'fetching', checkpoint: 'whole' },
  diverged:    { mayApply: false, mayServe: false, mayLead: 'if leaderless', hasCopy: true,  snapshot: 'none',     checkpoint: 'whole' },
  converging:  { mayApply: false, mayServe: false, mayLead: 'if leaderless', hasCopy: true,  snapshot: 'fetching', checkpoint: 'whole' },
  old:         { mayApply: false, mayServe: false, mayLead: false,           hasCopy: false, snapshot: 'none',     checkpoint: 'old' },
  missing:     { mayApply: false, mayServe: false, mayLead: false,           hasCopy: false, snapshot: 'none',     checkpoint: 'missing' },
  overwriting: { mayApply: false, mayServe: false, mayLead: false,           hasCopy: false, snapshot: 'fetching', checkpoint: 'missing' },
  installing:  { mayApply: false, mayServe: true,  mayLead: false,           hasCopy: true,  snapshot: 'decided',  checkpoint: 'whole' },
  deciding:    { mayApply: false, mayServe: false, mayLead: false,           hasCopy: true,  snapshot: 'decided',  checkpoint: 'replaying' },
  replaying:   { mayApply: false, mayServe: false, mayLead: false,           hasCopy: true,  snapshot: 'decided',  checkpoint: 'replaying' },
  dropping:    { mayApply: false, mayServe: false, mayLead: false,           hasCopy: false, snapshot: 'none',     checkpoint: 'missing' },
  aborting:    { mayApply: false, mayServe: false, mayLead: false,           hasCopy: false, snapshot: 'decided',  checkpoint: 'missing' },
};

interface ReplicaTransition {
  /** The next state for each state in which the transition is allowed. */
  readonly next: Readonly<Partial<Record<StateName, StateName>>>;
  /** Whether it ends the work that rests on the state: long reads, slots being sent, and the wait for an import. */
  readonly endsWork: boolean;
}

export const REPLICA_TRANSITIONS = {
  spool: { next: { whole: 'spooling', diverged: 'converging' }, endsWork: true },
  overwrite: {
    next: {
      whole: 'overwriting',
      spooling: 'overwriting',
      diverged: 'overwriting',
      converging: 'overwriting',
      old: 'overwriting',
      missing: 'overwriting',
      overwriting: 'overwriting',
    },
    endsWork: true,
  },
  cancel: { next: { spooling: 'whole', converging: 'diverged', overwriting: 'missing' }, endsWork: false },
  install: { next: { overwriting: 'installing' }, endsWork: false },
  decide: { next: { overwriting: 'deciding' }, endsWork: false },
  complete: {
    next: {
      installing: 'whole',
      replaying: 'whole',
      deciding: 'replaying',
      aborting: 'dropping',
      dropping: 'missing',
    },
    endsWork: false,
  },
  fail: { next: { installing: 'missing', replaying: 'missing', aborting: 'dropping' }, endsWork: false },
  diverge: { next: { whole: 'diverged', spooling: 'converging' }, endsWork: true },
  resume: { next: { diverged: 'whole', converging: 'spooling' }, endsWork: false },
  discard: { next: { whole: 'missing' }, endsWork: true },
  drop: {
    next: { whole: 'dropping', old: 'dropping', missing: 'dropping', installing: 'aborting' },
    endsWork: true,
  },
} as const satisfies Record<string, ReplicaTransition>;

export type ReplicaEvent = keyof typeof REPLICA_TRANSITIONS;

export function findNextState(event: ReplicaEvent, from: StateName): StateName | undefined {
  const { next }: ReplicaTransition = REPLICA_TRANSITIONS[event];
  return next[from];
}
