/**
 * Adds to the gRPC library, for all open calls of clients:
 *
 * - a status that sends clients to other nodes when the node stops. The library itself cancels their calls, which looks as if the
 *   clients had done so;
 * - graceful shutdown: clients get GOAWAY first, and the calls already accepted are answered;
 * - a bound on the bytes of all partly received messages. The library bounds each message separately, and a thousand clients may
 *   send one at a time;
 * - admission of a large message by the length that it announces, so that those which are admitted can also be completed;
 * - admission of a compressed message by the length that it has afterwards;
 * - an account of the memory that each connection holds;
 * - windows (RFC 9113, 5.2) that let large values arrive in fewer round trips than the 64 KiB of the protocol's default.
 *
 * The library does not expose the HTTP/2 stream of a call, so it is read from a private field. Without that field there is
 * neither bound nor window: a test notices that.
 */

import { constants, type Http2Session, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { Metadata, ServerInterceptingCall, type ServerInterceptor, status } from '@grpc/grpc-js';
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { MEMORY_GUARD, rejectInput } from '../../base/memory/guard.js';
import { Inflater } from '../../base/memory/inflater.js';
import { CALL_ACCOUNTS, ConnectionAccount } from '../../base/memory/stream-accounts.js';

const STREAM_WINDOW_BYTES = 1024 * 1024;
const CONNECTION_WINDOW_BYTES = 4 * STREAM_WINDOW_BYTES;

/** A message begins with a flag and its length. */
const PREFIX_BYTES = 5;

export const PEER_LINK_PATH = '/quoin.v1.Peer/Link';

type EndOfCall = Parameters<ServerInterceptingCall['sendStatus']>[0];

export interface OpenCalls {
  readonly intercept: ServerInterceptor;
  /** Opens the account of a connection, before the library gets it. */
  enter(socket: Socket): void;
  /** Whether a unary call is waiting for its response. Streams do not count, since they last as long as their clients want. */
  readonly hasPendingCalls: boolean;
  /**
   * Tells all clients to send further calls elsewhere (GOAWAY), and returns whether any client is connected. The connections stay
   * open: a client whose connection closes before it has read the GOAWAY cannot know which calls were accepted.
   */
  sendGoAway(): boolean;
  /** Ends all calls because the node stops. Responses that were already sent still arrive. */
  end(): void;
}

/** Finds the lengths of the messages in the data of a stream. */
class MessageLengths {
  /** The bytes that the current message still lacks. */
  missingBytes = 0;
  #prefixBytes = 0;
  #length = 0;

  /** Returns the length of the last message whose prefix ends in this chunk, or 0 if there is none. */
  read(chunk: Buffer): number {
    let announcedBytes = 0;
    let at = this.missingBytes;
    while (at < chunk.length) {
      this.#length = this.#prefixBytes === 0 ? 0 : this.#length * 256 + chunk[at]!;
      at++;
      if (++this.#prefixBytes < PREFIX_BYTES) continue;
      this.#prefixBytes = 0;
      announcedBytes = this.#length;
      at += announcedBytes;
    }
    this.missingBytes = at - chunk.length;
    return announcedBytes;
  }
}

function rejection(code: status, quoinCode: ErrorCode, details: string): EndOfCall {
  const metadata = new Metadata();
  metadata.set('quoin-code', quoinCode);
  return { code, details, metadata };
}

/**
 * Rejects a call that arrives after GOAWAY was sent. GOAWAY names the last accepted call, and clients automatically retry later
 * ones elsewhere (RFC 9113, 8.7), so this one must never start.
 */
function refuse(call: BaseCall, stream: ServerHttp2Stream): ServerInterceptingCall {
  stream.close(constants.NGHTTP2_REFUSED_STREAM);
  return new ServerInterceptingCall(call, { start: () => undefined });
}

type BaseCall = Parameters<ServerInterceptor>[1];

function toConnectionKey({
  remoteAddress,
  remotePort,
  localAddress,
}: ReturnType<BaseCall['getConnectionInfo']>): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}

/** Replaces a private method of the library, which decompresses any number of messages at once. */
function guardDecompression(call: BaseCall, inflater: Inflater, isOver: () => boolean): void {
  const encoding: unknown = Reflect.get(call, 'incomingEncoding');
  if (encoding !== 'gzip' && encoding !== 'deflate') return;
  Reflect.set(call, 'decompressMessage', async (message: Buffer, messageEncoding: string) => {
    const body = message.subarray(PREFIX_BYTES);
    try {
      return messageEncoding === 'identity' ? body : await inflater.inflate(body, isOver);
    } catch (error) {
      // The library sends what is thrown as the status of the call.
      const end =
        error instanceof QuoinError
          ? rejection(status.RESOURCE_EXHAUSTED, error.code, error.message)
          : rejection(status.INTERNAL, 'PROTOCOL_ERROR', 'the message cannot be decompressed');
      throw Object.assign(new Error(end.details), end);
    }
  });
}

/** `limitBytes`: the bound for all partly received messages; tests set a smaller one. */
export function watchCalls(limitBytes: number = LIMITS.maxGrpcReceivedBytes): OpenCalls {
  const open = new Set<ServerInterceptingCall>();
  const unary = new Set<ServerInterceptingCall>();
  const sessions = new Set<Http2Session>();
  const connections = new Map<string, ConnectionAccount>();
  const inflater = new Inflater();
  let totalBytes = 0;
  let totalReservedBytes = 0;
  let hasSentGoAway = false;

  const intercept: ServerInterceptor = ({ path, requestStream, responseStream }, call) => {
    const stream: unknown = Reflect.get(call, 'stream');
    if (!(stream instanceof Duplex)) return new ServerInterceptingCall(call);
    const { session } = stream as ServerHttp2Stream;
    if (session !== undefined && !sessions.has(session)) {
      sessions.add(session);
      session.once('close', () => sessions.delete(session));
      session.settings({ initialWindowSize: STREAM_WINDOW_BYTES });
      session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
      if (hasSentGoAway) session.goaway();
    }
    if (hasSentGoAway) return refuse(call, stream as ServerHttp2Stream);
    let partBytes = 0;
    /** What an admitted large message still needs: the parts that have not arrived, and the copy in which the library joins them. */
    let reservedBytes = 0;
    let isOver = false;
    const reserve = (bytes: number): void => {
      totalReservedBytes += bytes - reservedBytes;
      reservedBytes = bytes;
    };
    const release = (): void => {
      totalBytes -= partBytes;
      partBytes = 0;
    };
    const lengths = new MessageLengths();
    const connection = connections.get(toConnectionKey(call.getConnectionInfo()));
    const account = path === PEER_LINK_PATH ? undefined : connection?.addStream(stream);
    // A paused stream waits for the node, and not for its client.
    if (account !== undefined)
      account.countInputBytes = () =>
        stream.isPaused() || lengths.missingBytes === 0 ? 0 : partBytes + reservedBytes;
    guardDecompression(call, inflater, () => isOver);
    stream.on('data', (chunk: Buffer) => {
      if (isOver) return;
      account?.noteReceived(chunk.length);
      partBytes += chunk.length;
      totalBytes += chunk.length;
      reserve(chunk.length < lengths.missingBytes ? Math.max(0, reservedBytes - chunk.length) : 0);
      const announcedBytes = lengths.read(chunk);
      // The messages of peers are never rejected for lack of memory, and the library rejects those past the limit.
      const isLarge =
        path !== PEER_LINK_PATH &&
        announcedBytes > LIMITS.maxSmallRequestBytes &&
        announcedBytes <= LIMITS.maxRequestBytes;
      const hasMemory =
        !isLarge ||
        MEMORY_GUARD.admits({
          bufferBytes: totalReservedBytes + announcedBytes,
          reservedBytes: totalReservedBytes,
          transientBytes: announcedBytes,
        });
      if (totalBytes <= limitBytes && hasMemory) {
        if (isLarge) reserve(lengths.missingBytes + announcedBytes);
        return;
      }
      const { code, message } = hasMemory
        ? new QuoinError('OVERLOADED', 'too many large messages arrive at one time')
        : rejectInput(announcedBytes);
      call.sendStatus(rejection(status.RESOURCE_EXHAUSTED, code, message));
    });
    const watched = new ServerInterceptingCall(call, {
      start: (next) =>
        next({
          onReceiveMetadata: (metadata, pass) => {
            if (account !== undefined && responseStream) CALL_ACCOUNTS.set(metadata, account);
            pass(metadata);
          },
          onReceiveMessage: (message, pass) => {
            release();
            pass(message);
          },
          // The library calls this at the end of every call.
          onCancel: () => {
            isOver = true;
            open.delete(watched);
            unary.delete(watched);
            reserve(0);
            release();
          },
        }),
    });
    open.add(watched);
    if (!requestStream && !responseStream) unary.add(watched);
    return watched;
  };
  return {
    intercept,
    enter: (socket) => {
      const key = toConnectionKey(socket);
      connections.set(key, new ConnectionAccount('grpc', socket));
      socket.once('close', () => connections.delete(key));
    },
    get hasPendingCalls() {
      return unary.size > 0;
    },
    sendGoAway: () => {
      // A second GOAWAY would name a later call, which is an error of the protocol.
      if (!hasSentGoAway) for (const session of sessions) if (!session.destroyed) session.goaway();
      hasSentGoAway = true;
      return sessions.size > 0;
    },
    end: () => {
      for (const call of open)
        call.sendStatus(rejection(status.UNAVAILABLE, 'SHUTTING_DOWN', 'the node is stopping'));
    },
  };
}
