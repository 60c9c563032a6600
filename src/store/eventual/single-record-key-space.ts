/**
 * A read-only key space with exactly the record that a quorum read has found, so that commands which read one key can use their
 * own `execute`.
 *
 * A single object serves all reads, one after the other: commands run synchronously and keep no reference to it. It is also their
 * context.
 */
import { FIRST_LEVEL } from '../../base/levels.js';
import { computeKeyHash, computeSlot } from '../../base/slots.js';
import type { ExecutionContext } from '../../commands/definition.js';
import type { EngineRecord } from '../../engine/record.js';
import type { KeyVisitor } from '../../keyspace/key-space.js';
import { isDead, type QuorumRecord } from '../../protocol/quorum/types.js';
import { ReadOnlyKeySpace } from './quorum-key-space.js';

const NO_KEY = Buffer.alloc(0);

export class SingleRecordKeySpace extends ReadOnlyKeySpace implements ExecutionContext {
  readonly keyspace = this;
  nowMs = 0;
  level = FIRST_LEVEL;
  #key: Buffer = NO_KEY;
  /** The record, if it is alive. */
  #record: EngineRecord | undefined;

  /** Sets the record that the next command sees. It may be dead or alive, and is undefined if no replica has any. */
  hold(key: Buffer, record: QuorumRecord | undefined, nowMs: number): void {
    this.nowMs = nowMs;
    this.#key = key;
    this.#record = record === undefined || isDead(record, nowMs) ? undefined : record;
  }

  /** Releases the last read's record, so that its memory can be freed. */
  release(): void {
    this.#key = NO_KEY;
    this.#record = undefined;
  }

  get(key: Buffer): EngineRecord | undefined {
    return key === this.#key || key.equals(this.#key) ? this.#record : undefined;
  }

  scan(fromKeyHash: number, toKeyHash: number, visitor: KeyVisitor): void {
    const keyHash = computeKeyHash(this.#key);
    if (this.#record !== undefined && keyHash >= fromKeyHash && keyHash < toKeyHash)
      visitor(keyHash, this.#key, this.#record.version);
  }

  keyCount(): number {
    return this.#record === undefined ? 0 : 1;
  }

  keyCountInSlot(slot: number): number {
    return computeSlot(this.#key) === slot ? this.keyCount() : 0;
  }
}
