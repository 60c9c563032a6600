/** A bucket over the Redis protocol, as the command line needs it when it reaches no HTTP server. */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { QuoinError } from '../../base/errors.js';
import { decodeRespReply } from '../../client/collections/command-call.js';
import type { NodeAddress } from '../../client/discovery/node-selector.js';
import type { RespValue } from '../../client/transport/resp-reader.js';
import type { Commands } from './resp-commands.js';

const PAGE_SIZE = '1000';

/** A prefix as a pattern of SCAN. */
function toScanPattern(prefix: Buffer): Buffer {
  // One character for each byte, so that any bytes pass.
  const escaped = prefix.toString('latin1').replace(/[\\*?[\]]/g, '\\$&');
  return Buffer.from(`${escaped}*`, 'latin1');
}

function unexpected(command: string): QuoinError {
  return new QuoinError('PROTOCOL_ERROR', `the node's answer to ${command} has an unexpected form`);
}

export class RespBucket {
  readonly #commands: Commands;

  constructor(commands: Commands) {
    this.#commands = commands;
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    const value = await this.#commands.read('GET', key);
    if (value === null) return undefined;
    if (!Buffer.isBuffer(value)) throw unexpected('GET');
    return value;
  }

  async readCollection(name: string, args: readonly Buffer[]): Promise<PlainReply> {
    return decodeRespReply(await this.#commands.read(name, ...args));
  }

  /** Returns false if the condition does not hold. An undefined `ttlMs` uses the bucket's default. */
  async put(
    key: Buffer,
    value: Buffer,
    ttlMs: number | undefined,
    condition: 'absent' | 'present' | undefined,
  ): Promise<boolean> {
    if (ttlMs === 0)
      throw new QuoinError('NOT_SUPPORTED', 'SET cannot say that a key never expires', {
        remedy: "Leave the time to live out, or make the nodes' HTTP ports reachable.",
      });
    const expiry = ttlMs === undefined ? [] : ['PX', String(ttlMs)];
    const only = condition === undefined ? [] : [condition === 'absent' ? 'NX' : 'XX'];
    return (await this.#commands.write('SET', key, value, ...expiry, ...only)) !== null;
  }

  async delete(key: Buffer): Promise<boolean> {
    return (await this.#commands.write('DEL', key)) === 1;
  }

  async *scanBytes({ prefix }: { readonly prefix: Buffer }): AsyncIterable<Buffer> {
    const [, redirects] = (await this.#commands.read('CONFIG', 'GET', 'cluster-redirects')) as RespValue[];
    // A node that redirects answers SCAN for its own part of the keys alone.
    const parts = String(redirects) === 'yes' ? await this.#commands.masters() : [undefined];
    for (const node of parts) yield* this.#scanPart(node, toScanPattern(prefix));
  }

  watch(): never {
    throw new QuoinError('NOT_SUPPORTED', 'changes cannot be watched over the Redis protocol', {
      remedy: "Make the nodes' HTTP ports reachable.",
    });
  }

  entries(): never {
    throw new QuoinError('NOT_SUPPORTED', 'the Redis protocol gives no keys in order', {
      remedy: "Make the nodes' HTTP ports reachable.",
    });
  }

  async *#scanPart(node: NodeAddress | undefined, pattern: Buffer): AsyncIterable<Buffer> {
    let cursor = '0';
    do {
      const argv = ['SCAN', cursor, 'MATCH', pattern, 'COUNT', PAGE_SIZE];
      const page = await (node === undefined
        ? this.#commands.read(...argv)
        : this.#commands.readAt(node, ...argv));
      const [next, keys] = Array.isArray(page) ? page : [];
      if (!Buffer.isBuffer(next) || !Array.isArray(keys)) throw unexpected('SCAN');
      for (const key of keys) if (Buffer.isBuffer(key)) yield key;
      cursor = next.toString('latin1');
    } while (cursor !== '0');
  }
}
