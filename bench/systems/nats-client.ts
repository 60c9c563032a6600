/**
 * A connection of the NATS protocol (https://docs.nats.io/reference/reference-protocols/nats-protocol) with as much of it as a load needs:
 * requests, each with a reply subject of its own under the inbox of the connection.
 */
import { connect, type Socket } from 'node:net';

/** Called with the payload, or with the status when the server rejects the request. */
type ReplyHandler = (payload: Buffer, rejection: string | undefined) => void;

const REPLY_TIMEOUT_MS = 2000;
const LINE_END = Buffer.from('\r\n');

export class NatsClient {
  readonly #socket: Socket;
  readonly #inbox = `_INBOX.${process.hrtime.bigint()}`;
  readonly #handlers = new Map<number, ReplyHandler>();
  #requests = 0;
  #pending = Buffer.alloc(0);

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    const end = (error?: Error): void => this.#fail(error?.message ?? 'the server closed the connection');
    socket.on('error', end);
    socket.on('close', () => end());
    const options = {
      verbose: false,
      headers: true,
      no_responders: true,
      protocol: 1,
      lang: 'node',
      version: '1',
    };
    socket.write(`CONNECT ${JSON.stringify(options)}\r\nSUB ${this.#inbox}.* 1\r\n`);
  }

  static connect(port: number): Promise<NatsClient> {
    return new Promise((resolve, reject) => {
      const socket = connect({ host: '127.0.0.1', port });
      socket.once('error', reject);
      socket.once('connect', () => {
        socket.off('error', reject);
        resolve(new NatsClient(socket));
      });
    });
  }

  send(subject: string, payload: Buffer | string, reply: ReplyHandler): void {
    const number = ++this.#requests;
    this.#handlers.set(number, reply);
    const length = Buffer.byteLength(payload);
    // One write to the socket for the three parts.
    this.#socket.cork();
    this.#socket.write(`PUB ${subject} ${this.#inbox}.${number} ${length}\r\n`);
    this.#socket.write(payload);
    this.#socket.write(LINE_END);
    process.nextTick(() => this.#socket.uncork());
  }

  /** Resolves with the payload as JSON. Servers that have no leader yet do not answer. */
  request(subject: string, payload: object): Promise<unknown> {
    return new Promise((resolve, reject) => {
      setTimeout(() => reject(new Error(`no answer from ${subject}`)), REPLY_TIMEOUT_MS).unref();
      this.send(subject, JSON.stringify(payload), (reply, rejection) =>
        rejection === undefined ? resolve(JSON.parse(reply.toString())) : reject(new Error(rejection)),
      );
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #fail(reason: string): void {
    const handlers = [...this.#handlers.values()];
    this.#handlers.clear();
    for (const reply of handlers) reply(Buffer.alloc(0), reason);
  }

  #receive(chunk: Buffer): void {
    let rest = this.#pending.length === 0 ? chunk : Buffer.concat([this.#pending, chunk]);
    for (;;) {
      const lineEnd = rest.indexOf(LINE_END);
      if (lineEnd < 0) break;
      const [operation, subject = '', ...args] = rest.toString('latin1', 0, lineEnd).split(' ');
      let next = lineEnd + LINE_END.length;
      if (operation === 'MSG' || operation === 'HMSG') {
        const end = next + Number(args.at(-1));
        if (rest.length < end + LINE_END.length) break;
        const headerEnd = operation === 'HMSG' ? next + Number(args.at(-2)) : next;
        this.#dispatchReply(subject, rest.toString('latin1', next, headerEnd), rest.subarray(headerEnd, end));
        next = end + LINE_END.length;
      } else if (operation === 'PING') this.#socket.write('PONG\r\n');
      else if (operation === '-ERR') this.#fail(args.join(' '));
      rest = rest.subarray(next);
    }
    this.#pending = Buffer.from(rest);
  }

  #dispatchReply(subject: string, header: string, payload: Buffer): void {
    const number = Number(subject.slice(subject.lastIndexOf('.') + 1));
    const reply = this.#handlers.get(number);
    this.#handlers.delete(number);
    // A rejection is a header with a status, as in `NATS/1.0 503`.
    reply?.(payload, /^NATS\/1\.0 (\d{3}.*)/.exec(header)?.[1]);
  }
}
