/** Reads and changes one collection over the node's HTTP API. */
import type { ElementJson, ElementPageJson, JsonBytes } from '../api/status/key-details.js';
import type { BucketOverview } from '../api/status/overview.js';
import { CONFLICT } from './action.js';
import { encodeKeyForUrl, toLatin1 } from './bytes.js';
import { fetchFromNode, postJson } from './http.js';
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

export type CollectionKind = keyof typeof COLLECTIONS;

export const isCollectionKind = (type: string | undefined): type is CollectionKind =>
  type !== undefined && Object.hasOwn(COLLECTIONS, type);

export type JsonReply = null | number | JsonBytes | readonly JsonReply[];

export const toList = (reply: JsonReply | undefined): readonly JsonReply[] =>
  Array.isArray(reply) ? (reply as readonly JsonReply[]) : [];

export function toBytes(reply: JsonReply | undefined): JsonBytes {
  if (typeof reply === 'number') return String(reply);
  return typeof reply === 'string' || (reply !== null && reply !== undefined && 'base64' in reply)
    ? reply
    : '';
}

/** Reads a flat list of names and values. */
export function toPairs(reply: JsonReply | undefined): (readonly [JsonBytes, JsonReply | undefined])[] {
  const items = toList(reply);
  return Array.from({ length: items.length / 2 }, (_, index) => [
    toBytes(items[2 * index]),
    items[2 * index + 1],
  ]);
}

export const areBytesEqual = (left: JsonBytes, right: JsonBytes): boolean =>
  toLatin1(left) === toLatin1(right);

export class RemoteCollection {
  readonly #bucket: BucketOverview;
  readonly #key: JsonBytes;
  readonly type: CollectionKind;

  constructor(bucket: BucketOverview, key: JsonBytes, type: CollectionKind) {
    this.#bucket = bucket;
    this.#key = key;
    this.type = type;
  }

  /** The key is inserted after the command's name, which may have a subcommand: `XINFO GROUPS`. */
  async run(name: string, ...args: readonly JsonBytes[]): Promise<JsonReply> {
    const command = [...name.split(' '), this.#key, ...args];
    return (await postJson<{ readonly reply: JsonReply }>(bucketPath('commands', this.#bucket), command))
      .reply;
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
    const response = await fetchFromNode(
      `${bucketPath('elements', this.#bucket)}?key=${encodeKeyForUrl(this.#key)}&${query}`,
    );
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
   * Replaces a list's element, or removes it when `value` is undefined. An index names another element after each push or pop, so
   * the write happens only if the element is still the one that the user has seen. `whole` is its value, where that has been
   * fetched.
   */
  async changeListElement(
    seen: ElementJson,
    whole: JsonBytes | undefined,
    value: JsonBytes | undefined,
  ): Promise<void> {
    const { name: index } = seen;
    const { elements, version } = await this.readPage(toLatin1(index), false, 1);
    if (JSON.stringify(elements[0]) !== JSON.stringify(seen)) throw new Error(CONFLICT);
    if (whole !== undefined && !areBytesEqual(toBytes(await this.run('LINDEX', index)), whole))
      throw new Error(CONFLICT);
    // Redis has no command that removes by index, so the element is first replaced by a unique marker.
    const marker = `removed-${crypto.getRandomValues(new Uint32Array(4)).join('-')}`;
    const commands = [
      ['LSET', this.#key, index, value ?? marker],
      ...(value === undefined ? [['LREM', this.#key, '1', marker]] : []),
    ];
    await fetchFromNode(`${bucketPath('elements', this.#bucket)}?version=${version}`, {
      method: 'POST',
      body: JSON.stringify(commands),
    });
  }
}
