/**
 * Adds to the gRPC library, for all open calls of clients:
 *
 * - a status that sends clients to other nodes when the node stops. The library itself cancels their calls, which looks as if the
 *   clients had done so;
 * - graceful shutdown: clients get GOAWAY first, and the calls already accepted are answered;
 * - a bound on the bytes of all partly received messages. The library bounds each message separately, and a thousand clients may
 *   send one at a time;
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
import { MEMORY_GUARD } from '../../base/memory/guard.js';

const STREAM_WINDOW_BYTES = 1024 * 1024;
const CONNECTION_WINDOW_BYTES = 4 * STREAM_WINDOW_BYTES;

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
  let hasSentGoAway = false;

  const intercept: ServerInterceptor = ({ requestStream, responseStream }, call) => {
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
    let isOver = false;
    const release = (): void => {
      totalBytes -= partBytes;
      partBytes = 0;
    };
    stream.on('data', (chunk: Buffer) => {
      if (isOver) return;
      partBytes += chunk.length;
      totalBytes += chunk.length;
      // The messages of peers are never rejected for lack of memory.
      const hasMemory =
        partBytes <= LIMITS.maxPeerMessageBytes || MEMORY_GUARD.mayKeep(chunk.length, partBytes);
      if (totalBytes <= limitBytes && hasMemory) return;
      call.sendStatus(
        rejection(status.RESOURCE_EXHAUSTED, 'OVERLOADED', 'too many large messages arrive at one time'),
      );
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
