/**
 * A closed-loop generator for requests whose replies have elements of equal size. It counts bytes instead of parsing them:
 * redis-benchmark needs more time to parse a reply of 100 elements than Redis needs to write it, and so would measure itself.
 */
import { connect, type Socket } from 'node:net';
import type { Load } from '../compare/rounds.js';
import type { Tally } from '../compare/totals.js';
import { encodeRequest } from '../load/connection.js';
import { ReplyCounter } from '../load/reply-counter.js';
import { CLIENTS, type FindPort } from '../types/commands.js';

const HOST = '127.0.0.1';
const REPLY_TIMEOUT_MS = 60_000;
const READ_BUFFER = Buffer.allocUnsafeSlow(64 * 1024);
const CARRIAGE_RETURN = 13;
const ERROR_MARK = '-'.charCodeAt(0);

/** The first line of a reply has the number of its elements, or it is an integer and the whole reply. */
interface FirstLine {
  readonly bytes: number;
  readonly count: number;
}

function parseFirstLine(reply: Buffer): FirstLine {
  const end = reply.indexOf(CARRIAGE_RETURN);
  return { bytes: end + 2, count: Number(reply.toString('latin1', 1, end)) };
}

/** Returns a function that computes the size of a reply from its beginning, given one whole reply of the same kind. */
export function createReplySizer(example: Buffer): (beginning: Buffer) => number {
  const known = parseFirstLine(example);
  return (beginning) => {
    const { bytes, count } = parseFirstLine(beginning);
    return bytes + ((example.length - known.bytes) * count) / known.count;
  };
}

async function fetchWholeReply(port: number, request: Buffer): Promise<Buffer> {
  const socket: Socket = connect({ host: HOST, port }).setTimeout(REPLY_TIMEOUT_MS, () => socket.destroy());
  const chunks: Buffer[] = [];
  let replies = 0;
  const counter = new ReplyCounter(() => void replies++);
  socket.write(request);
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    chunks.push(chunk);
    counter.push(chunk);
    if (replies > 0) return Buffer.concat(chunks);
  }
  throw new Error(`no reply from port ${port}`);
}

/** Sends random requests until the time is over, and resolves with the number of replies. */
function runClient(
  port: number,
  requests: readonly Buffer[],
  computeSize: (beginning: Buffer) => number,
  endMs: number,
  sockets: Socket[],
): Promise<number> {
  return new Promise((resolve, reject) => {
    let replies = 0;
    let receivedBytes = 0;
    let replyBytes = 0;
    const send = (): void => void socket.write(requests[Math.floor(Math.random() * requests.length)]!);
    const callback = (length: number): boolean => {
      const isError = receivedBytes === 0 && READ_BUFFER[0] === ERROR_MARK;
      if (receivedBytes === 0) replyBytes = computeSize(READ_BUFFER);
      receivedBytes += length;
      if (isError) reject(new Error(READ_BUFFER.toString('latin1', 0, length).trim()));
      else if (receivedBytes > replyBytes) reject(new Error(`a reply has more than ${replyBytes} bytes`));
      else if (receivedBytes === replyBytes) {
        receivedBytes = 0;
        replies++;
        if (performance.now() < endMs) send();
        else resolve(replies);
      }
      return true;
    };
    const socket = connect(
      { host: HOST, port, noDelay: true, onread: { buffer: READ_BUFFER, callback } },
      send,
    );
    socket
      .on('error', reject)
      .on('close', () => reject(new Error(`no reply of ${replyBytes} bytes from port ${port}`)));
    sockets.push(socket);
  });
}

/** Returns a function that sends the commands in random order for some time, and returns the replies and their seconds. */
export function createEqualRepliesRunner(
  findPort: FindPort,
  commands: readonly (readonly string[])[],
): Load<Tally>['run'] {
  const requests = commands.map(encodeRequest);
  return async (seconds) => {
    const port = await findPort();
    const computeSize = createReplySizer(await fetchWholeReply(port, requests[0]!));
    const sockets: Socket[] = [];
    const close = (): void => {
      for (const socket of sockets) socket.destroy();
    };
    // A client waits forever for the rest of a reply that is too short.
    const timer = setTimeout(close, seconds * 1000 + REPLY_TIMEOUT_MS);
    try {
      const startedMs = performance.now();
      const endMs = startedMs + seconds * 1000;
      const counts = await Promise.all(
        Array.from({ length: CLIENTS }, () => runClient(port, requests, computeSize, endMs, sockets)),
      );
      return {
        amount: counts.reduce((sum, count) => sum + count),
        weight: (performance.now() - startedMs) / 1000,
      };
    } finally {
      clearTimeout(timer);
      close();
    }
  };
}
