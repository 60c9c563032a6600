/**
 * The baseline: the minimum that a RESP server in Node.js must do. It handles GET and SET with a Map, parses requests in place,
 * and writes once for each connection and loop iteration. It has no cluster, no log and no limits. The difference to this server
 * is the cost of Quoin.
 *
 * The server accepts well-formed arrays of bulk strings from benchmark clients, and closes the connection on any other input.
 *
 * Run: `node dist/bench/bare-resp-server.js [port]`; prints `ready PORT`.
 */
import { type AddressInfo, createServer, type Socket } from 'node:net';

const OK = Buffer.from('+OK\r\n');
const PONG = Buffer.from('+PONG\r\n');
const ABSENT = Buffer.from('$-1\r\n');
const EMPTY_ARRAY = Buffer.from('*0\r\n');
const UNKNOWN = Buffer.from('-ERR unknown command\r\n');

const store = new Map<string, Buffer>();

class Connection {
  readonly #socket: Socket;
  #pending: Buffer | undefined;
  #replies: Buffer[] = [];

  constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('error', () => socket.destroy());
  }

  #onData(chunk: Buffer): void {
    const data = this.#pending === undefined ? chunk : Buffer.concat([this.#pending, chunk]);
    let position = 0;
    while (position < data.length) {
      const next = this.#request(data, position);
      if (next < 0) break;
      position = next;
    }
    this.#pending = position < data.length ? data.subarray(position) : undefined;
    if (this.#replies.length > 0) {
      this.#socket.write(this.#replies.length === 1 ? this.#replies[0]! : Buffer.concat(this.#replies));
      this.#replies = [];
    }
  }

  /** Handles the request at `start`. Returns where the next one begins, or -1 when the request is incomplete. */
  #request(data: Buffer, start: number): number {
    if (data[start] !== 0x2a) {
      this.#socket.destroy();
      return -1;
    }
    let position = start + 1;
    const count = parseNumber(data, position);
    if (count < 0) return -1;
    position = lineEnd;
    const argv: Buffer[] = [];
    for (let i = 0; i < count; i++) {
      const length = parseNumber(data, position + 1);
      if (length < 0 || lineEnd + length + 2 > data.length) return -1;
      argv.push(data.subarray(lineEnd, lineEnd + length));
      position = lineEnd + length + 2;
    }
    this.#execute(argv);
    return position;
  }

  #execute(argv: readonly Buffer[]): void {
    const name = argv[0]?.toString('latin1').toUpperCase();
    if (name === 'GET') {
      const value = store.get(argv[1]!.toString('latin1'));
      if (value === undefined) this.#replies.push(ABSENT);
      else this.#replies.push(Buffer.from(`$${value.length}\r\n${value.toString('latin1')}\r\n`, 'latin1'));
    } else if (name === 'SET') {
      store.set(argv[1]!.toString('latin1'), Buffer.from(argv[2]!));
      this.#replies.push(OK);
    } else if (name === 'PING') this.#replies.push(PONG);
    // redis-benchmark asks for the persistence settings before it starts.
    else if (name === 'CONFIG') this.#replies.push(EMPTY_ARRAY);
    else this.#replies.push(UNKNOWN);
  }
}

/** Position after the line that `parseNumber` has read. */
let lineEnd = 0;

/** Reads the number between `position` and the end of the line. Returns -1 when the line is incomplete. */
function parseNumber(data: Buffer, position: number): number {
  let value = 0;
  for (let i = position; i < data.length; i++) {
    const byte = data[i]!;
    if (byte === 0x0d) {
      if (i + 1 >= data.length) return -1;
      lineEnd = i + 2;
      return value;
    }
    value = value * 10 + byte - 0x30;
  }
  return -1;
}

const server = createServer((socket) => new Connection(socket));
server.listen(Number(process.argv[2] ?? 0), '127.0.0.1', () => {
  process.stdout.write(`ready ${(server.address() as AddressInfo).port}\n`);
});
