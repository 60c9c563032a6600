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
import type { Timer } from '../../env/env.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { BackupSource } from './source.js';
import type { BackupCall, BackupParts } from './types.js';

interface PendingCall {
  readonly to: NodeId;
  readonly settle: (response: Buffer | Error) => void;
  readonly timer: Timer;
}

export class BackupCalls {
  readonly #parts: Pick<BackupParts, 'env' | 'self' | 'peers' | 'driver'>;
  /** Serves the requests of other nodes, and those of this node itself. */
  readonly #source: BackupSource;
  readonly #pending = new Map<number, PendingCall>();
  /** Starts at a random number, so that a response to an earlier process of this node cannot be mistaken for one to this process. */
  #nextId: number;

  constructor(parts: Pick<BackupParts, 'env' | 'self' | 'peers' | 'driver'>, source: BackupSource) {
    this.#parts = parts;
    this.#source = source;
    this.#nextId = parts.env.random.integer(2 ** 32);
  }

  send(to: NodeId, request: BackupCall, timeoutMs: number): Promise<Buffer> {
    const { env, self, peers } = this.#parts;
    return new Promise((resolve, reject) => {
      const id = this.#nextId++;
      const settle = (response: Buffer | Error): void => {
        const pending = this.#pending.get(id);
        if (pending === undefined) return;
        pending.timer.cancel();
        this.#pending.delete(id);
        if (response instanceof Error) reject(response);
        else resolve(response);
      };
      const timer = env.clock.setTimer(timeoutMs, () =>
        settle(new QuoinError('UNREACHABLE', `node ${to} did not answer within ${timeoutMs} ms`)),
      );
      this.#pending.set(id, { to, settle, timer });
      if (to === self) {
        this.#source.handle(self, request).then(settle, (error: unknown) => settle(asError(error)));
        return;
      }
      const writer = new ByteWriter(256);
      writer.varint(id);
      writer.raw(Buffer.from(JSON.stringify(request), 'utf8'));
      if (peers.sendMessage(to, MESSAGE.backup, 0, writer.take())) this.#parts.driver.schedule();
      else settle(new QuoinError('UNREACHABLE', `node ${to} cannot be reached`));
    });
  }

  receive(from: NodeId, kind: MessageKind, body: Buffer): void {
    const reader = new ByteReader(body);
    const id = reader.varint();
    if (kind === MESSAGE.backupReply) {
      const pending = this.#pending.get(id);
      if (pending?.to !== from) return;
      const isSuccess = reader.u8() === 1;
      const response = reader.raw(reader.remainingBytes);
      pending.settle(isSuccess ? response : new QuoinError('BACKUP_FAILED', response.toString('utf8')));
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
    for (const { to, settle } of [...this.#pending.values()])
      if (to === peer) settle(new QuoinError('UNREACHABLE', `the link to node ${peer} has ended`));
  }

  /** Fails everything in flight. */
  stop(): void {
    for (const { settle } of [...this.#pending.values()])
      settle(new QuoinError('SHUTTING_DOWN', 'the node is stopping'));
  }
}
