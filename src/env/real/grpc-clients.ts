/**
 * Serves gRPC clients other than nodes: generated clients in any language, and tools. Gets each connection together with the
 * bytes already read from it. Loaded when the first client connects, since many nodes never see one. The caller that starts the
 * node adds the services beside `quoin.v1.Peer`.
 */
import type { Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import {
  logVerbosity,
  Metadata,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  ServerInterceptingCall,
  type ServerInterceptor,
  setLogVerbosity,
} from '@grpc/grpc-js';
import { DecodeError } from '../../base/encoding/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { LinkCloseReason } from '../env.js';
import { decodeFrame, encodeFrame } from './frame-codec.js';
import { PEER_LINK_PATH, watchCalls } from './grpc-calls.js';
import type { FrameStream } from './grpc-link.js';
import type { GrpcStreamEvents } from './grpc-stream.js';

// gRPC also writes the errors that it throws to standard error; here every failure is reported once, as a close reason.
if (process.env.GRPC_VERBOSITY === undefined) setLogVerbosity(logVerbosity.NONE);

const serialize = (frame: Uint8Array): Buffer => encodeFrame(frame, 0);

/** Enforces the size limit for peer messages, since the library's limit is set for the larger messages of the other methods. */
function deserialize(message: Buffer): Buffer {
  if (message.length > LIMITS.maxPeerMessageBytes)
    throw new DecodeError(`a frame of ${message.length} bytes is too large`);
  return decodeFrame(message);
}

const LINK_METHOD = {
  path: PEER_LINK_PATH,
  requestStream: true,
  responseStream: true,
  requestSerialize: serialize,
  requestDeserialize: deserialize,
  responseSerialize: serialize,
  responseDeserialize: deserialize,
} as const;

/** A client has opened a stream to this node as a peer. */
export type AcceptStream = (remoteAddress: string, stream: FrameStream) => GrpcStreamEvents;

/** Adds services to the server before its first client is served. Returns the interceptor that each call passes first. */
export type AddServices = (server: Server) => ServerInterceptor;

/** Maximum number of concurrent calls per connection; the client queues further ones. */
const MAX_CONCURRENT_CALLS = 1000;
/** How long calls may take to finish when the node stops. */
const CLOSE_GRACE_MS = 500;
/** How long a node that is about to stop waits for in-flight calls to be answered. */
const DRAIN_MS = 2000;
const DRAIN_POLL_MS = 5;
/**
 * How long clients get to read the GOAWAY. Node.js stops reading an idle connection after sending it, so their response cannot be
 * awaited.
 */
const NOTICE_MS = 500;

export class GrpcClientServer {
  #admit: ServerInterceptor = (_method, call) => new ServerInterceptingCall(call);
  readonly #calls = watchCalls();
  readonly #server: Server;
  readonly #injector: ReturnType<Server['createConnectionInjector']>;

  /** `idleTimeoutMs`: connections without a call for this long are closed; absent: never. */
  constructor(accept: AcceptStream, addServices: AddServices | undefined, idleTimeoutMs?: number) {
    this.#server = new Server({
      'grpc.max_receive_message_length': LIMITS.maxRequestBytes,
      'grpc.max_send_message_length': -1,
      'grpc.max_concurrent_streams': MAX_CONCURRENT_CALLS,
      'grpc.keepalive_time_ms': 5_000,
      'grpc.keepalive_timeout_ms': 10_000,
      'grpc.enable_channelz': 0,
      ...(idleTimeoutMs === undefined ? {} : { 'grpc.max_connection_idle_ms': idleTimeoutMs }),
      interceptors: [this.#calls.intercept, (method, call) => this.#admit(method, call)],
    });
    this.#injector = this.#server.createConnectionInjector(ServerCredentials.createInsecure());
    this.#server.addService(
      { Link: LINK_METHOD },
      { Link: (call: ServerDuplexStream<Buffer, Uint8Array>) => serve(call, accept) },
    );
    if (addServices !== undefined) this.#admit = addServices(this.#server);
  }

  enter(socket: Socket): void {
    this.#calls.enter(socket);
    this.#injector.injectConnection(socket);
  }

  /** Sends clients to other nodes. Resolves when the calls in flight are answered or the drain timeout expires. */
  async drain(): Promise<void> {
    const deadline = performance.now() + DRAIN_MS;
    if (this.#calls.sendGoAway()) await delay(NOTICE_MS);
    while (this.#calls.hasPendingCalls && performance.now() < deadline) await delay(DRAIN_POLL_MS);
  }

  /** Ends the calls that do not end by themselves, and closes the connections. */
  close(): void {
    this.#calls.end();
    this.#injector.drain(CLOSE_GRACE_MS);
  }
}

function serve(call: ServerDuplexStream<Buffer, Uint8Array>, accept: AcceptStream): void {
  const events = accept(call.getPeer(), {
    write: (frame, written) => call.write(frame, written),
    end: () => call.end(),
  });
  let over = false;
  const finish = (reason: LinkCloseReason): void => {
    if (over) return;
    over = true;
    events.onEnd(reason);
  };
  call.on('data', (frame: Buffer) => events.onFrame(frame));
  call.on('end', () => {
    finish('closed');
    call.end();
  });
  call.on('cancelled', () => finish('reset'));
  call.on('close', () => finish('reset'));
  call.on('error', () => finish('rejected'));
  // The headers tell the client that its stream is open.
  call.sendMetadata(new Metadata());
}
