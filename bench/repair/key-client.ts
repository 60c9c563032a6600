/**
 * A client that writes numbered keys in several generations, and reports for each answer whether it is stale. It has one
 * connection with a limited number of requests in flight.
 */
import { RespClient } from '../../src/client/transport/resp-client.js';
import { RespError, type RespValue } from '../../src/client/transport/resp-reader.js';
import { parsePort } from '../support/quoin-cluster.js';

const WINDOW = 256;
const REPLY_TIMEOUT_MS = 15_000;
const VALUE_BYTES = 64;

/** Keys by number, from `from` up to but not including `to`. */
export interface KeyRange {
  readonly from: number;
  readonly to: number;
}

export function formatKey(number: number): Buffer {
  return Buffer.from(`key:${String(number).padStart(12, '0')}`);
}

/** Returns a different value for each key and generation. */
export function valueOfKey(number: number, generation: number): Buffer {
  return Buffer.from(`${generation}/${number}/`.padEnd(VALUE_BYTES, 'x'));
}

/** Size of a key with its value, the smallest possible transfer that repairs one key. */
export const KEY_AND_VALUE_BYTES = formatKey(0).length + VALUE_BYTES;

export class KeyClient {
  readonly #client: RespClient;

  private constructor(client: RespClient) {
    this.#client = client;
  }

  /** `quorum` is the number of replicas that its requests ask for, instead of the bucket's own. */
  static async connect(
    address: string,
    quorum: { readonly r?: number; readonly w?: number } = {},
  ): Promise<KeyClient> {
    const client = await RespClient.connect({
      host: '127.0.0.1',
      port: parsePort(address),
      timeoutMs: REPLY_TIMEOUT_MS,
    });
    const args = Object.entries(quorum).flatMap(([name, count]) => [name, String(count)]);
    try {
      if (args.length > 0) await client.command('CLIENT', 'QUORUM', ...args);
    } catch (error) {
      client.close();
      throw error;
    }
    return new KeyClient(client);
  }

  /** Reads a key that was never written. Rejects while the node does not answer. */
  async probe(): Promise<void> {
    await this.#client.command('GET', 'never-written');
  }

  async write({ from, to }: KeyRange, generation: number): Promise<void> {
    await this.#each(
      from,
      to,
      (number) => ['SET', formatKey(number), valueOfKey(number, generation)],
      () => {},
    );
  }

  /** Reads all keys. Returns the number of answers with another generation. */
  async countStale({ from, to }: KeyRange, generation: number): Promise<number> {
    let stale = 0;
    await this.#each(
      from,
      to,
      (number) => ['GET', formatKey(number)],
      (number, value) => {
        if (!(value instanceof Buffer) || !value.equals(valueOfKey(number, generation))) stale++;
      },
    );
    return stale;
  }

  close(): void {
    this.#client.close();
  }

  /** Rejects at the first error, which may be an answer or a lost connection. */
  #each(
    from: number,
    to: number,
    request: (number: number) => (string | Buffer)[],
    take: (number: number, value: RespValue) => void,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      let next = from;
      let left = to - from;
      if (left <= 0) {
        resolve();
        return;
      }
      const sendNext = (): void => {
        if (next >= to) return;
        const number = next++;
        this.#client.send(request(number), (error, value) => {
          if (error !== undefined) reject(error);
          else if (value instanceof RespError) reject(value);
          else {
            take(number, value);
            if (--left === 0) resolve();
            else sendNext();
          }
        });
      };
      for (let i = 0; i < WINDOW; i++) sendNext();
    });
  }
}
