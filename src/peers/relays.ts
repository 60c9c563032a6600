/**
 * Routes around broken links. When two nodes cannot reach each other, their frames go through a third one that reaches both. To
 * all layers above the link seems to work, so the group of such a node keeps all its members.
 *
 * Each node tells its peers which nodes it hears, twice a second, or once while it is idle. A link is healthy when the other side
 * reports that it hears this node.
 *
 * Invariants:
 * - a frame takes one detour at most: a relay passes it only to its target, over a link of its own, or drops it;
 * - a relay's queue for each target is bounded, and frames that do not fit are lost, like any others.
 */
import { ByteReader } from '../base/encoding/bytes.js';
import { type Codec, decode, encode, flag, listOf, record, text } from '../base/encoding/codec.js';
import { LIMITS } from '../base/limits.js';
import type { Link } from '../env/env.js';
import { findNextIdleReportMs } from '../protocol/heartbeat-schedule.js';
import type { NodeId } from '../protocol/log-core.js';
import { type FrameHeader, MESSAGE, tryDecodeHeader } from './frame.js';
import { ChunkAssembler, PeerOutbox } from './outbox.js';
import type { Peer } from './peer.js';

const REPORT_INTERVAL_MS = 500;
/** A link is healthy for this time after the other side has reported that it hears this node. */
const HEALTHY_MS = 2000;
/** A detour is taken only after this much silence, by which time no node still reports a dead process as reachable. */
const DETOUR_AFTER_MS = 3000;

/** The parts of a peer that are needed here. */
type LinkedPeer = Pick<Peer, 'id' | 'address' | 'open' | 'link' | 'outbox' | 'detour' | 'isUsed'>;

/** A peer's latest report about its links. */
interface ReachReport {
  readonly encoded: Buffer;
  /** The nodes that the peer reaches in both directions. */
  readonly nodes: ReadonlySet<NodeId>;
  readonly hearsUs: boolean;
}

const NO_REACH: ReachReport = { encoded: Buffer.alloc(0), nodes: new Set(), hearsUs: false };

/** The nodes that the sender of a `reach` message hears. `isHealthy` is true if that node hears the sender too. */
const heardNodes: Codec<readonly { readonly node: NodeId; readonly isHealthy: boolean }[]> = listOf(
  record({ node: text, isHealthy: flag }),
);

function decodeReach(body: Buffer, self: NodeId): ReachReport {
  const nodes = new Set<NodeId>();
  let hearsUs = false;
  for (const { node, isHealthy } of decode(heardNodes, body)) {
    if (node === self) hearsUs = true;
    else if (isHealthy) nodes.add(node);
  }
  // The frame's buffer will be reused.
  return { encoded: Buffer.from(body), nodes, hearsUs };
}

/** The known state of the link to one peer. */
interface LinkState {
  readonly peer: LinkedPeer;
  readonly assembler: ChunkAssembler;
  heardAtMs: number;
  healthyAtMs: number;
  /** Bytes sent to it so far, and when the link last accepted data from a long queue. */
  sentBytes: number;
  movedAtMs: number;
  reach: ReachReport;
  /** When the `reach` report arrived. */
  reportedAtMs: number;
  /** When the link was last seen to work, noted at the moment when it looked broken. */
  suspectedSinceMs: number | undefined;
  detour: Detour | undefined;
  /** When a frame of the peer last arrived through a relay. */
  relayedAtMs: number;
}

export interface RelaysHost {
  readonly self: NodeId;
  monotonicMs(): number;
  header(): FrameHeader;
  /** Returns whether this node is idle. If absent, it never is. */
  isIdle?(): boolean;
  /** Returns whether a link to this peer is needed. */
  needs(peer: LinkedPeer): boolean;
  /** A frame has arrived by a detour, over this link. */
  receive(frame: Buffer, link: Link, assembler: ChunkAssembler): void;
  /**
   * The route to this peer has changed, so messages sent to it may be lost. `relay` is the node in between, or undefined for a
   * direct link.
   */
  rerouted(peer: NodeId, relay: NodeId | undefined): void;
  /** The peer has taken its detour after this node, so its responses to what came by the detour may be lost. */
  followed(peer: NodeId): void;
}

/** The link to a peer through another one. */
class Detour implements Link {
  readonly remoteAddress: string;
  readonly relay: LinkedPeer;
  readonly #target: NodeId;
  isFull = false;
  /** Whether the target still sends over its direct link. */
  awaitsTarget: boolean;

  constructor(target: NodeId, relay: LinkedPeer, awaitsTarget: boolean) {
    this.awaitsTarget = awaitsTarget;
    this.#target = target;
    this.relay = relay;
    this.remoteAddress = relay.address;
  }

  send(frame: Uint8Array): boolean {
    const { outbox } = this.relay;
    sendRelayed(outbox, [
      encode(text, this.#target),
      Buffer.from(frame.buffer, frame.byteOffset, frame.length),
    ]);
    this.isFull = outbox.queuedBytes > LIMITS.peerHighWaterBytes;
    return !this.isFull;
  }

  close(): void {
    // A relayed link has no queue of its own, so there is nothing to close.
  }
}

function sendRelayed(outbox: PeerOutbox, parts: readonly Buffer[]): void {
  outbox.sendLarge(MESSAGE.relay, 0, parts);
  outbox.flush();
}

export class Relays {
  readonly #host: RelaysHost;
  readonly #linkStates = new Map<NodeId, LinkState>();
  #nextReportMs = 0;
  /** The links that had a detour after the latest check. */
  #detoured: readonly LinkState[] = [];

  constructor(host: RelaysHost) {
    this.#host = host;
  }

  add(peer: LinkedPeer): void {
    const nowMs = this.#host.monotonicMs();
    this.#linkStates.set(peer.id, {
      peer,
      assembler: new ChunkAssembler(),
      heardAtMs: nowMs,
      healthyAtMs: nowMs,
      sentBytes: 0,
      movedAtMs: Number.NEGATIVE_INFINITY,
      reach: NO_REACH,
      reportedAtMs: Number.NEGATIVE_INFINITY,
      suspectedSinceMs: undefined,
      detour: undefined,
      relayedAtMs: Number.NEGATIVE_INFINITY,
    });
  }

  remove(id: NodeId): void {
    this.#linkStates.delete(id);
  }

  /** Returns the address of the relay through which a peer is reached, or undefined for a direct link. */
  getRelayAddress(id: NodeId): string | undefined {
    return this.#linkStates.get(id)?.detour?.relay.address;
  }

  /** Ends the detour to a peer whose link has opened or is no longer needed. Returns whether there was a detour. */
  endDetour(id: NodeId): boolean {
    const state = this.#linkStates.get(id);
    if (state === undefined) return false;
    state.healthyAtMs = this.#host.monotonicMs();
    const hadDetour = state.detour !== undefined;
    state.detour = undefined;
    return hadDetour;
  }

  /** A frame has arrived directly from this peer. */
  heard(id: NodeId): void {
    const state = this.#linkStates.get(id);
    if (state !== undefined) state.heardAtMs = this.#host.monotonicMs();
  }

  receiveReach(from: NodeId, body: Buffer): void {
    const state = this.#linkStates.get(from);
    if (state === undefined) return;
    // Each node gets reports from all others about all others, and they are mostly unchanged.
    if (!state.reach.encoded.equals(body)) state.reach = decodeReach(body, this.#host.self);
    state.reportedAtMs = this.#host.monotonicMs();
    if (state.reach.hearsUs) state.healthyAtMs = state.reportedAtMs;
  }

  /** Handles a frame for which this node is the target or the relay. */
  receive(from: NodeId, link: Link, body: Buffer): void {
    const reader = new ByteReader(body);
    const target = reader.string();
    if (target === this.#host.self) {
      this.#deliver(reader.raw(reader.remainingBytes), link);
      return;
    }
    const state = this.#linkStates.get(target);
    if (state === undefined || target === from || !state.peer.open || state.detour !== undefined) return;
    const { outbox } = state.peer;
    state.peer.isUsed = true;
    if (outbox.queuedBytes + body.length <= LIMITS.maxRelayedBytes) sendRelayed(outbox, [body]);
  }

  #deliver(frame: Buffer, link: Link): void {
    const sender = this.#linkStates.get(tryDecodeHeader(frame)?.from ?? '');
    if (sender === undefined) return;
    sender.relayedAtMs = this.#host.monotonicMs();
    this.#host.receive(frame, link, sender.assembler);
    if (sender.detour?.awaitsTarget !== true) return;
    sender.detour.awaitsTarget = false;
    this.#host.followed(sender.peer.id);
  }

  tick(nowMs: number): void {
    for (const { peer, detour } of this.#detoured) {
      if (detour?.isFull !== true || detour.relay.outbox.queuedBytes > LIMITS.peerHighWaterBytes / 2)
        continue;
      detour.isFull = false;
      peer.outbox.onDrain();
    }
    if (nowMs < this.#nextReportMs) return;
    this.#nextReportMs =
      this.#host.isIdle?.() === true ? findNextIdleReportMs(nowMs) : nowMs + REPORT_INTERVAL_MS;
    this.#sendReports(nowMs);
    for (const state of this.#linkStates.values()) this.#choose(state, nowMs);
    this.#detoured = [...this.#linkStates.values()].filter(({ detour }) => detour !== undefined);
  }

  #isHealthy({ peer, healthyAtMs }: LinkState, nowMs: number): boolean {
    return peer.open && nowMs - healthyAtMs < HEALTHY_MS;
  }

  #encodeReach(nowMs: number): Buffer {
    const heard = [...this.#linkStates.values()].filter(({ heardAtMs }) => nowMs - heardAtMs < HEALTHY_MS);
    return encode(
      heardNodes,
      heard.map((state) => ({ node: state.peer.id, isHealthy: this.#isHealthy(state, nowMs) })),
    );
  }

  /**
   * Sends the `reach` report to all peers. It goes over the direct link even during a detour, so that both sides notice when that
   * link works again.
   */
  #sendReports(nowMs: number): void {
    const reach = this.#encodeReach(nowMs);
    for (const { peer, detour } of this.#linkStates.values()) {
      const { link } = peer;
      if (!peer.open || link === undefined) continue;
      const isDirect = detour === undefined && peer.outbox.connected;
      const outbox = isDirect ? peer.outbox : new PeerOutbox(() => this.#host.header());
      if (!isDirect) outbox.attach(link);
      outbox.begin(MESSAGE.reach, 0).raw(reach);
      outbox.end();
      // On a direct link, the report goes out with this loop iteration's other messages for the peer.
      if (!isDirect) outbox.flush();
    }
  }

  /**
   * Counts a link as working while it keeps accepting chunks of a large message, however late the other side's report is: TCP
   * would stop sending without acknowledgements. A detour would lose all queued messages, and large ones would start over.
   */
  #noteMoving(state: LinkState, nowMs: number): void {
    const { bytesSent, queuedBytes } = state.peer.outbox;
    const isLong = queuedBytes > LIMITS.maxFrameBytes;
    if (state.detour === undefined && isLong && bytesSent > state.sentBytes) state.movedAtMs = nowMs;
    state.sentBytes = bytesSent;
  }

  #choose(state: LinkState, nowMs: number): void {
    const { peer, detour } = state;
    this.#noteMoving(state, nowMs);
    // The other side may already have closed its own link.
    if (!this.#host.needs(peer)) state.healthyAtMs = nowMs;
    // While frames arrive from a peer that hears this node its next report may be late: it is queued behind everything that the
    // peer has sent.
    const heardAtMs = state.reach.hearsUs ? state.heardAtMs : Number.NEGATIVE_INFINITY;
    const workedAtMs = Math.max(state.healthyAtMs, state.movedAtMs, heardAtMs);
    const isSilent = nowMs - workedAtMs >= DETOUR_AFTER_MS;
    // Two observations are needed: when this node itself was blocked, messages from the others are still unread.
    const isBroken = isSilent && state.suspectedSinceMs === workedAtMs;
    state.suspectedSinceMs = isSilent ? workedAtMs : undefined;
    const relay = isBroken ? this.#relayTo(state, nowMs) : undefined;
    if (relay === detour?.relay) return;
    const awaitsTarget = nowMs - state.relayedAtMs >= HEALTHY_MS;
    state.detour = relay === undefined ? undefined : new Detour(peer.id, relay, awaitsTarget);
    peer.detour(state.detour);
    this.#host.rerouted(peer.id, relay?.id);
  }

  /**
   * Picks a relay that reaches the target, keeping the current one for as long as it does. Reports from before the link fell
   * silent prove nothing: a node that is blocked for a moment is silent to all peers.
   */
  #relayTo({ peer: target, detour, healthyAtMs }: LinkState, nowMs: number): LinkedPeer | undefined {
    let found: LinkedPeer | undefined;
    for (const state of this.#linkStates.values()) {
      if (state.peer === target || !this.#isHealthy(state, nowMs) || !state.reach.nodes.has(target.id))
        continue;
      if (state.reportedAtMs - healthyAtMs < DETOUR_AFTER_MS) continue;
      if (state.peer === detour?.relay) return state.peer;
      found ??= state.peer;
    }
    return found;
  }
}
