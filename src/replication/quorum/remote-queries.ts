/**
 * Reads over many keys of an eventual bucket (SCAN, KEYS, DBSIZE, lists) for a node that holds none of the group's slots. It asks
 * a replica, which answers from its own records.
 *
 * Invariants:
 * - every query ends, with a reply or after its deadline;
 * - the queries sent to a peer are abandoned when it restarts;
 * - the number of queries in flight is limited.
 */
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import {
  buffer,
  type Codec,
  decode,
  fromLevel,
  listOf,
  record,
  u32,
  varint,
} from '../../base/encoding/codec.js';
import { LIMITS } from '../../base/limits.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { commandById } from '../../commands/registry.js';
import type { Env } from '../../env/env.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { encodeInParts, readReply, writeReply } from '../../keyspace/reply-codec.js';
import { ANSWER_TOO_LARGE, isLongerThan } from '../../keyspace/reply-parts.js';
import { MESSAGE } from '../../peers/frame.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import { countIdsFrom, PeerRequests } from '../../peers/peer-requests.js';
import type { NodeId } from '../../protocol/log-core.js';

export interface RegionRead {
  readonly bucketId: number;
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
  /** Says which slots the coordinator's map has in the region. It is not sent below level 6. */
  readonly slotsDigest: number | undefined;
}

export interface RemoteQuery extends RegionRead {
  /** Called once. An undefined reply means that this peer did not answer, but another one may. */
  onReply(reply: Reply | undefined): void;
}

interface PendingQuery {
  readonly to: NodeId;
  readonly remoteQuery: RemoteQuery;
  readonly group: number;
}

/** The wire format of a query. The response consists of its id and a reply (`reply-codec.ts`). */
interface Query {
  readonly id: number;
  readonly bucketId: number;
  readonly commandId: number;
  readonly args: readonly Buffer[];
  readonly slotsDigest: number | undefined;
}

const query: Codec<Query> = record({
  id: varint,
  bucketId: varint,
  commandId: varint,
  args: listOf(buffer),
  slotsDigest: fromLevel(6, u32),
});

export interface RemoteQueriesHost {
  readonly env: Env;
  readonly peers: Pick<PeerHub, 'beginMessage' | 'endMessage' | 'queuedBytes' | 'sendLarge'>;
  /** How long a query waits for its reply. */
  readonly timeoutMs: number;
  /** Called when a message was written to an outbox. */
  scheduleFlush(): void;
  /** Executes a peer's query on the records of this node. */
  serve(region: number, read: RegionRead, from: NodeId): Reply;
}

export class RemoteQueries {
  readonly #host: RemoteQueriesHost;
  readonly #requests: PeerRequests<PendingQuery>;

  constructor(host: RemoteQueriesHost) {
    this.#host = host;
    this.#requests = new PeerRequests({
      clock: host.env.clock.running,
      nextId: countIdsFrom(host.env.random.integer(2 ** 32)),
      send: (id, pending) => this.#write(id, pending),
      onFailure: ({ remoteQuery }, failure) =>
        remoteQuery.onReply(
          failure === 'stopped' ? ErrorReply.of('SHUTTING_DOWN', 'the node is stopping') : undefined,
        ),
    });
  }

  send(to: NodeId, group: number, remoteQuery: RemoteQuery): void {
    if (this.#requests.size >= LIMITS.maxInflightRequestsPerGroup) {
      remoteQuery.onReply(ErrorReply.of('OVERLOADED', 'too many requests are in progress'));
      return;
    }
    this.#requests.start({ to, group, remoteQuery }, this.#host.timeoutMs, to);
  }

  #write(id: number, { to, group, remoteQuery }: PendingQuery): boolean {
    const writer = this.#host.peers.beginMessage(to, MESSAGE.query, group);
    if (writer === undefined) return false;
    const { bucketId, definition, args, slotsDigest } = remoteQuery;
    query.write(writer, { id, bucketId, commandId: definition.id, args, slotsDigest });
    if (!this.#host.peers.endMessage(to)) return false;
    this.#host.scheduleFlush();
    return true;
  }

  /** Handles a peer's query. */
  receive(from: NodeId, group: number, body: Buffer): void {
    const received = decode(query, body);
    this.#sendReply(from, group, received.id, this.#replyTo(from, group, received));
    this.#host.scheduleFlush();
  }

  #sendReply(to: NodeId, group: number, id: number, reply: Reply): void {
    const { peers } = this.#host;
    if (isLongerThan(reply, LIMITS.maxFrameBytes)) {
      const header = new ByteWriter(64);
      header.varint(id);
      const parts = encodeInParts(header, reply, LIMITS.maxForwardedResponseBytes, false);
      if (parts === undefined) this.#sendReply(to, group, id, ANSWER_TOO_LARGE);
      else peers.sendLarge(to, MESSAGE.queryReply, group, parts, false);
      return;
    }
    const writer = peers.beginMessage(to, MESSAGE.queryReply, group);
    if (writer === undefined) return;
    writer.varint(id);
    writeReply(writer, reply);
    peers.endMessage(to, false);
  }

  #replyTo(from: NodeId, group: number, { bucketId, commandId, args, slotsDigest }: Query): Reply {
    const definition = commandById(commandId);
    // A node of a newer version may know more commands. Writes are never sent as queries.
    if (definition === undefined || definition.isWrite)
      return ErrorReply.of('NOT_SUPPORTED', 'the node asked does not know the command');
    if (this.#host.peers.queuedBytes(from) > LIMITS.maxPeerResponseBytes)
      return ErrorReply.of('OVERLOADED', 'too many answers wait for this node');
    return this.#host.serve(group, { bucketId, definition, args, slotsDigest }, from);
  }

  /** Handles a peer's reply. */
  receiveReply(from: NodeId, body: Buffer): void {
    const reader = new ByteReader(body);
    const id = reader.varint();
    if (this.#requests.find(id, from) === undefined) return;
    const reply = readReply(reader);
    reader.end();
    this.#requests.take(id)?.remoteQuery.onReply(reply);
  }

  /** Called when queries to this peer may be lost. */
  peerReset(peer: NodeId): void {
    this.#requests.peerReset(peer);
  }

  tick(nowMs: number): void {
    this.#requests.tick(this.#host.env.clock.running.at(nowMs));
  }

  /** Fails all queries in flight. No new ones may follow. */
  stop(): void {
    this.#requests.stop();
  }
}
