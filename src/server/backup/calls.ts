/**
 * The requests that a node sends to other nodes for a backup, and their responses.
 *
 *   backup       id varint | request as JSON
 *   backupReply  id varint | isSuccess u8 | response, or an error message (UTF-8)
 *
 * Invariant: every request completes, with a response or at its deadline.
 */
import { ByteReader, ByteWriter } from '../../base/bytes.js';
import { asError, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Timer } from '../../env/env.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { BackupSource } from './source.js';
import type { BackupParts, Question } from './types.js';

interface Asked {
  readonly to: NodeId;
  readonly settle: (answer: Buffer | Error) => void;
  readonly timer: Timer;
}

export class BackupCalls {
  readonly #parts: Pick<BackupParts, 'env' | 'self' | 'peers' | 'pump'>;
  /** Serves the requests of other nodes, and those of this node itself. */
  readonly #source: BackupSource;
  readonly #asked = new Map<number, Asked>();
  /** Starts at a random number, so that a response to an earlier process of this node cannot be mistaken for one to this process. */
  #nextId: number;

  constructor(parts: Pick<BackupParts, 'env' | 'self' | 'peers' | 'pump'>, source: BackupSource) {
    this.#parts = parts;
    this.#source = source;
    this.#nextId = parts.env.random.integer(2 ** 32);
  }

  ask(to: NodeId, question: Question, timeoutMs: number): Promise<Buffer> {
    const { env, self, peers } = this.#parts;
    return new Promise((resolve, reject) => {
      const id = this.#nextId++;
      const settle = (answer: Buffer | Error): void => {
        const asked = this.#asked.get(id);
        if (asked === undefined) return;
        asked.timer.cancel();
        this.#asked.delete(id);
        if (answer instanceof Error) reject(answer);
        else resolve(answer);
      };
      const timer = env.clock.setTimer(timeoutMs, () =>
        settle(new QuoinError('UNREACHABLE', `node ${to} did not answer within ${timeoutMs} ms`)),
      );
      this.#asked.set(id, { to, settle, timer });
      if (to === self) {
        this.#source.answer(self, question).then(settle, (error: unknown) => settle(asError(error)));
        return;
      }
      const writer = new ByteWriter(256);
      writer.varint(id);
      writer.raw(Buffer.from(JSON.stringify(question), 'utf8'));
      if (peers.sendMessage(to, MESSAGE.backup, 0, writer.take())) this.#parts.pump.schedule();
      else settle(new QuoinError('UNREACHABLE', `node ${to} cannot be reached`));
    });
  }

  receive(from: NodeId, kind: MessageKind, body: Buffer): void {
    const reader = new ByteReader(body);
    const id = reader.varint();
    if (kind === MESSAGE.backupReply) {
      const asked = this.#asked.get(id);
      if (asked?.to !== from) return;
      const isAnswered = reader.u8() === 1;
      const answer = reader.raw(reader.remainingBytes);
      asked.settle(isAnswered ? answer : new QuoinError('BACKUP_FAILED', answer.toString('utf8')));
      return;
    }
    const question = JSON.parse(reader.raw(reader.remainingBytes).toString('utf8')) as Question;
    this.#source.answer(from, question).then(
      (answer) => this.#reply(from, id, true, answer),
      (error: unknown) => this.#reply(from, id, false, Buffer.from(asError(error).message, 'utf8')),
    );
  }

  #reply(to: NodeId, id: number, isAnswered: boolean, answer: Buffer): void {
    const { peers } = this.#parts;
    const head = new ByteWriter(16);
    head.varint(id);
    head.u8(isAnswered ? 1 : 0);
    if (answer.length > LIMITS.maxFrameBytes / 2)
      peers.sendLarge(to, MESSAGE.backupReply, 0, [head.take(), answer], false);
    else {
      head.raw(answer);
      peers.sendMessage(to, MESSAGE.backupReply, 0, head.take());
    }
    this.#parts.pump.schedule();
  }

  /** Fails the pending requests to this peer, because they may have been lost. */
  peerReset(peer: NodeId): void {
    for (const { to, settle } of [...this.#asked.values()])
      if (to === peer) settle(new QuoinError('UNREACHABLE', `the link to node ${peer} has ended`));
  }

  /** Fails everything in flight. */
  stop(): void {
    for (const { settle } of [...this.#asked.values()])
      settle(new QuoinError('SHUTTING_DOWN', 'the node is stopping'));
  }
}
