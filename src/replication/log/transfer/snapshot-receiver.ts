/**
 * Replaces the state of this member by that of the leader (`snapshot-sender.ts`), in three steps:
 *
 * 1. the leader sends the snapshot metadata, and the member fetches the content (`snapshot-download.ts`). A whole state is
 *    suspended meanwhile, and stays on disk with its log;
 * 2. the leader confirms the snapshot, and one checkpoint *decides* for it;
 * 3. the member installs what it has spooled (`spool-replay.ts`).
 *
 * Invariants:
 * - from level 3 on, a whole state with keys is given up only by the decision. Until then any failure resumes it;
 * - a decided snapshot is never cancelled, and no other one begins before it is installed;
 * - messages of an older term or of another snapshot have no effect;
 * - a snapshot that is not newer than the state is rejected, unless that state has diverged from the leader's.
 */
import { decode } from '../../../base/encoding/codec.js';
import { invariant } from '../../../base/errors.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { Configuration, LogCore, NodeId } from '../../../protocol/log-core.js';
import type { ReplicaHost } from '../replica/replica-host.js';
import type { ReplicaState } from '../replica/replica-state.js';
import { PHASE, SNAPSHOT_ACKNOWLEDGEMENT, SNAPSHOT_MESSAGE, type SnapshotMessage } from './snapshot-codec.js';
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
  readonly core: LogCore;
  readonly state: ReplicaState;
  /** Returns undefined if the state consists of its metadata alone. */
  readonly findTarget: () => SnapshotTarget | undefined;
  readonly replaceState: (metadata: Buffer) => void;
  readonly listOtherMembers: (configuration: Configuration) => readonly NodeId[];
  readonly listMapMembers: () => readonly NodeId[];
  /** Makes the next loop iteration call `advance`. */
  readonly wake: () => void;
}

type SnapshotHead = Extract<SnapshotMessage, { readonly kind: 'head' }>;

interface Incoming {
  readonly from: NodeId;
  readonly snapshot: SnapshotHead;
  step: 'fetching' | 'decided' | 'installed';
  /** Exists while the content is fetched, if there is any. */
  download?: SnapshotDownload | undefined;
}

export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  #incoming: Incoming | undefined;
  #replay: SpoolReplay | undefined;
  #reportedPhase: number = PHASE.fetching;
  #nextKeepaliveMs = 0;
  #nextRequestMs = 0;
  #senderSeenMs = 0;
  #begunAtMs = 0;
  /** Outlasts the attempts after a pause, so that the status and the log do not change with each of them. */
  #spaceWait: SpaceWait | undefined;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  /** Whether a snapshot is being fetched or installed. */
  get isActive(): boolean {
    return this.#incoming?.step === 'fetching' || this.#options.state.isInstalling;
  }

  /** Whether a snapshot would leave the current state in place until it is decided. */
  get #keepsState(): boolean {
    return this.#options.state.isWhole && this.#options.findTarget()?.host.spools.isEnabled === true;
  }

  /** Describes what keeps a snapshot from completing, if an operator can help. */
  get waitReason(): string | undefined {
    const awaited = this.#incoming?.download?.awaitedMembers ?? [];
    if (awaited.length > 0) return `waits for keys that only ${awaited.join(' or ')} may have`;
    return this.#waitsForSpace ? 'waits for disk space for a snapshot' : undefined;
  }

  get #waitsForSpace(): boolean {
    return this.#spaceWait?.appliedIndex === this.#options.state.appliedIndex;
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
    const { core, state, findTarget } = this.#options;
    if (core.losses?.isContradicted !== true || state.isDropping || state.spool !== undefined) return;
    if (this.#keepsState && findTarget()?.mayDiverge === true) state.diverge();
    else {
      this.cancel();
      state.drop();
    }
  }

  /** Asks the leader from time to time for a state that is newer than the one here, unless a snapshot is in progress. */
  request(leader: NodeId, nowMs: number): void {
    if (nowMs < this.#nextRequestMs || this.isActive) return;
    this.#nextRequestMs = nowMs + REQUEST_INTERVAL_MS;
    const { host, logNumber } = this.#options;
    const writer = host.peers.beginMessage(leader, MESSAGE.snapshotRequest, logNumber);
    if (writer === undefined) return;
    writer.varint(this.#knownIndex);
    host.peers.endMessage(leader);
    host.driver.schedule();
  }

  receive(from: NodeId, body: Buffer): void {
    const message = decode(SNAPSHOT_MESSAGE, body);
    if (message.term < this.#options.core.status().term || this.#options.state.isDropping) return;
    const known = this.#findIncoming(from, message);
    if (message.kind === 'head') {
      if (known === undefined && !this.#options.state.isInstalling) this.#begin(from, message);
    } else if (known?.step === 'fetching') {
      if (message.kind === 'gone') this.cancel();
      else if (!this.#decide(known)) return;
    }
    const incoming = this.#findIncoming(from, message);
    // An answer to `gone` would only provoke another one.
    if (incoming !== undefined && message.kind !== 'gone') this.#acknowledge(incoming);
  }

  receiveEntries(from: NodeId, body: Buffer): void {
    if (this.#incoming?.from === from) this.#incoming.download?.receiveEntries(body);
  }

  #findIncoming(from: NodeId, { snapshotId }: SnapshotMessage): Incoming | undefined {
    const incoming = this.#incoming;
    return incoming?.from === from && incoming.snapshot.snapshotId === snapshotId ? incoming : undefined;
  }

  #begin(from: NodeId, snapshot: SnapshotHead): void {
    const { state, host, findTarget, listOtherMembers, replaceState } = this.#options;
    if (snapshot.baseIndex <= this.#knownIndex) {
      // This member is already at least as far, and says so. Otherwise the leader would repeat the snapshot instead of sending
      // entries.
      if (!state.isMissing) this.#sendAcknowledgement({ from, snapshot, step: 'installed' });
      return;
    }
    const target = findTarget();
    const nowMs = host.env.clock.monotonicMs();
    if (target === undefined || this.#spaceWait?.isSpaceFreed(target.host.spools) === true)
      this.#spaceWait = undefined;
    // Without an answer the sender gives up, and need not keep its log for this member.
    if (this.#spaceWait?.isRetryDue(snapshot.snapshotId, nowMs) === false) return;
    this.cancel();
    this.#begunAtMs = nowMs;
    this.#senderSeenMs = nowMs;
    const keepsState = this.#keepsState;
    if (keepsState) state.beginSpooling();
    else state.replace();
    if (target === undefined) replaceState(snapshot.metadata);
    const members = listOtherMembers(snapshot.configuration);
    const download =
      target && new SnapshotDownload(target, { ...this.#options, from, snapshot, members, keepsState });
    this.#incoming = { from, snapshot, step: 'fetching', download };
  }

  /** Drops a snapshot that is not decided. A state that was suspended for it is resumed. */
  cancel(): void {
    if (this.#incoming?.step !== 'fetching') return;
    this.#incoming.download?.cancel();
    this.#incoming = undefined;
    this.#options.state.endSpooling();
  }

  /** Returns false if the snapshot cannot be decided now. */
  #decide(incoming: Incoming): boolean {
    const { state, core } = this.#options;
    const { download, snapshot } = incoming;
    if (this.#getPhase(incoming) !== PHASE.fetched) return false;
    // The core must follow the sender before it can continue from the sender's entries.
    if (core.setRestoring !== undefined && core.status().term < snapshot.term) return false;
    if (download?.isOutdated === true) {
      this.cancel();
      return false;
    }
    invariant(
      state.isMissing && snapshot.term >= core.status().term,
      'a snapshot is decided in its term, over a state that has not moved',
    );
    state.replace();
    this.#spaceWait = undefined;
    incoming.step = 'decided';
    incoming.download = undefined;
    state.install(snapshot, download?.finish(), (isInstalled) => this.#end(isInstalled));
    return true;
  }

  #end(isInstalled: boolean): void {
    const incoming = this.#incoming;
    // A replay after a restart has no sender.
    if (incoming === undefined) return;
    invariant(incoming.step === 'decided', 'no snapshot begins while another one is installed');
    incoming.step = 'installed';
    if (isInstalled) this.#acknowledge(incoming);
    else this.#incoming = undefined;
  }

  /** Does the work of one loop iteration. It is also called in every tick. */
  advance(): void {
    if (!this.isActive) return;
    const nowMs = this.#options.host.env.clock.monotonicMs();
    if (this.#incoming?.step === 'fetching') this.#advanceDownload(this.#incoming, nowMs);
    this.#advanceReplay();
    const incoming = this.#incoming;
    if (incoming === undefined || incoming.step === 'installed') return;
    if (this.#getPhase(incoming) !== this.#reportedPhase || nowMs >= this.#nextKeepaliveMs)
      this.#acknowledge(incoming);
  }

  #advanceDownload({ from, snapshot, download }: Incoming, nowMs: number): void {
    const { host, core } = this.#options;
    if (host.peers.connected(from)) this.#senderSeenMs = nowMs;
    download?.advance(nowMs);
    if (download?.shortage !== undefined) this.#waitForSpace(download.shortage, snapshot, nowMs);
    // The log of a later leader may begin after this snapshot.
    const isAbandoned = snapshot.term < core.status().term || nowMs - this.#senderSeenMs > SENDER_TIMEOUT_MS;
    if (isAbandoned || download?.hasFailed === true) this.cancel();
  }

  #waitForSpace(shortage: SpaceShortage, { snapshotId }: SnapshotHead, nowMs: number): void {
    const { state, logNumber, findTarget } = this.#options;
    if (!this.#waitsForSpace) findTarget()?.host.spools.reportLackOfSpace(logNumber, shortage.sizeBytes);
    const retryAtMs = computeRetryTime(this.#begunAtMs, nowMs);
    this.#spaceWait = new SpaceWait(shortage, { snapshotId, appliedIndex: state.appliedIndex, retryAtMs });
  }

  #advanceReplay(): void {
    const { state, core, findTarget, wake } = this.#options;
    const decided = state.spoolToReplay;
    if (decided === undefined) return;
    const target = findTarget();
    invariant(target !== undefined, 'only a replica with data has a spool');
    const { host, machine } = target;
    this.#replay ??= new SpoolReplay({ host, core, machine, wake }, decided);
    const { spool } = this.#replay;
    const phase = this.#replay.advance();
    if (phase !== 'installed' && phase !== 'failed') return;
    this.#replay = undefined;
    state.endReplay(phase === 'installed');
    host.checkpointer.request(() => spool.remove());
    this.#end(phase === 'installed');
  }

  /** Removes the spool, because this node has left the group. */
  retire(): void {
    const { state, findTarget } = this.#options;
    this.cancel();
    if (state.spool !== undefined)
      (this.#replay?.spool ?? findTarget()?.host.spools.open(state.spool.name))?.remove();
  }

  #getPhase({ step, download }: Incoming): number {
    if (step === 'installed') return PHASE.durable;
    const isFetched = step === 'fetching' && (download === undefined || download.progress !== undefined);
    return isFetched ? PHASE.fetched : PHASE.fetching;
  }

  /** Reports the progress. Regular reports keep the leader from giving up while slots are fetched and written. */
  #acknowledge(incoming: Incoming): void {
    this.#nextKeepaliveMs = this.#options.host.env.clock.monotonicMs() + KEEPALIVE_MS;
    this.#reportedPhase = this.#getPhase(incoming);
    this.#sendAcknowledgement(incoming);
  }

  #sendAcknowledgement(incoming: Incoming): void {
    const { host, logNumber } = this.#options;
    const { from, snapshot, download } = incoming;
    const writer = host.peers.beginMessage(from, MESSAGE.snapshotAcknowledgement, logNumber);
    if (writer === undefined) return;
    const progress = download?.progress ?? { reflectsIndex: 0, lackedSlots: 0 };
    const phase = this.#getPhase(incoming);
    SNAPSHOT_ACKNOWLEDGEMENT.write(writer, { snapshotId: snapshot.snapshotId, phase, ...progress });
    host.peers.endMessage(from);
    host.driver.schedule();
  }
}
