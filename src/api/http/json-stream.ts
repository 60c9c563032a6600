/** Encodes JSON with long values while the client reads it. Readers share a stored value, but each would have its own text of it. */
import { isUtf8 } from 'node:buffer';
import { Readable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';
import type { FastifyReply } from 'fastify';
import { LIMITS } from '../../base/limits.js';
import { bytesToJson } from './json.js';
import { noteStreamedBytes } from './listener.js';

/** A multiple of three, so that the parts of a long value can be encoded as base64 one by one. */
export const JSON_STEP_BYTES = 96 * 1024;

/** Bytes in a document that become text, or `{"base64":"..."}`, only when they are sent. */
export class LongValue {
  readonly bytes: Buffer;
  readonly #isText: boolean;

  constructor(bytes: Buffer, isText = isUtf8(bytes)) {
    this.bytes = bytes;
    this.#isText = isText;
  }

  *encode(): Generator<string> {
    const decoder = new StringDecoder();
    yield this.#isText ? '"' : '{"base64":"';
    for (let at = 0; at < this.bytes.length; at += JSON_STEP_BYTES) {
      const part = this.bytes.subarray(at, at + JSON_STEP_BYTES);
      yield this.#isText ? JSON.stringify(decoder.write(part)).slice(1, -1) : part.toString('base64');
    }
    yield this.#isText ? '"' : '"}';
  }

  toJSON(): ReturnType<typeof bytesToJson> {
    return this.#isText ? this.bytes.toString() : { base64: this.bytes.toString('base64') };
  }
}

export type DeferredValue = ReturnType<typeof bytesToJson> | LongValue;

/** Like `bytesToJson`, for a document that goes through `encodeJsonParts` or `streamIfLong`. */
export function deferValue(bytes: Buffer): DeferredValue {
  return bytes.length <= LIMITS.maxShortResponseBytes ? bytesToJson(bytes) : new LongValue(bytes);
}

function countLongBytes(document: unknown): number {
  if (typeof document !== 'object' || document === null) return 0;
  if (document instanceof LongValue) return document.bytes.length;
  return Object.values(document).reduce((sum: number, member) => sum + countLongBytes(member), 0);
}

/** Yields the text of `JSON.stringify(document)`. */
export function* encodeJsonParts(document: unknown): Generator<string> {
  if (countLongBytes(document) <= JSON_STEP_BYTES) yield JSON.stringify(document);
  else if (document instanceof LongValue) yield* document.encode();
  else {
    const isList = Array.isArray(document);
    let separator = isList ? '[' : '{';
    for (const [name, member] of Object.entries(document as object)) {
      if (member === undefined && !isList) continue;
      yield isList ? separator : `${separator}${JSON.stringify(name)}:`;
      yield* encodeJsonParts(member ?? null);
      separator = ',';
    }
    yield isList ? ']' : '}';
  }
}

/** Joins short parts, since each result costs a write. */
export function* joinIntoSteps(parts: Iterable<string>): Generator<string> {
  let text = '';
  for (const part of parts) {
    text += part;
    if (text.length < JSON_STEP_BYTES) continue;
    yield text;
    text = '';
  }
  if (text !== '') yield text;
}

/** `heldBytes` is the size of the data from which the parts are made. */
export function sendJsonParts(reply: FastifyReply, parts: Iterable<string>, heldBytes: number): FastifyReply {
  noteStreamedBytes(reply.request.raw, heldBytes);
  const body = Readable.from(joinIntoSteps(parts), { objectMode: false });
  return reply.type('application/json; charset=utf-8').send(body);
}

/** Returns what a route's handler returns to send this document. */
export function streamIfLong(reply: FastifyReply, document: object): object {
  const sizeBytes = countLongBytes(document);
  return sizeBytes <= JSON_STEP_BYTES ? document : sendJsonParts(reply, encodeJsonParts(document), sizeBytes);
}
