/** A command of a typed handle over the network: `QUOIN.CALL` over the Redis protocol, `POST /v1/commands/{bucket}` over HTTP. */
import { type PlainReply, replyToJson } from '../../base/plain-reply.js';
import { keyIn, queryOf } from '../calls/http-encoding.js';
import { type BucketWords, KeyCall, TOKEN } from '../calls/key-call.js';
import { errorIn, jsonObjectOf } from '../transport/http-errors.js';
import type { HttpAnswer, HttpRequest } from '../transport/http-exchange.js';
import { failureOf } from '../transport/resp-errors.js';
import { RespError, type RespValue } from '../transport/resp-reader.js';
import type { RequestWriter } from '../transport/resp-writer.js';
import { STAMP_WORDS, type WriteStamp } from '../transport/write-sessions.js';
import type { CollectionCommand, CommandWords } from './command.js';

/** The overhead counted per argument, so that a command with very many empty arguments also counts as large. */
const WORD_BYTES = 8;

export function replyOfResp(value: RespValue): PlainReply {
  if (Array.isArray(value)) return value.map(replyOfResp);
  if (value instanceof RespError) throw failureOf(value);
  if (typeof value === 'string') return Buffer.from(value);
  return typeof value === 'bigint' ? Number(value) : value;
}

function replyOfJson(value: unknown): PlainReply {
  if (value === null || typeof value === 'number') return value;
  return Array.isArray(value) ? value.map(replyOfJson) : keyIn(value);
}

export function postOf(path: string, { name, args }: CommandWords): HttpRequest {
  const body = Buffer.from(JSON.stringify([name, ...args.map(replyToJson)]));
  return { method: 'POST', path, headers: { 'content-type': 'application/json' }, body };
}

export class CollectionCommandCall extends KeyCall<PlainReply> {
  readonly #command: CollectionCommand;
  readonly #token: number | undefined;
  readonly #sizeBytes: number;

  constructor(words: BucketWords, command: CollectionCommand, token: number | undefined) {
    super(words, command.key);
    this.#command = command;
    this.#token = token;
    this.#sizeBytes = command.args.reduce((sum, { length }) => sum + length + WORD_BYTES, 0);
  }

  override get operation(): string {
    return this.#command.name;
  }

  get isWrite(): boolean {
    return this.#command.isWrite;
  }

  override get sizeBytes(): number {
    return this.#sizeBytes;
  }

  override get isPipelined(): boolean {
    return super.isPipelined && this.#command.isBulky !== true;
  }

  write(writer: RequestWriter, stamp: WriteStamp | undefined): void {
    const { name, args } = this.#command;
    const optionWords = (this.#token === undefined ? 0 : 2) + (stamp === undefined ? 0 : STAMP_WORDS);
    writer.begin(3 + optionWords + args.length);
    writer.encoded(this.words.call);
    if (this.#token !== undefined) {
      writer.encoded(TOKEN);
      writer.number(this.#token);
    }
    stamp?.write(writer);
    writer.word(name);
    for (const word of args) writer.bytes(word);
  }

  resultOf(value: RespValue): PlainReply {
    return replyOfResp(value);
  }

  request(): HttpRequest {
    return postOf(`/v1/commands/${this.words.name}${queryOf({ token: this.#token })}`, this.#command);
  }

  resultOfAnswer(answer: HttpAnswer, url: string): PlainReply {
    // Here a 404 does not mean a missing key: the node is too old to have this route.
    if (answer.status === 404) throw errorIn(answer, url);
    return replyOfJson(jsonObjectOf(answer.body)?.reply);
  }
}
