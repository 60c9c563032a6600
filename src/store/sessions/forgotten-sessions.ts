/**
 * What a group keeps of the sessions that it has forgotten: for each, the first sequence that it has never seen. A retry has a lower
 * one and is rejected, while the next write of a client that was only idle runs. @level 6
 *
 * Invariants:
 * - the content and its order, oldest first, are a function of the log;
 * - a record ages by sweeps, not by time, so a leap of cluster time removes none early.
 */
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';

export const FORGOTTEN_SESSIONS_LEVEL = 6;
export const SESSION_KEY_BYTES = 8;
/** Sweeps happen eight times in an hour of a log that takes writes, so this is a day. */
const KEPT_SWEEPS = 192;
/** Each takes about 12 bytes in every checkpoint of the group. */
export const MAX_FORGOTTEN_SESSIONS = 50_000;

interface ForgottenSession {
  /** One past the highest sequence that may have been executed. */
  end: number;
  sweepsLeft: number;
}

export class ForgottenSessions {
  readonly #sessions = new Map<string, ForgottenSession>();

  get isEmpty(): boolean {
    return this.#sessions.size === 0;
  }

  /** Call `trim` after the last one. */
  add(key: string, end: number, sweepsLeft = KEPT_SWEEPS): void {
    const known = this.#sessions.get(key);
    this.#sessions.set(key, {
      end: Math.max(end, known?.end ?? 0),
      sweepsLeft: Math.max(sweepsLeft, known?.sweepsLeft ?? 0),
    });
  }

  trim(): void {
    for (const key of this.#sessions.keys()) {
      if (this.#sessions.size <= MAX_FORGOTTEN_SESSIONS) return;
      this.#sessions.delete(key);
    }
  }

  /** Returns the sequence below which commands may have been executed, which is 0 for an unknown session. */
  getEnd(key: string): number {
    return this.#sessions.get(key)?.end ?? 0;
  }

  delete(key: string): void {
    this.#sessions.delete(key);
  }

  sweep(): void {
    for (const [key, session] of this.#sessions) if (--session.sweepsLeft <= 0) this.#sessions.delete(key);
  }

  clear(): void {
    this.#sessions.clear();
  }

  write(writer: ByteWriter): void {
    writer.varint(this.#sessions.size);
    for (const [key, { end, sweepsLeft }] of this.#sessions) {
      for (let i = 0; i < SESSION_KEY_BYTES; i++) writer.u8(key.charCodeAt(i));
      writer.varint(end);
      writer.varint(sweepsLeft);
    }
  }

  /** Adds the output of `write`. `absorb` returns true for a session that is in use here, and so needs no record. */
  read(reader: ByteReader, absorb: (key: string, end: number) => boolean): void {
    for (let left = reader.varint(); left > 0; left--) {
      const key = reader.raw(SESSION_KEY_BYTES).toString('latin1');
      const end = reader.varint();
      const sweepsLeft = reader.varint();
      if (!absorb(key, end)) this.add(key, end, sweepsLeft);
    }
    this.trim();
  }
}
