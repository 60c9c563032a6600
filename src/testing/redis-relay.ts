/**
 * A Redis client's connection to a test store. The node serves a stream in memory instead of the socket, so that the connection
 * outlives a reset: a client that had to reconnect would report errors, and repeat its blocked commands in the next test.
 */

import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { ServerState } from '../api/resp/server-state.js';
import type { ClientSession } from '../api/resp/session/session.js';
import { ClientSubscriptions } from '../api/resp/session/subscriptions.js';
import { PushReply } from '../keyspace/reply.js';
import { SUBSCRIPTION_KINDS } from '../services/pubsub/subscriptions.js';
import type { TestNodeProcess } from './node-process.js';

const LINE_FEED = 10;

/** Moves all subscriptions without a reply, so that the client notices nothing. */
function moveSubscriptions(from: ClientSession, to: ClientSession, server: ServerState): void {
  for (const kind of SUBSCRIPTION_KINDS) {
    const ended = from.subscriptions?.unsubscribe(kind, []);
    if (!(ended instanceof PushReply)) continue;
    const names = ended.messages.map(([, name]) => name).filter((name) => Buffer.isBuffer(name));
    to.subscriptions ??= new ClientSubscriptions(to, server);
    void server.node.data.channels.events.follow(kind, names);
    to.subscriptions.subscribe(kind, names);
  }
}

export class RedisRelay {
  /** Undefined if the client connected to the port that leads to any node. */
  readonly nodeId: string | undefined;
  readonly #socket: Socket;
  #stream: Duplex | undefined;
  #process: TestNodeProcess | undefined;
  #session: ClientSession | undefined;
  #isHeld = false;
  #isMidRequest = false;

  constructor(socket: Socket, nodeId: string | undefined) {
    this.nodeId = nodeId;
    this.#socket = socket;
    socket.on('data', (chunk: Buffer) => {
      this.#isMidRequest = chunk.at(-1) !== LINE_FEED;
      if (this.#stream?.push(chunk) === false) socket.pause();
    });
    socket.on('end', () => this.#stream?.push(null));
    // The error does not matter, because `close` follows.
    socket.on('error', () => undefined);
    socket.on('close', () => this.#stream?.destroy());
  }

  isServedBy(id: string): boolean {
    return this.#process?.node.id === id;
  }

  /** Connects the client to a node, with the settings that it had at the previous one. Without a node the connection is closed. */
  attach(process: TestNodeProcess | undefined): void {
    const before = this.#session;
    const bucket = process?.node.data.bucketByName(before?.bucket.name ?? 'default');
    const isPortable = before === undefined || (bucket !== undefined && this.#isPortable(before));
    if (process === undefined || !isPortable || this.#socket.readableEnded) {
      this.close();
      return;
    }
    const stream = this.#createStream();
    this.#stream = stream;
    this.#process = process;
    process.resp.accept(stream);
    this.#session = [...process.resp.state.sessions.values()].find(({ link }) => link.ends === stream);
    if (before !== undefined && this.#session !== undefined) {
      const { name, libraryName, libraryVersion, protocol, readConsistency, quorum } = before;
      const { replyMode, showsErrorCodes } = before;
      const settings = { name, libraryName, libraryVersion, protocol, readConsistency, quorum };
      Object.assign(this.#session, settings, { bucket, replyMode, showsErrorCodes });
      moveSubscriptions(before, this.#session, process.resp.state);
    }
    this.#isHeld = false;
    this.#socket.resume();
  }

  /** Passes no more requests on, and ends a blocked command as its timeout would. Returns whether all replies have been sent. */
  drain(): boolean {
    this.#isHeld = true;
    this.#socket.pause();
    const session = this.#session;
    if (session === undefined || this.#socket.destroyed) return true;
    this.#process?.resp.state.pause.end();
    session.wait?.unblock(false);
    return session.link.inflight === 0 && session.link.unsentBytes === 0;
  }

  close(): void {
    this.#socket.destroy();
  }

  /**
   * Returns whether the session can move to a new node. Tracked keys and open transactions end with the old node,
   * so such a client must be disconnected to learn of that.
   */
  #isPortable({ tracking, transaction }: ClientSession): boolean {
    const hasState = tracking !== undefined || transaction !== undefined;
    return !hasState && !this.#isMidRequest && this.drain();
  }

  /** Returns a stream with the members of a socket that the server uses. */
  #createStream(): Socket {
    const socket = this.#socket;
    const isCurrent = (): boolean => this.#stream === stream;
    const stream: Duplex = new Duplex({
      read: () => {
        if (isCurrent() && !this.#isHeld) socket.resume();
      },
      write: (chunk: Buffer, _encoding, done) => {
        // The server reuses its buffer once the write is done.
        if (!isCurrent() || socket.write(Buffer.from(chunk))) done();
        else socket.once('drain', done);
      },
      final: (done) => {
        if (isCurrent()) socket.end();
        done();
      },
      destroy: (error, done) => {
        if (isCurrent()) {
          if (stream.writableFinished) socket.destroySoon();
          else socket.destroy();
        }
        done(error);
      },
    });
    const { remoteAddress, remotePort, localAddress, localPort } = socket;
    Object.assign(stream, { remoteAddress, remotePort, localAddress, localPort, unref: () => stream });
    return stream as Socket;
  }
}
