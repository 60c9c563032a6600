/** Watches the master for a Sentinel, and moves its clients to the next one without repeating their writes. */
import { getVoters, type NodeDescription } from '../../../cluster/map.js';
import type { NodeServer } from '../../../node/types.js';
import type { ClientSession } from '../session/session.js';
import { Announcer, type AnnouncerHost } from './announcer.js';
import { type DrainOptions, WriteDrain } from './drain.js';
import type { MasterSwitch } from './master-switch.js';
import { SentinelPeers } from './peers.js';
import { WriteHolds } from './write-holds.js';

/** A client subscribes within this time after its look-up. */
const SUBSCRIBE_MS = 100;
/** A handover, and the stop of a master up to its handover, take less than this. */
const HANDOVER_MS = 3000;
/** For this long after a switch, a look-up asks whether the former master is still being drained. */
const JOINING_MS = 120_000;
/** A node of 0.9 would hold its writes at each of those look-ups. */
const JOINING_LEVEL = 6;
/** A master that is cut off closes its connections after this time at the earliest (`node/isolation.ts`). */
const CUT_OFF_MS = 1500;
/** With the wait for an election, the timeout stays below the second that clients give a Sentinel. A slower drain sends them to the next. */
const LOOKUP_DRAIN: DrainOptions = { timeoutMs: 500, leaveMs: 1000, includesOthers: false };

export class Handovers {
  readonly peers: SentinelPeers;
  readonly #node: NodeServer;
  readonly #holds: WriteHolds;
  readonly #announcers: readonly Announcer[];
  readonly #leaving = new Set<WriteDrain>();
  /** The look-ups that wait for a drain. A connection has at most one. */
  readonly #lookups = new Map<WriteDrain, () => void>();
  /** The last master that this node has known, with its group and the last tick at which it was the master. */
  #master: NodeDescription | undefined;
  #masterStart: number | undefined;
  #group = 0;
  #seenAtMs = 0;
  #closedAtMs = -Infinity;
  #namedAtMs = -Infinity;
  #hasFailedLookup = false;
  /** Whether the master was silent when it last had a link. Such a link ends by a timeout, which does not show that the process has ended. */
  #wasSilent = false;
  #lastSwitch: MasterSwitch | undefined;

  constructor(node: NodeServer, sessions: AnnouncerHost['sessions'], publish: AnnouncerHost['publish']) {
    this.#node = node;
    this.#holds = new WriteHolds(sessions);
    this.peers = new SentinelPeers(node, this.#holds, (id) => {
      const nowMs = node.status.lateWrites.checkClock();
      if (id === this.#master?.id) this.#closedAtMs = nowMs;
      if (id === this.#lastSwitch?.from.id) this.#lastSwitch.dismissedAtMs ??= nowMs;
    });
    const host = { peers: this.peers, sessions, leaving: this.#leaving, publish };
    this.#announcers = [new Announcer(host, 'ioredis'), new Announcer(host, 'others')];
  }

  /** Records the master that a client was told. */
  noteLookup(master: NodeDescription | undefined): void {
    if (master === undefined) this.#hasFailedLookup = true;
    else this.#namedAtMs = this.#node.status.lateWrites.checkClock();
  }

  /** Called while this node has no majority. The master may have none either, and has then closed its connections. */
  noteCutOff(nowMs: number): void {
    this.#closedAtMs = nowMs;
    for (const announcer of this.#announcers) announcer.noteDismissal(nowMs);
  }

  /** Called with the current master and the group that it leads, before any client learns of it. */
  noteMaster(master: NodeDescription, group: number, nowMs: number): void {
    const { status } = this.#node;
    // A restart has closed the master's connections, also if no tick has found its link down.
    if (this.#master !== undefined && status.getPeerStart(this.#master) !== this.#masterStart)
      this.#closedAtMs = nowMs;
    if (this.#master !== undefined && this.#master.resp !== master.resp)
      this.#switch(this.#master, master, nowMs);
    this.#master = master;
    this.peers.masters.add(master.id);
    this.#masterStart = status.getPeerStart(master);
    this.#group = group;
    this.#seenAtMs = nowMs;
    this.#hasFailedLookup = false;
    this.#wasSilent = false;
  }

  #switch(from: NodeDescription, to: NodeDescription, nowMs: number): void {
    const { id: self, status } = this.#node;
    const group = status.map()?.groups.find(({ id }) => id === this.#group);
    const gotHeartbeats = group !== undefined && getVoters(group).includes(self);
    const mayBeCutOff = this.#hasFailedLookup && status.isolation.measureSilence(from.id) >= CUT_OFF_MS;
    const change = {
      from,
      to,
      atMs: nowMs,
      expectedSinceMs: gotHeartbeats ? -Infinity : nowMs,
      subscribedAtMs: this.#namedAtMs + SUBSCRIBE_MS,
      mayHang: this.#wasSilent || (mayBeCutOff && status.peerConnected(from.id)),
      dismissedAtMs: mayBeCutOff || this.#closedAtMs >= this.#seenAtMs - HANDOVER_MS ? nowMs : undefined,
    };
    this.#closedAtMs = -Infinity;
    this.#lastSwitch = change;
    this.peers.send(from.id, { about: 'ping' });
    for (const announcer of this.#announcers) announcer.add(change);
  }

  /** Resolves when a client may leave the former master. node-redis does so after any look-up, also without an event. */
  async awaitDrain(client: ClientSession): Promise<void> {
    const change = this.#lastSwitch;
    const startMs = this.#node.status.lateWrites.checkClock();
    // It opens a connection for each look-up. A client that polls on a lasting one must not keep writes held.
    if (change === undefined || client.hasUsedData || client.hasDescribedMaster) return;
    const ageMs = startMs - change.atMs;
    // A client that has given up a slow drain at another Sentinel comes here next.
    const joins = ageMs >= HANDOVER_MS && !this.#announcers.some(({ isDraining }) => isDraining);
    if (joins && (ageMs >= JOINING_MS || this.#node.status.level.inUse < JOINING_LEVEL)) return;
    const drain = new WriteDrain(this.peers, change, { ...LOOKUP_DRAIN, joins });
    await new Promise<void>((resolve) => {
      this.#lookups.set(drain, resolve);
      this.#pollLookup(drain, startMs, 0);
    });
  }

  #pollLookup(drain: WriteDrain, nowMs: number, lateMs: number): void {
    if (!drain.poll(nowMs, lateMs)) return;
    // node-redis closes the look-up's connection before it leaves the master, so that close must not end the hold.
    drain.releaseAfter(LOOKUP_DRAIN.leaveMs);
    this.#lookups.get(drain)?.();
    this.#lookups.delete(drain);
  }

  tick(nowMs: number, lateMs: number, hasMaster: boolean): void {
    if (!hasMaster && this.#master !== undefined) this.#probe(this.#master.id, nowMs, lateMs);
    for (const announcer of this.#announcers) announcer.tick(nowMs, lateMs, hasMaster);
    for (const drain of this.#lookups.keys()) this.#pollLookup(drain, nowMs, lateMs);
    for (const drain of this.#leaving) if (drain.checkLeft(nowMs)) this.#leaving.delete(drain);
    this.#holds.tick(nowMs);
  }

  /** During an election the former master sends no heartbeats, and must not count as silent for that. */
  #probe(master: string, nowMs: number, lateMs: number): void {
    const { status } = this.#node;
    if (!status.peerConnected(master)) {
      this.#closedAtMs = nowMs;
      return;
    }
    const absentMs = nowMs - this.#seenAtMs;
    this.#wasSilent = Math.min(status.isolation.measureSilence(master), absentMs) - lateMs >= CUT_OFF_MS;
    if (absentMs < HANDOVER_MS) this.peers.send(master, { about: 'ping' });
  }
}
