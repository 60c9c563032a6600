/**
 * One Redis-protocol connection. Requests are sent in order, those of one loop iteration in one write, and replies arrive in the
 * same order. The command line, benchmarks and the calls of `quoin/client` use it.
 *
 * Invariants: every request completes exactly once, with a reply or an error; after the first failure the connection is closed
 * and nothing more is sent. A request that got no reply has an unknown outcome, and its error says so.
 */
import type { Socket } from 'node:net';
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import { formatAddress } from '../../base/network/address.js';
import { builtinModule } from '../platform.js';
import { onAbort } from '../signals.js';
import { defer } from '../timers.js';
import { chooseTimeoutClock, type TimeoutClock } from './caller-clock.js';
import type { LocateSocket } from './local-socket.js';
import { RespError, RespPush, RespReader, type RespValue } from './resp-reader.js';
import { RequestWriter } from './resp-writer.js';
import { connectionProblem, serverName, type TlsOptions, tlsRemedy } from './tls.js';

export interface RespClientOptions {
  readonly host: string;
  readonly port: number;
  /** Absent: the connection is not encrypted. */
  readonly tls?: TlsOptions | undefined;
  /** If it is given, the connection goes to this socket instead of the address. */
  readonly locateSocket?: LocateSocket | undefined;
  /** The timeout for connecting, and for each reply. */
  readonly timeoutMs: number;
  /** The clock of the timeout for replies. Default: `chooseTimeoutClock`. */
  readonly clock?: TimeoutClock;
  /** Whether the connection keeps the process alive while it is idle. Default: true. */
  readonly holdsProcess?: boolean;
  /** If true, a late reply does not close the connection. Default: false. */
  readonly toleratesLateReplies?: boolean;
  /** Ends the attempt to connect, which keeps the process alive even without `holdsProcess`. */
  readonly signal?: AbortSignal;
  /** Receives pub/sub messages on a RESP3 connection. */
  readonly listener?: MessageListener;
}

export interface MessageListener {
  /** `message` consists of the push type, the channel and the payload. */
  received(message: readonly RespValue[]): void;
}

/** A request that was sent and waits for its reply. */
export interface PendingRespRequest {
  /** Set when it is sent, by the connection's clock. */
  sentAtMs: number;
  onReply(value: RespValue): void;
  /** The connection has ended; the request may have been carried out. */
  failed(error: QuoinError): void;
  /** Returns whether the request has ended, so that its reply is no longer needed. It is polled periodically, oldest request first. */
  isOver(nowMs: number): boolean;
}

type ReplyCallback = (error: QuoinError | undefined, value: RespValue) => void;

class CallbackRequest implements PendingRespRequest {
  sentAtMs = 0;
  readonly #callback: ReplyCallback;

  constructor(callback: ReplyCallback) {
    this.#callback = callback;
  }

  onReply(value: RespValue): void {
    this.#callback(undefined, value);
  }

  failed(error: QuoinError): void {
    this.#callback(error, null);
  }

  isOver(): boolean {
    return false;
  }
}

export type RespArgument = string | Buffer;

/** A command with its arguments. */
export type CommandArgv = readonly RespArgument[];

/** How often replies are checked for timeouts. There is one timer per connection instead of one per request. */
const CHECKS_PER_TIMEOUT = 8;
/** The same check ends calls at their own deadlines, which may be much nearer than the connection's timeout. */
const MAX_CHECK_INTERVAL_MS = 500;
/** As much as Node.js reads at once into buffers of its own. */
const READ_BYTES = 64 * 1024;
/** All connections read through one buffer: the reader copies what it gives out. */
let readBuffer: Buffer | undefined;

/** A handshake writes nothing, so a connection that is lost during one leaves no outcome unknown, and the caller may try again. */
export function toHandshakeError(error: unknown): unknown {
  if (!(error instanceof QuoinError) || error.code !== 'OUTCOME_UNKNOWN') return error;
  return new QuoinError('UNREACHABLE', error.message, { cause: error });
}

export class RespClient {
  /** Resolves when the connection has ended. */
  readonly ended: Promise<void>;
  #end: () => void = () => undefined;
  readonly #socket: Socket;
  readonly #timeoutMs: number;
  readonly #clock: TimeoutClock;
  readonly #address: string;
  readonly #holdsProcess: boolean;
  readonly #listener: MessageListener | undefined;
  /** Requests in the order sent. Those before `#first` have been answered. */
  #waiting: PendingRespRequest[] = [];
  #first = 0;
  readonly #writer = new RequestWriter();
  #failure: QuoinError | undefined;
  #isEnding = false;
  readonly #timeoutCheck: NodeJS.Timeout | undefined;
  readonly #flush = (): void => {
    if (this.#failure === undefined) this.#writer.sendTo(this.#socket);
  };

  private constructor(socket: Socket, options: RespClientOptions) {
    this.ended = new Promise((resolve) => {
      this.#end = resolve;
    });
    this.#socket = socket;
    this.#timeoutMs = options.timeoutMs;
    this.#clock = options.clock ?? chooseTimeoutClock(options.locateSocket);
    this.#address = `${options.host}:${options.port}`;
    this.#holdsProcess = options.holdsProcess !== false;
    this.#listener = options.listener;
    socket.on('error', (error) => this.#fail(this.#lost(error.message)));
    socket.on('close', () => this.#fail(this.#lost('the connection was closed')));
    if (options.toleratesLateReplies === true) {
      // TCP keep-alive detects a node that has vanished.
      socket.setKeepAlive(true, options.timeoutMs);
      return;
    }
    this.#timeoutCheck = setInterval(
      () => this.#checkTimeouts(),
      Math.min(MAX_CHECK_INTERVAL_MS, Math.max(1, options.timeoutMs / CHECKS_PER_TIMEOUT)),
    );
    this.#timeoutCheck.unref();
  }

  /** Connects; rejects with UNREACHABLE or TIMEOUT. */
  static async connect(options: RespClientOptions): Promise<RespClient> {
    const route = options.locateSocket && (await options.locateSocket());
    const path = route?.socketPath;
    options.signal?.throwIfAborted();
    return await new Promise((resolve, reject) => {
      const { host, port, tls, timeoutMs, signal } = options;
      const net = builtinModule('node:net');
      if (net === undefined) {
        reject(new QuoinError('UNREACHABLE', 'this runtime has no TCP connections'));
        return;
      }
      let client: RespClient | undefined;
      const reader = new RespReader((value) => {
        if (client !== undefined) client.#take(value);
      });
      readBuffer ??= Buffer.allocUnsafeSlow(READ_BYTES);
      const buffer = readBuffer;
      const target = {
        ...(path === undefined ? { host, port } : { path }),
        noDelay: true,
        onread: {
          buffer,
          callback: (length: number) => {
            if (client !== undefined) client.#read(reader, buffer.subarray(0, length));
            return true;
          },
        },
      };
      const secure = tls === undefined ? undefined : builtinModule('node:tls');
      const pipe = route?.createConnection?.().on('data', (chunk: Buffer) => {
        if (client !== undefined) client.#read(reader, chunk);
      });
      const socket =
        pipe ?? secure?.connect({ ...target, ...tls, ...serverName(host) }) ?? net.connect(target);
      const address = `${host}:${port}`;
      const deadline = setTimeout(() => {
        socket.destroy();
        reject(new QuoinError('UNREACHABLE', `no connection to ${address} within ${timeoutMs} ms`));
      }, timeoutMs);
      if (options.holdsProcess === false) {
        socket.unref();
        deadline.unref();
      }
      const refused = (error: Error): void => {
        clearTimeout(deadline);
        reject(
          new QuoinError('UNREACHABLE', `cannot connect to ${address}: ${connectionProblem(error)}`, {
            cause: error,
            remedy: tlsRemedy(error),
          }),
        );
      };
      const forgetSignal =
        signal && onAbort(signal, () => socket.destroy(new Error('the attempt has ended')));
      socket.once('close', () => forgetSignal?.());
      socket.once('error', refused);
      socket.once(secure === undefined ? 'connect' : 'secureConnect', () => {
        clearTimeout(deadline);
        forgetSignal?.();
        socket.off('error', refused);
        client = new RespClient(socket, options);
        resolve(client);
      });
    });
  }

  /** Uses a stream that is already connected, such as one to another thread. */
  static attach(stream: Socket, options: RespClientOptions): RespClient {
    const client = new RespClient(stream, options);
    const reader = new RespReader((value) => client.#take(value));
    stream.on('data', (chunk: Buffer) => client.#read(reader, chunk));
    return client;
  }

  /** False once the connection has ended; nothing more will be sent. */
  get usable(): boolean {
    return this.#failure === undefined;
  }

  /** `host:port` of this end. A Unix socket has none, which nodes also write as `?:0`. */
  get localAddress(): string {
    const { localAddress = '?', localPort = 0 } = this.#socket;
    return formatAddress(localAddress, localPort);
  }

  /** The number of requests that wait for their replies. */
  get pending(): number {
    return this.#waiting.length - this.#first;
  }

  /**
   * Begins a request on a usable connection. The caller must immediately write the whole request to the returned writer. Requests
   * of one loop iteration are sent in one write.
   */
  begin(request: PendingRespRequest): RequestWriter {
    request.sentAtMs = this.#clock.monotonicMs();
    if (this.#waiting.length === 0 && !this.#holdsProcess) this.#socket.ref();
    this.#waiting.push(request);
    if (this.#writer.sizeBytes === 0) defer(this.#flush);
    return this.#writer;
  }

  /** Sends one request. */
  send(args: readonly RespArgument[], callback: ReplyCallback): void {
    if (this.#failure !== undefined) {
      const failure = this.#failure;
      defer(() => callback(failure, null));
      return;
    }
    const writer = this.begin(new CallbackRequest(callback));
    writer.begin(args.length);
    for (const argument of args) writer.arg(argument);
  }

  /** One request as a Promise. An error reply is thrown as `RespError`. */
  command(...args: readonly RespArgument[]): Promise<RespValue> {
    return new Promise((resolve, reject) => {
      this.send(args, (error, value) => {
        if (error !== undefined) reject(error);
        else if (value instanceof RespError) reject(value);
        else resolve(value);
      });
    });
  }

  close(): void {
    this.#fail(new QuoinError('SHUTTING_DOWN', 'the client was closed'));
  }

  /** Closes once all that was sent is answered. */
  end(): void {
    this.#isEnding = true;
    if (this.pending === 0) this.close();
  }

  #read(reader: RespReader, chunk: Buffer): void {
    try {
      reader.push(chunk);
    } catch (error) {
      this.#fail(error instanceof QuoinError ? error : new QuoinError('INTERNAL', String(error)));
    }
  }

  #take(value: RespValue): void {
    // The reply to SUBSCRIBE is a push too, but it answers a request.
    if (value instanceof RespPush && !/subscribe$/.test(String(value[0]))) {
      this.#listener?.received(value);
      return;
    }
    const request = this.#waiting[this.#first];
    if (request === undefined) {
      this.#fail(new QuoinError('PROTOCOL_ERROR', `${this.#address} sent an answer without a request`));
      return;
    }
    this.#first++;
    // Drop the answered front of the queue only occasionally, which amortizes the cost.
    if (this.#first === this.#waiting.length) {
      this.#waiting = [];
      this.#first = 0;
      if (!this.#holdsProcess) this.#socket.unref();
    } else if (this.#first >= 1024 && this.#first * 2 > this.#waiting.length) {
      this.#waiting = this.#waiting.slice(this.#first);
      this.#first = 0;
    }
    request.onReply(value);
    if (this.#isEnding && this.pending === 0) this.close();
  }

  #checkTimeouts(): void {
    const oldest = this.#waiting[this.#first];
    if (oldest === undefined) return;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - oldest.sentAtMs >= this.#timeoutMs)
      this.#fail(this.#lost(`no answer within ${this.#timeoutMs} ms`));
    else for (let at = this.#first; this.#waiting[at]?.isOver(nowMs) === true; at++);
  }

  #lost(reason: string): QuoinError {
    // What was sent may have been carried out; what only waits for a connection was not.
    const code: ErrorCode = this.pending > 0 ? 'OUTCOME_UNKNOWN' : 'UNREACHABLE';
    return new QuoinError(code, `${this.#address}: ${reason}`);
  }

  #fail(error: QuoinError): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    clearInterval(this.#timeoutCheck);
    this.#socket.destroy();
    const waiting = this.#waiting.slice(this.#first);
    this.#waiting = [];
    this.#first = 0;
    for (const request of waiting) request.failed(error);
    this.#end();
  }
}
