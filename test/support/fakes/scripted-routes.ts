/** The routes of node n1 among scripted links and a scripted replica, which record each attempt of a request. */
import { ByteReader, ByteWriter } from '../../../src/base/encoding/bytes.js';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { commandById } from '../../../src/commands/registry.js';
import { ErrorReply } from '../../../src/keyspace/reply.js';
import type { RequestId } from '../../../src/keyspace/types.js';
import type { PeerHub } from '../../../src/peers/peer-hub.js';
import { AbandonedRequests } from '../../../src/replication/abandoned-requests.js';
import type { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import type { PendingRequest } from '../../../src/replication/log/replica/pending.js';
import { LogRoute, type RouteGroups } from '../../../src/replication/log/routing/log-route.js';
import type { ReadPosition } from '../../../src/replication/read-position.js';
import type { Request } from '../../../src/replication/request.js';
import { bucketOf, bytes, command, plain } from '../nodes/test-machine.js';
import { ManualClock } from './manual-env.js';
import { routeGroups } from './route-groups.js';

export const CLIENT_SESSION: RequestId = { session: '00000000000000c1', sequence: 7, acknowledgedBelow: 6 };

/** The request is a command and its arguments, with spaces between them. `replies` gets values, and the codes of errors. */
export function createRequest(line: string, changes: Partial<Request> = {}) {
  const [name = '', ...args] = line.split(' ');
  const replies: unknown[] = [];
  const positions: (ReadPosition | undefined)[] = [];
  const request: Request = {
    definition: command(name),
    bucket: bucketOf(0),
    args: args.map(bytes),
    completion: {
      complete: (reply, position) => {
        replies.push(reply instanceof ErrorReply ? reply.code : plain(reply));
        positions.push(position);
      },
    },
    consistency: 'linearizable',
    ordered: false,
    session: undefined,
    ...changes,
  };
  return { request, replies, positions };
}

/** Decodes the format of `forwarding.ts`. */
function decodeAttempt(to: string, body: Buffer) {
  const reader = new ByteReader(body);
  const [sequence, acknowledgedBelow, flags] = [reader.varint(), reader.varint(), reader.u8()];
  const optional = <Field>(flag: number, read: () => Field) => ((flags & flag) === 0 ? undefined : read());
  const fields = {
    throughLog: (flags & 1) !== 0,
    session: optional(2, () => ({
      session: reader.string(),
      sequence: reader.varint(),
      acknowledgedBelow: reader.varint(),
    })),
    slotsTag: optional(8, () => reader.u32()),
    clientBehindMs: optional(16, () => reader.f64()),
    predecessor: optional(64, () => reader.varint()),
    followedTerm: optional(32, () => reader.varint()),
    bucketId: reader.varint(),
  };
  const { name } = commandById(reader.varint())!;
  const args = Array.from({ length: reader.varint() }, () => reader.bytes());
  return { to, sequence, acknowledgedBelow, ...fields, line: [name, ...args].join(' ') };
}

type Attempt = Pick<ReturnType<typeof decodeAttempt>, 'to' | 'line'> &
  Partial<ReturnType<typeof decodeAttempt>> & { readonly local?: PendingRequest };

export class ScriptedRoutes {
  readonly clock = new ManualClock();
  readonly level = { inUse: HIGHEST_LEVEL };
  /** The state of the links to all peers. */
  readonly link = { isConnected: true, isFull: false, queuedBytes: 0, silentMs: 0 };
  readonly busyNodes = new Set<string>();
  /** The nodes that were told that a request is abandoned. */
  readonly abandonedAt: string[] = [];
  /** The routes of slots that have moved. */
  readonly moved = new Map<number, LogRoute>();
  readonly groups: RouteGroups;
  readonly route: LogRoute;
  hasReplica = false;
  hasRecentScripts = false;
  backlogBytes = 0;
  clusterOffsetMs = 0;
  /** The number of loop iterations that were requested, in which messages leave. */
  wakeUps = 0;
  readonly #attempts: Attempt[] = [];
  readonly #writer = new ByteWriter(64);

  constructor(leader: string | null = 'n2') {
    const { host, ...parts } = routeGroups({ peers: this.#createPeers(), clock: this.clock });
    const replica = this.#createReplica();
    const abandoned = new AbandonedRequests('', { sendMessage: (to) => this.abandonedAt.push(to) > 0 });
    this.groups = {
      ...parts,
      host: {
        ...host,
        level: this.level,
        time: { at: (monotonicMs) => monotonicMs + this.clusterOffsetMs },
        clientClock: { behindClusterMs: () => 250 },
        driver: { schedule: () => void this.wakeUps++ },
        busy: { delaysRequests: (node) => this.busyNodes.has(node), abandoned },
        leaders: { of: () => this.route.leader },
      },
      member: () => (this.hasReplica ? replica : undefined),
      routeOfSlot: (slot) => this.moved.get(slot) ?? this.route,
    };
    this.route = new LogRoute(1, this.groups);
    this.route.noteLeader(leader ?? undefined, 1);
    this.tick(0);
  }

  #createPeers(): PeerHub {
    const send = (to: string, body: Buffer): boolean =>
      this.link.isConnected && !this.link.isFull && this.#attempts.push(decodeAttempt(to, body)) > 0;
    const peers: Partial<PeerHub> = {
      boot: '0123456789abcdef',
      connected: () => this.link.isConnected,
      silentMs: () => this.link.silentMs,
      queuedBytes: () => this.link.queuedBytes,
      beginMessage: () => (this.link.isConnected ? this.#writer : undefined),
      endMessage: (to) => send(to, this.#writer.take()),
      sendLarge: (to, _kind, _group, parts) => send(to, Buffer.concat(parts)),
    };
    return peers as PeerHub;
  }

  #createReplica(): DataReplica {
    const record = (to: string, local: PendingRequest): void =>
      void this.#attempts.push({ to, line: [local.definition.name, ...local.args].join(' '), local });
    const reads: Partial<DataReplica['reads']> = {
      readStale: (request: PendingRequest) => record('n1 stale', request),
      enqueueFollowerRead: (request: PendingRequest) => record('n1 follower', request),
      readRecent: (request: PendingRequest, ageMs: number) => record(`n1 within ${ageMs}`, request),
      getFollowedTerm: () => 9,
    };
    const replica: Partial<DataReplica> = {
      enqueue: (request: PendingRequest) => record('n1', request),
      noteScript: () => {
        this.hasRecentScripts = true;
      },
      hasRecentScripts: () => this.hasRecentScripts,
      reads: reads as DataReplica['reads'],
    };
    Object.defineProperty(replica, 'backlogBytes', { get: () => this.backlogBytes });
    return replica as DataReplica;
  }

  /** Returns the replies, which arrive later. */
  submit(line: string, changes: Partial<Request> = {}): unknown[] {
    const { request, replies } = createRequest(line, changes);
    this.route.submit(request);
    return replies;
  }

  /** Returns the attempts since the last call. */
  takeAttempts(): Attempt[] {
    return this.#attempts.splice(0);
  }

  /** Returns the receiver and the request of each attempt since the last call. */
  takeLines(): string[] {
    return this.takeAttempts().map(({ to, line }) => `${to}: ${line}`);
  }

  /** Gives a slot to another group, whose leader is n3. */
  moveSlot(slot: number): LogRoute {
    const target = new LogRoute(2, this.groups);
    target.noteLeader('n3', 1);
    this.moved.set(slot, target);
    this.route.followSlots();
    return target;
  }

  tick(passedMs = 20): void {
    this.clock.advance(passedMs);
    for (const route of [this.route, ...this.moved.values()]) route.tick(this.clock.nowMs);
  }

  /** Lets time pass in which the node does not run. */
  stall(stalledMs: number): void {
    // A tick may be 100 ms late.
    this.clock.running.planTick(this.clock.nowMs);
    this.clock.advance(100 + stalledMs);
    this.clock.running.planTick(Number.POSITIVE_INFINITY);
    this.tick(0);
  }

  /** Ticks each second, and returns the time until a reply arrives. */
  measureWait(replies: readonly unknown[]): number {
    let waitedMs = 0;
    for (; replies.length === 0 && waitedMs < 300_000; waitedMs += 1000) this.tick(1000);
    return waitedMs;
  }
}
