/**
 * One connection of the Redis protocol: requests leave in order, those of one turn of the event loop in one write, and answers come in
 * the same order. The command line, benchmarks and the calls of `quoin/client` use it.
 *
 * Invariants: every request is answered exactly once, by a reply or an error; after the first failure the connection is closed
 * and nothing is sent any more. A request whose answer did not come has an unknown outcome, and says so.
 */
import type { Socket } from 'node:net';
import { formatAddress } from '../base/address.js';
import { type ErrorCode, QuoinError } from '../base/errors.js';
import { builtinModule } from './platform.js';
import { RequestWriter } from './request-writer.js';
import { RespError, RespPush, RespReader, type RespValue } from './resp-reader.js';
import { defer } from './timers.js';
import { connectionProblem, serverName, type TlsOptions, tlsRemedy } from './tls.js';

export interface RespClientOptions {
  readonly host: string;
  readonly port: number;
  /** Absent: the connection is not encrypted. */
  readonly tls?: TlsOptions | undefined;
  /** For connecting, and for each answer. */
  readonly timeoutMs: number;
  /** Does the connection keep the process alive while nothing is asked? Default: true. */
  readonly holdsProcess?: boolean;
  /** Late answers do not end the connection. Default: false. */
  readonly isPatient?: boolean;
  /** Gets the messages of channels, where the connection speaks RESP3. */
  readonly listener?: MessageListener;
}

export interface MessageListener {
  /** `message`: its kind, the channel, and the content. */
  received(message: readonly RespValue[]): void;
}

/** A request that was sent and waits for its answer. */
export interface PendingRequest {
  /** Set when it is sent, by the clock of `performance.now`. */
  sentAtMs: number;
  answered(value: RespValue): void;
  /** The connection has ended; the request may have been carried out. */
  failed(error: QuoinError): void;
  /** Asked now and then, the oldest request first: is it over, so that its answer is no longer needed? */
  isOver(nowMs: number): boolean;
}

type Answer = (error: QuoinError | undefined, value: RespValue) => void;

class PendingAnswer implements PendingRequest {
  sentAtMs = 0;
  readonly #answer: Answer;

  constructor(answer: Answer) {
    this.#answer = answer;
  }

  answered(value: RespValue): void {
    this.#answer(undefined, value);
  }

  failed(error: QuoinError): void {
    this.#answer(error, null);
  }

  isOver(): boolean {
    return false;
  }
}

export type RespArgument = string | Buffer;

/** How often answers are checked for being late: one timer for each connection, none for each request. */
const CHECKS_PER_TIMEOUT = 8;
/** As much as Node.js reads at once into buffers of its own. */
const READ_BYTES = 64 * 1024;
/** All connections read through one buffer: the reader copies what it gives out. */
let readBuffer: Buffer | undefined;

export class RespClient {
  /** Resolves when the connection has ended. */
  readonly ended: Promise<void>;
  #end: () => void = () => undefined;
  readonly #socket: Socket;
  readonly #timeoutMs: number;
  readonly #address: string;
  readonly #holdsProcess: boolean;
  readonly #listener: MessageListener | undefined;
  /** Requests without an answer, oldest first; those before `#first` are answered. */
  #waiting: PendingRequest[] = [];
  #first = 0;
  readonly #writer = new RequestWriter();
  #failure: QuoinError | undefined;
  #isEnding = false;
  readonly #lateness: NodeJS.Timeout | undefined;
  readonly #flush = (): void => {
    if (this.#failure === undefined) this.#writer.sendTo(this.#socket);
  };

  private constructor(socket: Socket, options: RespClientOptions) {
    this.ended = new Promise((resolve) => {
      this.#end = resolve;
    });
    this.#socket = socket;
    this.#timeoutMs = options.timeoutMs;
    this.#address = `${options.host}:${options.port}`;
    this.#holdsProcess = options.holdsProcess !== false;
    this.#listener = options.listener;
    socket.on('error', (error) => this.#fail(this.#lost(error.message)));
    socket.on('close', () => this.#fail(this.#lost('the connection was closed')));
    if (options.isPatient === true) {
      // The system notices when the node has vanished.
      socket.setKeepAlive(true, options.timeoutMs);
      return;
    }
    this.#lateness = setInterval(
      () => this.#checkLateness(),
      Math.max(1, options.timeoutMs / CHECKS_PER_TIMEOUT),
    );
    this.#lateness.unref();
  }

  /** Connects; rejects with UNREACHABLE or TIMEOUT. */
  static connect(options: RespClientOptions): Promise<RespClient> {
    return new Promise((resolve, reject) => {
      const { host, port, tls, timeoutMs } = options;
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
        host,
        port,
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
      const socket = secure?.connect({ ...target, ...tls, ...serverName(host) }) ?? net.connect(target);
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
      socket.once('error', refused);
      socket.once(secure === undefined ? 'connect' : 'secureConnect', () => {
        clearTimeout(deadline);
        socket.off('error', refused);
        client = new RespClient(socket, options);
        resolve(client);
      });
    });
  }

  /** False: the connection has ended, and nothing more will be sent. */
  get usable(): boolean {
    return this.#failure === undefined;
  }

  /** `host:port` of this end. */
  get localAddress(): string {
    const { localAddress = '', localPort = 0 } = this.#socket;
    return formatAddress(localAddress, localPort);
  }

  /** Requests that wait for their answers. */
  get pending(): number {
    return this.#waiting.length - this.#first;
  }

  /**
   * Begins a request on a usable connection: the caller writes the whole of it to what it gets, at once. Requests of one turn of the event
   * loop leave in one write.
   */
  begin(request: PendingRequest): RequestWriter {
    request.sentAtMs = performance.now();
    if (this.#waiting.length === 0 && !this.#holdsProcess) this.#socket.ref();
    this.#waiting.push(request);
    if (this.#writer.sizeBytes === 0) defer(this.#flush);
    return this.#writer;
  }

  /** Sends one request. */
  send(args: readonly RespArgument[], answer: Answer): void {
    if (this.#failure !== undefined) {
      const failure = this.#failure;
      defer(() => answer(failure, null));
      return;
    }
    const writer = this.begin(new PendingAnswer(answer));
    writer.begin(args.length);
    for (const argument of args) writer.word(argument);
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
    // The reply to SUBSCRIBE has the form of a message, too.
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
    // The answered front is cut off now and then, so that each answer costs the same.
    if (this.#first === this.#waiting.length) {
      this.#waiting = [];
      this.#first = 0;
      if (!this.#holdsProcess) this.#socket.unref();
    } else if (this.#first >= 1024 && this.#first * 2 > this.#waiting.length) {
      this.#waiting = this.#waiting.slice(this.#first);
      this.#first = 0;
    }
    request.answered(value);
    if (this.#isEnding && this.pending === 0) this.close();
  }

  #checkLateness(): void {
    const nowMs = performance.now();
    const oldest = this.#waiting[this.#first];
    if (oldest === undefined) return;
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
    clearInterval(this.#lateness);
    this.#socket.destroy();
    const waiting = this.#waiting.slice(this.#first);
    this.#waiting = [];
    this.#first = 0;
    for (const request of waiting) request.failed(error);
    this.#end();
  }
}
