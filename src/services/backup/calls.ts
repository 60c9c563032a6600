/**
 * The requests that a node sends to other nodes for a backup, and their responses.
 *
 *   backup       id varint | request as JSON
 *   backupReply  id varint | isSuccess u8 | response, or an error message (UTF-8)
 *
 * Invariant: every request completes, with a response or at its deadline.
 */
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { asError, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import { countIdsFrom, type PeerRequestFailure, PeerRequests } from '../../peers/peer-requests.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { BackupSource } from './source.js';
import type { BackupCall, BackupParts } from './types.js';

interface PendingCall {
  readonly to: NodeId;
  readonly request: BackupCall;
  readonly timeoutMs: number;
  resolve(response: Buffer): void;
  reject(error: Error): void;
}

function toError({ to, timeoutMs }: PendingCall, failure: PeerRequestFailure): QuoinError {
  switch (failure) {
    case 'unsent':
      return new QuoinError('UNREACHABLE', `node ${to} cannot be reached`);
    case 'timeout':
      return new QuoinError('UNREACHABLE', `node ${to} did not answer within ${timeoutMs} ms`);
    case 'reset':
      return new QuoinError('UNREACHABLE', `the link to node ${to} has ended`);
    case 'stopped':
      return new QuoinError('SHUTTING_DOWN', 'the node is stopping');
  }
}

export class BackupCalls {
  readonly #parts: Pick<BackupParts, 'env' | 'self' | 'peers' | 'driver'>;
  /** Serves the requests of other nodes, and those of this node itself. */
  readonly #source: BackupSource;
  readonly #requests: PeerRequests<PendingCall>;

  constructor(parts: Pick<BackupParts, 'env' | 'self' | 'peers' | 'driver'>, source: BackupSource) {
    this.#parts = parts;
    this.#source = source;
    const { clock, random } = parts.env;
    this.#requests = new PeerRequests({
      clock: clock.running,
      timers: clock,
      nextId: countIdsFrom(random.integer(2 ** 32)),
      send: (id, call) => this.#send(id, call),
      onFailure: (call, failure) => call.reject(toError(call, failure)),
    });
  }

  send(to: NodeId, request: BackupCall, timeoutMs: number): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      this.#requests.start({ to, request, timeoutMs, resolve, reject }, timeoutMs, to);
    });
  }

  #send(id: number, { to, request }: PendingCall): boolean {
    const { self, peers, driver } = this.#parts;
    if (to === self) {
      this.#source.handle(self, request).then(
        (response) => this.#requests.take(id)?.resolve(response),
        (error: unknown) => this.#requests.take(id)?.reject(asError(error)),
      );
      return true;
    }
    const writer = new ByteWriter(256);
    writer.varint(id);
    writer.raw(Buffer.from(JSON.stringify(request), 'utf8'));
    const isSent = peers.sendMessage(to, MESSAGE.backup, 0, writer.take());
    if (isSent) driver.schedule();
    return isSent;
  }

  receive(from: NodeId, kind: MessageKind, body: Buffer): void {
    const reader = new ByteReader(body);
    const id = reader.varint();
    if (kind === MESSAGE.backupReply) {
      const isSuccess = reader.u8() === 1;
      const response = reader.raw(reader.remainingBytes);
      const call = this.#requests.take(id, from);
      if (isSuccess) call?.resolve(response);
      else call?.reject(new QuoinError('BACKUP_FAILED', response.toString('utf8')));
      return;
    }
    const request = JSON.parse(reader.raw(reader.remainingBytes).toString('utf8')) as BackupCall;
    this.#source.handle(from, request).then(
      (response) => this.#reply(from, id, true, response),
      (error: unknown) => this.#reply(from, id, false, Buffer.from(asError(error).message, 'utf8')),
    );
  }

  #reply(to: NodeId, id: number, isSuccess: boolean, response: Buffer): void {
    const { peers } = this.#parts;
    const header = new ByteWriter(16);
    header.varint(id);
    header.u8(isSuccess ? 1 : 0);
    if (response.length > LIMITS.maxFrameBytes / 2)
      peers.sendLarge(to, MESSAGE.backupReply, 0, [header.take(), response], false);
    else {
      header.raw(response);
      peers.sendMessage(to, MESSAGE.backupReply, 0, header.take());
    }
    this.#parts.driver.schedule();
  }

  /** Fails the pending requests to this peer, because they may have been lost. */
  peerReset(peer: NodeId): void {
    this.#requests.peerReset(peer);
  }

  /** Fails everything in flight. */
  stop(): void {
    this.#requests.stop();
  }
}
