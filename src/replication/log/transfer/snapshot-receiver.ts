/**
 * Replaces the state of this member by that of the leader (`snapshot-sender.ts`), in three steps:
 *
 * 1. the leader sends the snapshot metadata, and the member fetches the content (`snapshot-download.ts`). A whole state is
 *    suspended meanwhile, and stays on disk with its log;
 * 2. the leader confirms the snapshot, and one checkpoint *decides* for it;
 * 3. the member installs what it has spooled (`spool-replay.ts`).
 *
 * Invariants:
 * - a whole state with keys is given up only by the decision. Until then any failure resumes it;
 * - a decided snapshot is never cancelled, and no other one begins before it is installed;
 * - messages of an older term or of another snapshot have no effect;
 * - a snapshot that is not newer than the state is rejected, unless that state has diverged from the leader's;
 * - a primary's early snapshot (`../migration/unsettled-import.ts`) neither undoes an import nor lets a member without a log vote.
 */
import { decode } from '../../../base/encoding/codec.js';
import { invariant } from '../../../base/errors.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { Configuration, LogCore, NodeId } from '../../../protocol/log-core.js';
import type { ReplicaPolicy } from '../policy/replica-policy.js';
import type { ReplicaHost } from '../replica/replica-host.js';
import type { ReplicaState } from '../replica/state/replica-state.js';
import type { IncomingSnapshot } from '../replica/state/replica-states.js';
import type { KeptCopy } from '../set-aside/types.js';
import {
  PHASE,
  type RequesterReport,
  SNAPSHOT_ACKNOWLEDGEMENT,
  SNAPSHOT_MESSAGE,
  type SnapshotMessage,
  writeSnapshotRequest,
} from './snapshot-codec.js';
import { SnapshotDownload, type SnapshotTarget } from './snapshot-download.js';
import { computeRetryTime, type SpaceShortage, SpaceWait } from './space-wait.js';
import { SpoolReplay } from './spool-replay.js';

/** Interval of reports to the leader, so that it does not give up. */
const KEEPALIVE_MS = 500;
const REQUEST_INTERVAL_MS = 1000;
/** A download survives a shorter loss of the link to its sender. */
const SENDER_TIMEOUT_MS = 3000;

export interface SnapshotReceiverOptions {
  readonly logNumber: number;
  readonly host: Pick<ReplicaHost, 'env' | 'peers' | 'driver'>;
  readonly core: Pick<LogCore, 'status'>;
  readonly policy: ReplicaPolicy;
  readonly state: ReplicaState;
  /** Returns undefined if the state consists of its metadata alone. */
  readonly findTarget: () => SnapshotTarget | undefined;
  /** Returns whether the member votes and acknowledges entries. */
  readonly hasPromised: () => boolean;
  /** Returns whether its term is durable. */
  readonly isSynced: () => boolean;
  readonly replaceState: (metadata: Buffer) => void;
  readonly listOtherMembers: (configuration: Configuration) => readonly NodeId[];
  readonly listMapMembers: () => readonly NodeId[];
  /** Makes the next loop iteration call `advance`. */
  readonly wake: () => void;
}

type SnapshotHead = IncomingSnapshot['snapshot'];

export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  /** The last snapshot, if it was installed. Its sender repeats its messages when the acknowledgement is lost. */
  #installed: IncomingSnapshot | undefined;
  #reportedPhase: number = PHASE.fetching;
  #nextKeepaliveMs = 0;
  #nextRequestMs = 0;
  #senderSeenMs = 0;
  #begunAtMs = 0;
  /** The wait with records that could not be set aside. It ends with a decision, or when the log continues after all. */
  #kept: { readonly copy: KeptCopy; readonly appliedIndex: number } | undefined;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  /** Whether a snapshot would leave the current state in place until it is decided. */
  get keepsState(): boolean {
    const { checkpoint, snapshot } = this.#options.state.rules;
    return checkpoint === 'whole' && snapshot !== 'decided' && this.#options.findTarget() !== undefined;
  }

  /** Whether the suspended state must apply the rest of its log, before it is set aside. */
  get isApplyingLog(): boolean {
    return this.#options.state.incoming?.download?.isApplyingLog === true;
  }

  /** Describes what keeps a snapshot from completing, if an operator can help. */
  get waitReason(): string | undefined {
    const awaited = this.#options.state.incoming?.download?.awaitedMembers ?? [];
    if (awaited.length > 0) return `waits for keys that only ${awaited.join(' or ')} may have`;
    if (this.#kept?.copy.isLossAccepted === false) return 'waits to set aside its older keys';
    return this.#waitsForSpace ? 'waits for disk space for a snapshot' : undefined;
  }

  get keptCopy(): KeptCopy | undefined {
    return this.#kept?.copy;
  }

  #releaseKeptCopy(): void {
    this.#kept?.copy.release();
    this.#kept = undefined;
  }

  get #waitsForSpace(): boolean {
    const { spaceWait, appliedIndex } = this.#options.state;
    return spaceWait?.appliedIndex === appliedIndex;
  }

  /** A snapshot must be as of a later entry than this one. */
  get #knownIndex(): number {
    const { state } = this.#options;
    return state.hasDiverged ? 0 : state.appliedIndex;
  }

  /**
   * Reacts to a leader that lacks entries which the state reflects. A primary can send its snapshot alone, so the state is kept until
   * then. A Raft leader may first need this member's acknowledgements, which the contradicted log cannot give.
   */
  followContradiction(): void {
    const { policy, state } = this.#options;
    if (!policy.losses.isContradicted || state.isDropping || state.spool !== undefined) return;
    if (this.keepsState && policy.mayDiverge) state.diverge();
    else state.drop();
  }

  /** Asks the leader from time to time for a state that is newer than the one here, unless a snapshot is in progress. */
  request(leader: NodeId, nowMs: number): void {
    if (nowMs < this.#nextRequestMs || this.#options.state.rules.snapshot !== 'none') return;
    this.#nextRequestMs = nowMs + REQUEST_INTERVAL_MS;
    const { host, logNumber } = this.#options;
    const writer = host.peers.beginMessage(leader, MESSAGE.snapshotRequest, logNumber);
    if (writer === undefined) return;
    writeSnapshotRequest(writer, { knownIndex: this.#knownIndex, report: this.#reportCopy() });
    host.peers.endMessage(leader);
    host.driver.schedule();
  }

  #reportCopy(): RequesterReport | undefined {
    const { core, findTarget, hasPromised, isSynced } = this.#options;
    const target = findTarget();
    if (target?.revocable === undefined) return undefined;
    const { arrivalSum } = target.machine.slotTable;
    return { term: core.status().term, arrivalSum, abstains: !hasPromised() && isSynced() };
  }

  #isTooEarly({ baseTerm, term, metadata }: SnapshotHead): boolean {
    const target = this.#options.findTarget();
    if (target?.revocable === undefined || baseTerm >= term) return false;
    return !this.#options.hasPromised() || target.machine.transfers.hasImportsBeyond(metadata);
  }

  receive(from: NodeId, body: Buffer): void {
    const { core, state } = this.#options;
    const message = decode(SNAPSHOT_MESSAGE, body);
    if (message.term < core.status().term || state.isDropping) return;
    const known = this.#findIncoming(from, message);
    if (message.kind === 'head') {
      if (known === undefined && state.rules.snapshot !== 'decided') this.#begin(from, message);
    } else if (known !== undefined && state.rules.snapshot === 'fetching') {
      if (message.kind === 'gone') state.cancelSnapshot();
      else if (!this.#decide(known)) return;
    }
    const incoming = this.#findIncoming(from, message);
    // An answer to `gone` would only provoke another one.
    if (incoming !== undefined && message.kind !== 'gone') this.#acknowledge(incoming);
  }

  receiveEntries(from: NodeId, body: Buffer): void {
    const { incoming } = this.#options.state;
    if (incoming?.from === from) incoming.download?.receiveEntries(body);
  }

  #findIncoming(from: NodeId, { snapshotId }: SnapshotMessage): IncomingSnapshot | undefined {
    const incoming = this.#options.state.incoming ?? this.#installed;
    return incoming?.from === from && incoming.snapshot.snapshotId === snapshotId ? incoming : undefined;
  }

  #begin(from: NodeId, snapshot: SnapshotHead): void {
    const { state, host, findTarget, listOtherMembers, replaceState } = this.#options;
    if (snapshot.baseIndex <= this.#knownIndex) {
      // This member is already at least as far, and says so. Otherwise the leader would repeat the snapshot instead of sending
      // entries.
      if (state.rules.mayServe) this.#sendAcknowledgement({ from, snapshot }, PHASE.durable);
      return;
    }
    const target = findTarget();
    const nowMs = host.env.clock.monotonicMs();
    if (this.#isTooEarly(snapshot)) {
      this.request(from, nowMs);
      return;
    }
    if (target === undefined || state.spaceWait?.isSpaceFreed(target.host.spools) === true)
      state.spaceWait = undefined;
    if (this.#kept?.copy.takeRetry() === true) state.spaceWait = undefined;
    // Without an answer the sender gives up, and need not keep its log for this member.
    if (state.spaceWait?.isRetryDue(snapshot.snapshotId, nowMs) === false) return;
    state.cancelSnapshot();
    this.#begunAtMs = nowMs;
    this.#senderSeenMs = nowMs;
    const keepsState = this.keepsState;
    const incoming: IncomingSnapshot = { from, snapshot };
    this.#installed = undefined;
    if (keepsState) state.beginSpooling(incoming);
    else state.overwrite(incoming);
    if (target === undefined) replaceState(snapshot.metadata);
    const listMembers = (): readonly NodeId[] => listOtherMembers(snapshot.configuration);
    incoming.download =
      target && new SnapshotDownload(target, { ...this.#options, from, snapshot, listMembers, keepsState });
  }

  /** Returns false if the snapshot cannot be decided now. */
  #decide(incoming: IncomingSnapshot): boolean {
    const { state, core, policy } = this.#options;
    const { download, snapshot } = incoming;
    if (this.#getPhase(incoming) !== PHASE.fetched) return false;
    if (!policy.mayRestore(snapshot.term)) return false;
    if (download?.isOutdated === true) {
      state.cancelSnapshot();
      return false;
    }
    invariant(snapshot.term >= core.status().term, 'a snapshot is decided in its term');
    state.overwrite(incoming);
    state.install(incoming, download?.finish(), () => this.#reportInstalled(incoming));
    this.#releaseKeptCopy();
    return true;
  }

  #reportInstalled({ from, snapshot }: IncomingSnapshot): void {
    this.#installed = { from, snapshot };
    this.#acknowledge(this.#installed);
  }

  /** Does the work of one loop iteration. It is also called in every tick. */
  advance(): void {
    const { host, state } = this.#options;
    if (this.#kept !== undefined && state.appliedIndex > this.#kept.appliedIndex) this.#releaseKeptCopy();
    if (state.rules.snapshot === 'none') return;
    const nowMs = host.env.clock.monotonicMs();
    if (state.rules.snapshot === 'fetching') this.#advanceDownload(state.incoming!, nowMs);
    else this.#advanceReplay();
    const { incoming } = state;
    if (incoming === undefined) return;
    if (this.#getPhase(incoming) !== this.#reportedPhase || nowMs >= this.#nextKeepaliveMs)
      this.#acknowledge(incoming);
  }

  #advanceDownload({ from, snapshot, download }: IncomingSnapshot, nowMs: number): void {
    const { host, core, state } = this.#options;
    if (host.peers.connected(from)) this.#senderSeenMs = nowMs;
    download?.advance(nowMs);
    const copy = download?.keptCopy;
    if (copy !== undefined) this.#kept = { copy, appliedIndex: state.appliedIndex };
    if (copy !== undefined || download?.shortage !== undefined)
      this.#waitForSpace(download?.shortage, snapshot, nowMs);
    // The log of a later leader may begin after this snapshot.
    const isAbandoned = snapshot.term < core.status().term || nowMs - this.#senderSeenMs > SENDER_TIMEOUT_MS;
    if (isAbandoned || download?.hasFailed === true) state.cancelSnapshot();
    else if (download?.mustRestart === true) {
      state.cancelSnapshot();
      this.#begin(from, snapshot);
    }
  }

  #waitForSpace(shortage: SpaceShortage | undefined, { snapshotId }: SnapshotHead, nowMs: number): void {
    const { state, logNumber, findTarget } = this.#options;
    if (shortage !== undefined && !this.#waitsForSpace)
      findTarget()?.host.spools.reportLackOfSpace(logNumber, shortage.sizeBytes);
    const retryAtMs = computeRetryTime(this.#begunAtMs, nowMs);
    state.spaceWait = new SpaceWait(shortage, { snapshotId, appliedIndex: state.appliedIndex, retryAtMs });
  }

  #advanceReplay(): void {
    const { state, core, policy, findTarget, wake } = this.#options;
    const { current } = state;
    if (current.name !== 'replaying') return;
    const target = findTarget();
    invariant(target !== undefined, 'only a replica with data has a spool');
    const { host, machine } = target;
    current.replay ??= new SpoolReplay({ host, core, policy, machine, wake }, current.spool);
    const { spool } = current.replay;
    const phase = current.replay.advance();
    if (phase !== 'installed' && phase !== 'failed') return;
    state.endSnapshot(phase === 'installed' ? 'complete' : 'fail');
    host.checkpointer.request(() => spool.remove());
    if (phase === 'installed' && current.incoming !== undefined) this.#reportInstalled(current.incoming);
  }

  /** Removes the spool, because this node has left the group. */
  retire(): void {
    const { state, findTarget } = this.#options;
    state.cancelSnapshot();
    this.#releaseKeptCopy();
    const replay = state.current.name === 'replaying' ? state.current.replay : undefined;
    if (state.spool !== undefined)
      (replay?.spool ?? findTarget()?.host.spools.open(state.spool.name))?.remove();
  }

  #getPhase(incoming: IncomingSnapshot): number {
    if (incoming === this.#installed) return PHASE.durable;
    const { download } = incoming;
    const isFetched =
      this.#options.state.rules.snapshot === 'fetching' &&
      (download === undefined || download.progress !== undefined);
    return isFetched ? PHASE.fetched : PHASE.fetching;
  }

  /** Reports the progress. Regular reports keep the leader from giving up while slots are fetched and written. */
  #acknowledge(incoming: IncomingSnapshot): void {
    this.#nextKeepaliveMs = this.#options.host.env.clock.monotonicMs() + KEEPALIVE_MS;
    this.#reportedPhase = this.#getPhase(incoming);
    this.#sendAcknowledgement(incoming, this.#reportedPhase);
  }

  #sendAcknowledgement({ from, snapshot, download }: IncomingSnapshot, phase: number): void {
    const { host, logNumber } = this.#options;
    const writer = host.peers.beginMessage(from, MESSAGE.snapshotAcknowledgement, logNumber);
    if (writer === undefined) return;
    const progress = download?.progress ?? { reflectsIndex: 0, lackedSlots: 0 };
    SNAPSHOT_ACKNOWLEDGEMENT.write(writer, { snapshotId: snapshot.snapshotId, phase, ...progress });
    host.peers.endMessage(from);
    host.driver.schedule();
  }
}
