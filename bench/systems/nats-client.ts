/**
 * A connection of the NATS protocol (https://docs.nats.io/reference/reference-protocols/nats-protocol) with as much of it as a load needs:
 * requests, each with a reply subject of its own under the inbox of the connection.
 */
import { connect, type Socket } from 'node:net';

/** Called with the payload, or with the status when the server rejects the request. */
type Answer = (payload: Buffer, refusal: string | undefined) => void;

const ANSWER_TIMEOUT_MS = 2000;
const LINE_END = Buffer.from('\r\n');

export class NatsClient {
  readonly #socket: Socket;
  readonly #inbox = `_INBOX.${process.hrtime.bigint()}`;
  readonly #answers = new Map<number, Answer>();
  #requests = 0;
  #pending = Buffer.alloc(0);

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on('data', (chunk) => this.#receive(chunk));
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

  send(subject: string, payload: Buffer | string, answer: Answer): void {
    const number = ++this.#requests;
    this.#answers.set(number, answer);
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
      setTimeout(() => reject(new Error(`no answer from ${subject}`)), ANSWER_TIMEOUT_MS).unref();
      this.send(subject, JSON.stringify(payload), (answer, refusal) =>
        refusal === undefined ? resolve(JSON.parse(answer.toString())) : reject(new Error(refusal)),
      );
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #fail(reason: string): void {
    const answers = [...this.#answers.values()];
    this.#answers.clear();
    for (const answer of answers) answer(Buffer.alloc(0), reason);
  }

  #receive(chunk: Buffer): void {
    let rest = this.#pending.length === 0 ? chunk : Buffer.concat([this.#pending, chunk]);
    for (;;) {
      const lineEnd = rest.indexOf(LINE_END);
      if (lineEnd < 0) break;
      const [operation, subject = '', ...words] = rest.toString('latin1', 0, lineEnd).split(' ');
      let next = lineEnd + LINE_END.length;
      if (operation === 'MSG' || operation === 'HMSG') {
        const end = next + Number(words.at(-1));
        if (rest.length < end + LINE_END.length) break;
        const headerEnd = operation === 'HMSG' ? next + Number(words.at(-2)) : next;
        this.#answered(subject, rest.toString('latin1', next, headerEnd), rest.subarray(headerEnd, end));
        next = end + LINE_END.length;
      } else if (operation === 'PING') this.#socket.write('PONG\r\n');
      else if (operation === '-ERR') this.#fail(words.join(' '));
      rest = rest.subarray(next);
    }
    this.#pending = Buffer.from(rest);
  }

  #answered(subject: string, header: string, payload: Buffer): void {
    const number = Number(subject.slice(subject.lastIndexOf('.') + 1));
    const answer = this.#answers.get(number);
    this.#answers.delete(number);
    // A rejection is a header with a status, as in `NATS/1.0 503`.
    answer?.(payload, /^NATS\/1\.0 (\d{3}.*)/.exec(header)?.[1]);
  }
}
