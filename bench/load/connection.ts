/** One client connection of the load generator. It sends encoded requests and reports each reply with the tag of its request. */
import { connect, type Socket } from 'node:net';
import { QuoinError } from '../../src/base/errors.js';
import { ReplyCounter } from './reply-counter.js';

export interface ConnectionEvents {
  /** Called for each reply, in request order. */
  onReply(tag: number, isError: boolean): void;
  /** Called when the connection has closed, with the number of requests that will get no reply. Called again for each later send. */
  onClose(pending: number, reason: string): void;
}

export class LoadConnection {
  readonly #socket: Socket;
  readonly #tags: number[] = [];
  /** Index of the oldest pending tag. The array is trimmed periodically, not after each reply. */
  #firstTag = 0;
  #closed = false;
  readonly #onClose: () => void;

  private constructor(socket: Socket, events: ConnectionEvents) {
    this.#socket = socket;
    let reason = 'the server closed the connection';
    const counter = new ReplyCounter((isError) => {
      const tag = this.#tags[this.#firstTag++];
      if (tag === undefined) throw new Error('an answer without a request');
      if (this.#firstTag > 1024) {
        this.#tags.splice(0, this.#firstTag);
        this.#firstTag = 0;
      }
      events.onReply(tag, isError);
    });
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => {
      try {
        counter.push(chunk);
      } catch (error) {
        socket.destroy(error instanceof Error ? error : new Error(String(error)));
      }
    });
    socket.on('error', (error) => {
      reason = error.message;
    });
    this.#onClose = () => events.onClose(this.pendingCount, reason);
    socket.on('close', () => {
      this.#closed = true;
      this.#onClose();
    });
  }

  static open(host: string, port: number, events: ConnectionEvents): Promise<LoadConnection> {
    return new Promise((resolve, reject) => {
      const socket = connect({ host, port });
      const refused = (cause: Error): void =>
        reject(new QuoinError('UNREACHABLE', `redis://${host}:${port}: ${cause.message}`, { cause }));
      socket.once('error', refused);
      socket.once('connect', () => {
        socket.off('error', refused);
        resolve(new LoadConnection(socket, events));
      });
    });
  }

  get closed(): boolean {
    return this.#closed;
  }

  get pendingCount(): number {
    return this.#tags.length - this.#firstTag;
  }

  pendingTags(): readonly number[] {
    return this.#tags.slice(this.#firstTag);
  }

  /** Sends encoded requests; `tags` has one for each. */
  send(bytes: Buffer, tags: readonly number[]): void {
    for (const tag of tags) this.#tags.push(tag);
    if (this.#closed) setImmediate(this.#onClose);
    else this.#socket.write(bytes);
  }

  close(): void {
    this.#socket.destroy();
  }
}

/** A request as an array of bulk strings. */
export function encodeRequest(args: readonly (string | Buffer)[]): Buffer {
  const parts: Buffer[] = [Buffer.from(`*${args.length}\r\n`)];
  for (const arg of args) {
    const bytes = typeof arg === 'string' ? Buffer.from(arg) : arg;
    parts.push(Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from('\r\n'));
  }
  return Buffer.concat(parts);
}
