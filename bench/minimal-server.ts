/**
 * The least that a replicated, durable SET costs in Node.js: `node minimal-server.js NUMBER BASE_PORT DIRECTORY`, for the numbers 0 to 2.
 * It is a yardstick, not a store: server 0 leads for good, and there are no reads, elections, checkpoints or recovery.
 *
 * The requests of one loop iteration become one entry, which each server checksums, appends, syncs and applies to a `Map`.
 *
 * Invariants:
 * - a client gets its reply only after the leader and one follower have synced its write;
 * - at most one entry is uncommitted, so the requests that arrive meanwhile share the next one.
 */
import { fdatasyncSync, openSync, writeSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { SharedReads } from '../src/base/network/shared-reads.js';

const HOST = '127.0.0.1';
const FOLLOWERS = 2;
const LOG_BYTES = 32 * 1024 * 1024;
const PAGE_BYTES = 4096;
/** An entry in the log begins with its size and its checksum. */
const HEADER_BYTES = 8;
const MAX_ENTRY_BYTES = 1024 * 1024;
const [ZERO, CARRIAGE_RETURN] = [48, 13];

/** A ring that is written once at the start, so that a sync never has to store a new size of the file. */
class RingLog {
  readonly #file: number;
  readonly #block = Buffer.allocUnsafeSlow(MAX_ENTRY_BYTES);
  #tail = 0;

  constructor(path: string) {
    this.#file = openSync(path, 'w+');
    const zeros = Buffer.alloc(PAGE_BYTES);
    for (let at = 0; at < LOG_BYTES; at += PAGE_BYTES) writeSync(this.#file, zeros);
    fdatasyncSync(this.#file);
  }

  /** Returns when the text is on the disk. */
  append(text: string): void {
    const block = this.#block;
    const size = HEADER_BYTES + text.length;
    if (size > block.length) throw new Error(`an entry of ${size} bytes is too large`);
    block.write(text, HEADER_BYTES, 'latin1');
    block.writeUInt32LE(size, 0);
    block.writeUInt32LE(crc32(block.subarray(HEADER_BYTES, size)), 4);
    if (this.#tail + size > LOG_BYTES) this.#tail = 0;
    this.#tail += writeSync(this.#file, block, 0, size, this.#tail);
    fdatasyncSync(this.#file);
  }
}

/** The arguments of the command that `parseCommand` has read last. One array serves all commands. */
const args: string[] = [];

/** Reads a command of at most nine arguments. Returns its end, or -1 if it is incomplete. */
function parseCommand(text: string, start: number): number {
  let at = start + '*3\r\n'.length;
  if (at > text.length) return -1;
  const count = text.charCodeAt(start + 1) - ZERO;
  for (let index = 0; index < count; index++) {
    let size = 0;
    for (at++; at < text.length && text.charCodeAt(at) !== CARRIAGE_RETURN; at++)
      size = 10 * size + text.charCodeAt(at) - ZERO;
    if (at + size + 4 > text.length) return -1;
    args[index] = text.slice(at + 2, at + 2 + size);
    at += size + 4;
  }
  return at;
}

/** Handles the whole messages in the text, and returns where the incomplete rest begins. */
type Receive = (socket: Socket, text: string) => number;

/** Between servers, a message is a line with an index and a length, followed by a body of that length. */
const encodeMessage = (index: number, body = ''): string => `${index} ${body.length}\n${body}`;

function parseMessages(text: string, onMessage: (index: number, body: string) => void): number {
  for (let at = 0; ;) {
    const [space, lineEnd] = [text.indexOf(' ', at), text.indexOf('\n', at)];
    const end = lineEnd + 1 + Number(text.slice(space + 1, lineEnd));
    if (lineEnd < 0 || end > text.length) return at;
    onMessage(Number(text.slice(at, space)), text.slice(lineEnd + 1, end));
    at = end;
  }
}

const reads = new SharedReads();
const data = new Map<string, string>();

function openSocket(open: (onData: (chunk: Buffer) => void) => Socket, receive: Receive): Socket {
  let rest = '';
  const socket = open((chunk) => {
    const text = rest + chunk.toString('latin1');
    rest = text.slice(receive(socket, text));
  });
  // A client that disconnects must not end the server.
  return socket.setNoDelay(true).on('error', () => {});
}

function listen(port: number, receive: Receive, onSocket?: (socket: Socket) => void): void {
  createServer({ pauseOnConnect: true }, (accepted) => {
    const socket = openSocket((onData) => reads.attach(accepted, onData), receive);
    onSocket?.(socket);
  }).listen(port, HOST, () => console.log(`listening on ${port}`));
}

function applyEntry(entry: string): void {
  for (let at = 0; at < entry.length;) {
    at = parseCommand(entry, at);
    data.set(args[1]!, args[2]!);
  }
}

interface Batch {
  entry: string;
  readonly clients: Socket[];
}

function lead(log: RingLog, clientPort: number, peerPort: number): void {
  const followers: Socket[] = [];
  let next: Batch = { entry: '', clients: [] };
  let uncommitted: Batch | undefined;
  let lastIndex = 0;
  let followerIndex = 0;
  let isScheduled = false;

  const iterate = (): void => {
    isScheduled = false;
    if (followerIndex < lastIndex) return;
    const committed = uncommitted;
    if (committed !== undefined) applyEntry(committed.entry);
    for (const client of committed?.clients ?? []) client.write('+OK\r\n', 'latin1');
    uncommitted = undefined;
    if (next.entry === '') return;
    uncommitted = next;
    next = { entry: '', clients: [] };
    const message = encodeMessage(++lastIndex, uncommitted.entry);
    for (const follower of followers) follower.write(message, 'latin1');
    log.append(uncommitted.entry);
  };
  const schedule = (): void => {
    if (!isScheduled) setImmediate(iterate);
    isScheduled = true;
  };
  const onSynced = (index: number): void => {
    if (index <= followerIndex) return;
    followerIndex = index;
    schedule();
  };
  const receiveCommands: Receive = (client, text) => {
    let at = 0;
    for (let end = parseCommand(text, at); end > 0; end = parseCommand(text, at)) {
      if (args[0] === 'SET') {
        next.entry += text.slice(at, end);
        next.clients.push(client);
        schedule();
      } else client.write(args[0] === 'DBSIZE' ? `:${data.size}\r\n` : '-ERR only SET and DBSIZE\r\n');
      at = end;
    }
    return at;
  };
  listen(
    peerPort,
    (_follower, text) => parseMessages(text, onSynced),
    (follower) => {
      if (followers.push(follower) === FOLLOWERS) listen(clientPort, receiveCommands);
    },
  );
}

function follow(log: RingLog, peerPort: number): void {
  /** An entry shows that all before it are committed. */
  const unapplied: string[] = [];
  const receiveEntries: Receive = (leader, text) => {
    let unsynced = '';
    let lastIndex = 0;
    const end = parseMessages(text, (index, entry) => {
      lastIndex = index;
      unsynced += entry;
      unapplied.push(entry);
    });
    if (unsynced === '') return end;
    log.append(unsynced);
    leader.write(encodeMessage(lastIndex), 'latin1');
    while (unapplied.length > 1) applyEntry(unapplied.shift()!);
    return end;
  };
  openSocket((onData) => reads.connect({ host: HOST, port: peerPort }, onData), receiveEntries);
}

const [number, basePort, directory = '.'] = process.argv.slice(2);
const log = new RingLog(join(directory, `log-${number}`));
if (number === '0') lead(log, Number(basePort), Number(basePort) + 1);
else follow(log, Number(basePort) + 1);
