/**
 * Adds to the gRPC library, for all open calls of clients:
 *
 * - a status that sends clients to other nodes when the node stops. The library itself cancels their calls, which looks as if the
 *   clients had done so;
 * - graceful shutdown: clients get GOAWAY first, and the calls already accepted are answered;
 * - a bound on the bytes of all partly received messages. The library bounds each message separately, and a thousand clients may
 *   send one at a time;
 * - admission of a large message by the length that it announces, so that those which are admitted can also be completed;
 * - windows (RFC 9113, 5.2) that let large values arrive in fewer round trips than the 64 KiB of the protocol's default.
 *
 * The library does not expose the HTTP/2 stream of a call, so it is read from a private field. Without that field there is
 * neither bound nor window: a test notices that.
 */

import { constants, type Http2Session, type ServerHttp2Stream } from 'node:http2';
import { Duplex } from 'node:stream';
import { Metadata, ServerInterceptingCall, type ServerInterceptor, status } from '@grpc/grpc-js';
import type { ErrorCode } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { MEMORY_GUARD, MEMORY_SHORT_MESSAGE } from '../../base/memory/guard.js';

const STREAM_WINDOW_BYTES = 1024 * 1024;
const CONNECTION_WINDOW_BYTES = 4 * STREAM_WINDOW_BYTES;

/** A message begins with a flag and its length. */
const PREFIX_BYTES = 5;

export const PEER_LINK_PATH = '/quoin.v1.Peer/Link';

type EndOfCall = Parameters<ServerInterceptingCall['sendStatus']>[0];

export interface OpenCalls {
  readonly intercept: ServerInterceptor;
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
function refuse(call: Parameters<ServerInterceptor>[1], stream: ServerHttp2Stream): ServerInterceptingCall {
  stream.close(constants.NGHTTP2_REFUSED_STREAM);
  return new ServerInterceptingCall(call, { start: () => undefined });
}

/** `limitBytes`: the bound for all partly received messages; tests set a smaller one. */
export function watchCalls(limitBytes: number = LIMITS.maxGrpcReceivedBytes): OpenCalls {
  const open = new Set<ServerInterceptingCall>();
  const unary = new Set<ServerInterceptingCall>();
  const sessions = new Set<Http2Session>();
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
    stream.on('data', (chunk: Buffer) => {
      if (isOver) return;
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
          transientBytes: announcedBytes,
        });
      if (totalBytes <= limitBytes && hasMemory) {
        if (isLarge) reserve(lengths.missingBytes + announcedBytes);
        return;
      }
      const details = hasMemory ? 'too many large messages arrive at one time' : MEMORY_SHORT_MESSAGE;
      call.sendStatus(rejection(status.RESOURCE_EXHAUSTED, 'OVERLOADED', details));
    });
    const watched = new ServerInterceptingCall(call, {
      start: (next) =>
        next({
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
