/** Reads and changes one collection over the node's HTTP API. */
import type { ElementJson, ElementPageJson, JsonBytes } from '../api/status/key-details.js';
import type { Bucket } from '../api/status/overview.js';
import { CONFLICT } from './action.js';
import { pathOf, toLatin1 } from './bytes.js';
import { ask, postJson } from './http.js';
import { bucketPath } from './keys.js';

export const PAGE_ELEMENTS = 50;

/** The display names of each type and its elements. */
export const COLLECTIONS = {
  hash: { title: 'hash', one: 'field', many: 'fields' },
  list: { title: 'list', one: 'element', many: 'elements' },
  set: { title: 'set', one: 'member', many: 'members' },
  zset: { title: 'sorted set', one: 'member', many: 'members' },
  stream: { title: 'stream', one: 'entry', many: 'entries' },
} as const;

export type CollectionType = keyof typeof COLLECTIONS;

export const isCollectionType = (type: string | undefined): type is CollectionType =>
  type !== undefined && Object.hasOwn(COLLECTIONS, type);

export type Reply = null | number | JsonBytes | readonly Reply[];

export const toList = (reply: Reply | undefined): readonly Reply[] =>
  Array.isArray(reply) ? (reply as readonly Reply[]) : [];

export function toBytes(reply: Reply | undefined): JsonBytes {
  if (typeof reply === 'number') return String(reply);
  return typeof reply === 'string' || (reply !== null && reply !== undefined && 'base64' in reply)
    ? reply
    : '';
}

/** Reads a flat list of names and values. */
export function toPairs(reply: Reply | undefined): (readonly [JsonBytes, Reply | undefined])[] {
  const items = toList(reply);
  return Array.from({ length: items.length / 2 }, (_, index) => [
    toBytes(items[2 * index]),
    items[2 * index + 1],
  ]);
}

export const areEqual = (left: JsonBytes, right: JsonBytes): boolean => toLatin1(left) === toLatin1(right);

export class Collection {
  readonly #bucket: Bucket;
  readonly #key: JsonBytes;
  readonly type: CollectionType;

  constructor(bucket: Bucket, key: JsonBytes, type: CollectionType) {
    this.#bucket = bucket;
    this.#key = key;
    this.type = type;
  }

  /** The key is inserted after the command's name, which may have a subcommand: `XINFO GROUPS`. */
  async run(name: string, ...args: readonly JsonBytes[]): Promise<Reply> {
    const command = [...name.split(' '), this.#key, ...args];
    return (await postJson<{ readonly reply: Reply }>(bucketPath('commands', this.#bucket), command)).reply;
  }

  async readPage(
    cursor: string | undefined,
    isReverse = false,
    limit = PAGE_ELEMENTS,
  ): Promise<ElementPageJson> {
    const query = new URLSearchParams({
      type: this.type,
      limit: String(limit),
      reverse: String(isReverse),
      ...(cursor !== undefined && { cursor }),
    });
    const response = await ask(`${bucketPath('elements', this.#bucket)}?key=${pathOf(this.#key)}&${query}`);
    return (await response.json()) as ElementPageJson;
  }

  /** Looks up a field or a member by its name, without fetching the value of a field. */
  async find(name: JsonBytes): Promise<ElementJson | undefined> {
    if (this.type === 'set') return (await this.run('SISMEMBER', name)) === 1 ? { name } : undefined;
    if (this.type === 'zset') {
      const score = await this.run('ZSCORE', name);
      return typeof score === 'string'
        ? { name, value: { start: score, sizeBytes: score.length } }
        : undefined;
    }
    if ((await this.run('HEXISTS', name)) !== 1) return undefined;
    return { name, value: { start: '', sizeBytes: Number(await this.run('HSTRLEN', name)) } };
  }

  /**
   * Replaces a list's element, or removes it when `value` is undefined. An index names another element after each push or pop, so the write happens
   * only if the element is still the one that the user has seen. `whole` is its value, where that has been fetched.
   */
  async changeListElement(
    seen: ElementJson,
    whole: JsonBytes | undefined,
    value: JsonBytes | undefined,
  ): Promise<void> {
    const { name: index } = seen;
    const { elements, version } = await this.readPage(toLatin1(index), false, 1);
    if (JSON.stringify(elements[0]) !== JSON.stringify(seen)) throw new Error(CONFLICT);
    if (whole !== undefined && !areEqual(toBytes(await this.run('LINDEX', index)), whole))
      throw new Error(CONFLICT);
    // Redis has no command that removes by index, so the element is first replaced by a unique marker.
    const marker = `removed-${crypto.getRandomValues(new Uint32Array(4)).join('-')}`;
    const commands = [
      ['LSET', this.#key, index, value ?? marker],
      ...(value === undefined ? [['LREM', this.#key, '1', marker]] : []),
    ];
    await ask(`${bucketPath('elements', this.#bucket)}?version=${version}`, {
      method: 'POST',
      body: JSON.stringify(commands),
    });
  }
}
