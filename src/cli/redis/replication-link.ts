/**
 * The replica's side of Redis's replication protocol (PSYNC): a snapshot, and then the stream of the master's writes.
 *
 * Both go to temporary files at the speed of the network. The master therefore never has to buffer its writes while the snapshot is
 * loaded, which would make it drop the link. A broken link continues at the next byte of the stream, if the master still has it.
 */
import { connect, type Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { asError, QuoinError } from '../../base/errors.js';
import { formatAddress } from '../../base/network/address.js';
import type { Seed } from '../../client/discovery/seeds.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import { RespError } from '../../client/transport/resp-reader.js';
import { connectionProblem, serverName } from '../../client/transport/tls.js';
import { EMPTY } from '../../keyspace/arguments.js';
import { RandomAccessFile } from '../rdb/random-access-file.js';
import { authCommand, isTransient, toLoginError, toRedisError, unreachableRedis } from './connection.js';

/** Redis's default `repl-timeout`. A master sends a newline or a PING more often than that. */
const REPL_TIMEOUT_MS = 60_000;
const ACK_EVERY_MS = 1000;
const RECONNECT_PAUSE_MS = 500;
/** When this much of the stream is buffered on disk, the socket is not read until all of it has been consumed. */
const MAX_BACKLOG_BYTES = 16 * 1024 ** 3;
const MAX_LINE_BYTES = 64 * 1024;
const READ_BYTES = 256 * 1024;

/** The master rejects replication, either in general or for this user. */
export class ReplicationRefused extends Error {}

/** The copy cannot be continued, and needs a new snapshot. The message says why. */
export class FullSyncNeeded extends QuoinError {
  constructor(message: string) {
    super('NOT_SUPPORTED', message, { remedy: 'Run the command again.' });
  }
}

/** One connection to the master. */
class MasterSocket {
  readonly #address: string;
  readonly #socket: Socket;
  readonly #chunks: AsyncIterator<Buffer, undefined>;
  #unread: Buffer = EMPTY;

  constructor({ host, port, tls }: Seed) {
    this.#address = formatAddress(host, port);
    this.#socket =
      tls === undefined ? connect({ host, port }) : connectTls({ host, port, ...tls, ...serverName(host) });
    // The next read reports the error.
    this.#socket.setNoDelay(true).on('error', () => undefined);
    this.#chunks = this.#socket[Symbol.asyncIterator]() as AsyncIterator<Buffer, undefined>;
  }

  send(argv: CommandArgv): void {
    const encoded = argv.map((arg) => `$${Buffer.byteLength(arg)}\r\n${arg.toString()}\r\n`);
    this.#socket.write(`*${argv.length}\r\n${encoded.join('')}`);
  }

  async read(): Promise<Buffer> {
    const unread = this.#unread;
    this.#unread = EMPTY;
    if (unread.length > 0) return unread;
    const timer = setTimeout(() => this.#socket.destroy(new Error('the master is silent')), REPL_TIMEOUT_MS);
    try {
      const { value } = await this.#chunks.next();
      if (value === undefined) throw new Error('the master has closed the connection');
      return value;
    } catch (cause) {
      throw unreachableRedis(`${this.#address}: ${connectionProblem(asError(cause))}`, cause);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Puts back the end of the last read. */
  unread(bytes: Buffer): void {
    this.#unread = bytes;
  }

  /** Skips the empty lines with which a master keeps the connection alive while it prepares a snapshot. */
  async readLine(): Promise<string> {
    let line = '';
    while (line.length <= MAX_LINE_BYTES) {
      const bytes = await this.read();
      const end = bytes.indexOf('\n');
      line += bytes.toString('latin1', 0, end < 0 ? bytes.length : end);
      if (end < 0) continue;
      this.unread(bytes.subarray(end + 1));
      if (line !== '') return line.trimEnd();
    }
    throw new ReplicationRefused('its reply is too long');
  }

  request(...argv: CommandArgv): Promise<string> {
    this.send(argv);
    return this.readLine();
  }

  close(): void {
    this.#socket.destroy();
  }
}

export class ReplicationLink {
  readonly address: string;
  readonly snapshot = RandomAccessFile.createTemporary();
  replicationId = '?';
  /** The offset of the stream that the snapshot reflects. */
  snapshotOffset = 0;
  /** Why the link is being reconnected, or undefined while it is up. */
  outage: string | undefined;
  readonly #seed: Seed;
  readonly #backlog = RandomAccessFile.createTemporary();
  #takenBytes = 0;
  #receivedOffset = 0;
  #acknowledgedOffset = 0;
  #socket: MasterSocket | undefined;
  #isStreaming = false;
  #isMasterStopping = false;
  #isClosed = false;
  #failure: Error | undefined;
  #ackTimer: NodeJS.Timeout | undefined;
  #wake: (() => void) | undefined;

  constructor(seed: Seed) {
    this.#seed = seed;
    this.address = formatAddress(seed.host, seed.port);
  }

  /** Receives a snapshot. Rejects with `ReplicationRefused` if the master offers none. */
  async receiveSnapshot(): Promise<void> {
    const socket = await this.#connect();
    const reply = await this.#requestSync(socket, '-1');
    const [, id, offset] = /^\+FULLRESYNC (\S+) (\d+)$/.exec(reply) ?? [];
    if (id === undefined) throw new ReplicationRefused(reply);
    this.replicationId = id;
    this.snapshotOffset = this.#receivedOffset = Number(offset);
    const header = await socket.readLine();
    if (/^\$EOF:.{40}$/.test(header))
      await this.#receiveUntil(socket, Buffer.from(header.slice(-40), 'latin1'));
    else if (/^\$\d+$/.test(header)) await this.#receiveBytes(socket, Number(header.slice(1)));
    else throw new ReplicationRefused(header);
  }

  /** Begins to receive the stream that follows the snapshot. */
  startStream(): void {
    this.#isStreaming = true;
    // After a diskless transfer the master waits for an acknowledgement before it sends the stream.
    this.#sendAck();
    this.#ackTimer = setInterval(() => this.#sendAck(), ACK_EVERY_MS);
    this.#receiveStream().catch((error: unknown) => {
      this.#failure = asError(error);
      this.disconnect();
    });
  }

  get hasBytes(): boolean {
    return this.#takenBytes < this.#backlog.sizeBytes;
  }

  /**
   * Returns the next bytes of the stream, or an empty buffer. If the link has failed, throws that error once all received bytes
   * have been consumed.
   */
  take(): Buffer {
    const bytes = this.#backlog.read(this.#takenBytes, READ_BYTES);
    if (bytes.length === 0 && this.#failure !== undefined) throw this.#failure;
    this.#takenBytes += bytes.length;
    if (this.#takenBytes === this.#backlog.sizeBytes && this.#takenBytes > READ_BYTES) {
      this.#backlog.clear();
      this.#takenBytes = 0;
    }
    return bytes;
  }

  /** Resolves when there are bytes to take, or after the given time. */
  async waitForBytes(maxWaitMs: number): Promise<void> {
    if (this.hasBytes) return;
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
      timer = setTimeout(resolve, maxWaitMs);
    });
    clearTimeout(timer);
  }

  /** Tells the master how far its writes have been applied, which is what WAIT and INFO report there. */
  acknowledge(offset: number): void {
    if (offset === this.#acknowledgedOffset) return;
    this.#acknowledgedOffset = offset;
    this.#sendAck();
  }

  /** Ends the connection for good. What has been received stays readable. */
  disconnect(): void {
    this.#isClosed = true;
    clearInterval(this.#ackTimer);
    this.#socket?.close();
  }

  close(): void {
    this.disconnect();
    this.snapshot.close();
    this.#backlog.close();
  }

  /** A master that shuts down pauses its clients until all replicas have acknowledged its exact offset. */
  setMasterStopping(isStopping: boolean): void {
    this.#isMasterStopping = isStopping;
    if (isStopping) this.#sendAck();
  }

  /**
   * FAILOVER promotes the first replica whose offset equals the master's, so the link reports one byte less, and never 0.
   * WAIT still counts the link, because it appends a request for acknowledgements to the stream.
   */
  #sendAck(): void {
    const offset = this.#isMasterStopping
      ? this.#acknowledgedOffset
      : Math.max(1, this.#acknowledgedOffset - 1);
    if (this.#isStreaming) this.#socket?.send(['REPLCONF', 'ACK', String(offset)]);
  }

  /** Throws if the link is closed: bytes can still arrive then, when the file descriptors may already belong to other files. */
  #store(file: RandomAccessFile, bytes: Buffer): void {
    if (this.#isClosed) throw new QuoinError('CLOSED', 'the replication link is closed');
    file.write(bytes);
  }

  async #connect(): Promise<MasterSocket> {
    const socket = new MasterSocket(this.#seed);
    this.#socket = socket;
    const auth = authCommand(this.#seed);
    const reply = auth && (await socket.request(...auth));
    if (reply?.startsWith('-')) {
      const error = toRedisError(this.address, new RespError(reply.slice(1)));
      throw isTransient(error) ? error : toLoginError(this.address, new RespError(reply));
    }
    return socket;
  }

  async #requestSync(socket: MasterSocket, offset: string): Promise<string> {
    // Servers that reject these options still replicate. Valkey 9 sends the expiry of fields only to replicas of its own version.
    await socket.request('REPLCONF', 'capa', 'eof', 'capa', 'psync2');
    await socket.request('REPLCONF', 'version', '9.0.0');
    const reply = await socket.request('PSYNC', this.replicationId, offset);
    if (!reply.startsWith('-')) return reply;
    const error = toRedisError(this.address, new RespError(reply.slice(1)));
    throw isTransient(error) ? error : new ReplicationRefused(reply.slice(1).replace(/, with args.*/, ''));
  }

  async #receiveBytes(socket: MasterSocket, sizeBytes: number): Promise<void> {
    while (this.snapshot.sizeBytes < sizeBytes) {
      const bytes = await socket.read();
      const missing = sizeBytes - this.snapshot.sizeBytes;
      this.#store(this.snapshot, bytes.subarray(0, missing));
      socket.unread(bytes.subarray(missing));
    }
  }

  async #receiveUntil(socket: MasterSocket, mark: Buffer): Promise<void> {
    for (let held: Buffer = EMPTY; ;) {
      const bytes = Buffer.concat([held, await socket.read()]);
      const markAt = bytes.indexOf(mark);
      // The last bytes are held back, because they may be the beginning of the mark.
      const end = markAt < 0 ? Math.max(0, bytes.length - mark.length) : markAt;
      this.#store(this.snapshot, bytes.subarray(0, end));
      held = bytes.subarray(end);
      if (markAt >= 0) {
        socket.unread(held.subarray(mark.length));
        return;
      }
    }
  }

  async #receiveStream(): Promise<void> {
    while (!this.#isClosed)
      try {
        if (this.#backlog.sizeBytes >= MAX_BACKLOG_BYTES) await delay(RECONNECT_PAUSE_MS);
        else if (!this.#isStreaming) await this.#resume();
        else {
          const bytes = await this.#socket!.read();
          this.#store(this.#backlog, bytes);
          this.#receivedOffset += bytes.length;
          this.#wake?.();
        }
      } catch (error) {
        this.#isStreaming = this.#isMasterStopping = false;
        this.#socket?.close();
        if (error instanceof ReplicationRefused)
          throw new FullSyncNeeded(`${this.address} no longer accepts the link`);
        if (!isTransient(error)) throw error;
        this.outage = error.message;
        if (!this.#isClosed) await delay(RECONNECT_PAUSE_MS);
      }
  }

  async #resume(): Promise<void> {
    const reply = await this.#requestSync(await this.#connect(), String(this.#receivedOffset + 1));
    const [status, id = this.replicationId] = reply.split(' ');
    if (status !== '+CONTINUE')
      throw new FullSyncNeeded(`${this.address} no longer has the writes since the link broke`);
    this.replicationId = id;
    this.outage = undefined;
    this.#isStreaming = true;
  }
}
