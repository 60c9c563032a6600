/**
 * Calls on one key. Each can be encoded for both protocols: as a pipelined Redis-protocol request and as an HTTP request. A call
 * holds copies of the application's arguments, since it may be retried.
 */

import { QuoinError } from '../../base/errors.js';
import { toExpiryDate } from '../../base/expiry-date.js';
import { LIMITS } from '../../base/limits.js';
import { slotOf } from '../../base/slots.js';
import { type Bytes, type Entry, ownBytes } from '../bucket/bucket.js';
import type { KeyCallOptions } from '../bucket/bucket-transport.js';
import type { HttpAnswer, HttpRequest } from '../transport/http-exchange.js';
import type { RespValue } from '../transport/resp-reader.js';
import { encodedWord, type RequestWriter } from '../transport/resp-writer.js';
import { STAMP_WORDS, type WriteStamp } from '../transport/write-sessions.js';
import { HttpCall } from './call.js';
import { expiryOf, percentEncode, queryOf, versionOf } from './http-encoding.js';

/** The result when the node returns only the length of a long value. The value is then fetched over HTTP, on a separate connection. */
export const TOO_LONG: unique symbol = Symbol('too long');

/** Command names followed by the bucket name, RESP-encoded once per bucket. */
export class BucketWords {
  readonly name: string;
  /** The encoded bucket name without a command. */
  readonly bucket: Buffer;
  readonly read: Buffer;
  readonly entry: Buffer;
  readonly write: Buffer;
  readonly remove: Buffer;
  readonly call: Buffer;

  constructor(name: string) {
    this.name = name;
    this.bucket = encodedWord(name);
    const words = (command: string): Buffer => Buffer.concat([encodedWord(command), this.bucket]);
    this.read = words('QUOIN.READ');
    this.entry = words('QUOIN.ENTRY');
    this.write = words('QUOIN.WRITE');
    this.remove = words('QUOIN.REMOVE');
    this.call = words('QUOIN.CALL');
  }
}

export const R = encodedWord('R');
const W = encodedWord('W');
export const TTL = encodedWord('TTL');
export const TOKEN = encodedWord('TOKEN');
const IF = encodedWord('IF');
const ABSENT = encodedWord('absent');

function unexpected(): QuoinError {
  return new QuoinError('PROTOCOL_ERROR', "the node's answer has an unexpected form");
}

export abstract class KeyCall<Result> extends HttpCall<Result> {
  readonly words: BucketWords;
  readonly key: Buffer;
  readonly slot: number;

  constructor(words: BucketWords, key: Bytes) {
    super();
    this.words = words;
    this.key = ownBytes(key);
    this.slot = slotOf(this.key);
  }

  override get bucket(): string {
    return this.words.name;
  }

  get sizeBytes(): number {
    return this.key.length;
  }

  /** Whether the call may use the pipelined RESP connection. Otherwise it goes only over HTTP. */
  get isPipelined(): boolean {
    return this.sizeBytes <= LIMITS.maxPipelinedValueBytes;
  }

  /** Writes the whole request of the Redis protocol. */
  abstract write(writer: RequestWriter, stamp: WriteStamp | undefined): void;
  /** Decodes the RESP reply. Throws PROTOCOL_ERROR if it is malformed. */
  abstract resultOf(value: RespValue): Result | typeof TOO_LONG;

  protected httpRequest(
    method: HttpRequest['method'],
    query: Readonly<Record<string, string | number | undefined>>,
    headers: Readonly<Record<string, string>> = {},
    body?: Buffer,
  ): HttpRequest {
    const path = `/v1/kv/${this.words.name}/${percentEncode(this.key)}${queryOf(query)}`;
    return { method, path, headers, body };
  }
}

abstract class ReadingCall<Result> extends KeyCall<Result> {
  readonly #choice: KeyCallOptions;

  constructor(words: BucketWords, key: Bytes, choice: KeyCallOptions) {
    super(words, key);
    this.#choice = choice;
  }

  override get operation(): string {
    return 'get';
  }

  get isWrite(): boolean {
    return false;
  }

  /** A stale read does not need the leader, so it goes to any node over HTTP. */
  override get isPipelined(): boolean {
    return this.#choice.maxStalenessMs === undefined;
  }

  protected abstract get command(): Buffer;

  write(writer: RequestWriter): void {
    const { r } = this.#choice;
    writer.begin(r === undefined ? 3 : 5);
    writer.encoded(this.command);
    writer.bytes(this.key);
    if (r === undefined) return;
    writer.encoded(R);
    writer.number(r);
  }

  request(): HttpRequest {
    const { r, maxStalenessMs } = this.#choice;
    const staleness =
      maxStalenessMs === undefined ? {} : { consistency: 'stale', maxStaleness: `${maxStalenessMs}ms` };
    return this.httpRequest('GET', { r, ...staleness });
  }
}

function entryIn(answer: HttpAnswer): Entry | undefined {
  if (answer.status === 404) return undefined;
  return { value: answer.body, version: versionOf(answer), expiresAt: expiryOf(answer) };
}

export class ReadCall extends ReadingCall<Buffer | undefined> {
  protected get command(): Buffer {
    return this.words.read;
  }

  resultOf(value: RespValue): Buffer | undefined | typeof TOO_LONG {
    if (value === null) return undefined;
    if (typeof value === 'number') return TOO_LONG;
    if (!Buffer.isBuffer(value)) throw unexpected();
    return value;
  }

  resultOfAnswer(answer: HttpAnswer): Buffer | undefined {
    return entryIn(answer)?.value;
  }
}

export class EntryCall extends ReadingCall<Entry | undefined> {
  protected get command(): Buffer {
    return this.words.entry;
  }

  resultOf(answer: RespValue): Entry | undefined | typeof TOO_LONG {
    if (answer === null) return undefined;
    const [value, version, expiresAtMs] = Array.isArray(answer) ? answer : [];
    if (typeof value === 'number') return TOO_LONG;
    if (!Buffer.isBuffer(value) || typeof version !== 'number' || typeof expiresAtMs !== 'number')
      throw unexpected();
    return { value, version, expiresAt: toExpiryDate(expiresAtMs) };
  }

  resultOfAnswer(answer: HttpAnswer): Entry | undefined {
    return entryIn(answer);
  }
}

function conditionOf({ expected }: KeyCallOptions): Readonly<Record<string, string>> {
  if (expected === undefined) return {};
  if (expected === 'absent') return { 'if-none-match': '*' };
  return { 'if-match': expected === 'present' ? '*' : `"${expected}"` };
}

/** Resolves to the new version. */
export class WriteCall extends KeyCall<number> {
  readonly #value: Buffer;
  readonly #choice: KeyCallOptions;

  constructor(words: BucketWords, key: Bytes, value: Bytes, choice: KeyCallOptions) {
    super(words, key);
    this.#value = ownBytes(value);
    this.#choice = choice;
  }

  override get operation(): string {
    return 'set';
  }

  get isWrite(): boolean {
    return true;
  }

  override get sizeBytes(): number {
    return this.key.length + this.#value.length;
  }

  override get isPipelined(): boolean {
    return super.isPipelined && this.#choice.expected !== 'present';
  }

  write(writer: RequestWriter, stamp: WriteStamp | undefined): void {
    const { ttlMs, w, expected, token } = this.#choice;
    const options = [ttlMs, w, expected, token].reduce<number>(
      (words, option) => (option === undefined ? words : words + 2),
      0,
    );
    writer.begin(4 + options + (stamp === undefined ? 0 : STAMP_WORDS));
    writer.encoded(this.words.write);
    writer.bytes(this.key);
    writer.bytes(this.#value);
    if (options > 0) this.#writeOptions(writer);
    stamp?.write(writer);
  }

  #writeOptions(writer: RequestWriter): void {
    const { ttlMs, w, expected, token } = this.#choice;
    if (ttlMs !== undefined) {
      writer.encoded(TTL);
      writer.number(ttlMs);
    }
    if (w !== undefined) {
      writer.encoded(W);
      writer.number(w);
    }
    if (token !== undefined) {
      writer.encoded(TOKEN);
      writer.number(token);
    }
    if (expected === undefined) return;
    writer.encoded(IF);
    if (typeof expected === 'number') writer.number(expected);
    else writer.encoded(ABSENT);
  }

  resultOf(value: RespValue): number {
    if (typeof value !== 'number') throw unexpected();
    return value;
  }

  request(): HttpRequest {
    const { ttlMs, w, token } = this.#choice;
    const ttl = ttlMs === undefined ? undefined : `${ttlMs}ms`;
    return this.httpRequest('PUT', { ttl, w, token }, conditionOf(this.#choice), this.#value);
  }

  resultOfAnswer(answer: HttpAnswer): number {
    return versionOf(answer);
  }
}

/** Resolves to whether there was something to remove. */
export class RemoveCall extends KeyCall<boolean> {
  readonly #w: number | undefined;
  readonly #token: number | undefined;

  constructor(words: BucketWords, key: Bytes, { w, token }: KeyCallOptions) {
    super(words, key);
    this.#w = w;
    this.#token = token;
  }

  override get operation(): string {
    return 'delete';
  }

  get isWrite(): boolean {
    return true;
  }

  write(writer: RequestWriter, stamp: WriteStamp | undefined): void {
    const optionWords = (this.#w === undefined ? 0 : 2) + (this.#token === undefined ? 0 : 2);
    writer.begin(3 + optionWords + (stamp === undefined ? 0 : STAMP_WORDS));
    writer.encoded(this.words.remove);
    writer.bytes(this.key);
    if (this.#w !== undefined) {
      writer.encoded(W);
      writer.number(this.#w);
    }
    if (this.#token !== undefined) {
      writer.encoded(TOKEN);
      writer.number(this.#token);
    }
    stamp?.write(writer);
  }

  resultOf(value: RespValue): boolean {
    if (value !== 0 && value !== 1) throw unexpected();
    return value === 1;
  }

  request(): HttpRequest {
    return this.httpRequest('DELETE', { w: this.#w, token: this.#token });
  }

  resultOfAnswer({ status }: HttpAnswer): boolean {
    return status !== 404;
  }
}
