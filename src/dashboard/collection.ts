/** Reads and changes one collection over the node's HTTP API. */
import type { ElementJson, ElementPageJson, JsonBytes, Preview } from '../api/status/key-details.js';
import type { BucketOverview } from '../api/status/overview.js';
import { encodeKeyForUrl, jsonToBytes, toLatin1 } from './bytes.js';
import { fetchFromNode, hasStatus, postJson } from './http.js';
import { bucketPath, LONG_VALUE_BYTES } from './keys.js';

export const PAGE_ELEMENTS = 50;
const MAX_FETCHED_FIELDS = 32;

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

export const isCompletePreview = ({ start, sizeBytes }: Preview): boolean =>
  jsonToBytes(start).length === sizeBytes;

const toPreview = (whole: JsonBytes): Preview => ({ start: whole, sizeBytes: jsonToBytes(whole).length });

/** Returns the highest id of a stream entry below this one. */
function toPrecedingId(id: string): string {
  const [ms = 0n, sequence = 0n] = id.split('-').map(BigInt);
  return sequence > 0n ? `${ms}-${sequence - 1n}` : `${ms - 1n}-${2n ** 64n - 1n}`;
}

/** An element with its whole value, unless that is too long to fetch. */
export interface StoredElement extends ElementJson {
  /** Only a value that is too long has the version of its key, which stands for its bytes in a comparison. */
  readonly version?: string;
}

/** A command without its key. */
export type KeylessCommand = readonly [name: string, ...args: JsonBytes[]];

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

  /** Resolves to `0` if the key does not exist. It takes no right besides those to list the elements. */
  async readVersion(): Promise<string> {
    return (await this.readPage(undefined, false, 1)).version;
  }

  /** Looks up a field or a member by its name, the element of a list by its index, or a stream entry by its id. */
  async find(name: JsonBytes): Promise<StoredElement | undefined> {
    if (this.type === 'set') return (await this.run('SISMEMBER', name)) === 1 ? { name } : undefined;
    if (this.type === 'zset') return await this.#readValue('ZSCORE', name);
    if (this.type === 'stream') {
      const [entry] = (await this.readPage(toPrecedingId(toLatin1(name)), false, 1)).elements;
      if (entry === undefined || !areBytesEqual(entry.name, name)) return undefined;
      return await this.#completeEntry(entry);
    }
    if (this.type === 'hash') {
      const sizeBytes = Number(await this.run('HSTRLEN', name));
      if (sizeBytes <= LONG_VALUE_BYTES) return await this.#readValue('HGET', name);
      return { name, value: { start: '', sizeBytes }, version: await this.readVersion() };
    }
    const {
      elements: [element],
      version,
    } = await this.readPage(toLatin1(name), false, 1);
    if (element?.value === undefined || isCompletePreview(element.value)) return element;
    return element.value.sizeBytes > LONG_VALUE_BYTES
      ? { ...element, version }
      : await this.#readValue('LINDEX', name);
  }

  /** Fetches what a page with this version has truncated of an element. Resolves to undefined if the element is gone by now. */
  async complete(element: ElementJson, version: string): Promise<StoredElement | undefined> {
    const { name, value } = element;
    if (this.type === 'stream') return await this.#completeEntry(element);
    if (value === undefined || isCompletePreview(value)) return element;
    return value.sizeBytes > LONG_VALUE_BYTES ? { ...element, version } : await this.find(name);
  }

  /** Resolves to the time at which a field expires by the browser's clock, or to undefined if it has no TTL of its own. */
  async readFieldExpiry(name: JsonBytes): Promise<number | undefined> {
    const reply = await this.run('HPTTL', 'FIELDS', '1', name).catch((error: unknown) => {
      // A node of 0.9 does not say beforehand whether the user may read the TTL.
      if (hasStatus(error, 403)) return null;
      throw error;
    });
    const [ttlMs] = toList(reply);
    return typeof ttlMs === 'number' && ttlMs >= 0 ? Date.now() + ttlMs : undefined;
  }

  /** Runs the commands as one transaction. Resolves to false, and runs none, unless the key still has this version. */
  async commit(version: string, commands: readonly KeylessCommand[]): Promise<boolean> {
    try {
      await fetchFromNode(`${bucketPath('elements', this.#bucket)}?version=${version}`, {
        method: 'POST',
        body: JSON.stringify(commands.map(([name, ...args]) => [name, this.#key, ...args])),
      });
      return true;
    } catch (error) {
      if (hasStatus(error, 412)) return false;
      throw error;
    }
  }

  async #readValue(command: string, name: JsonBytes): Promise<StoredElement | undefined> {
    const reply = await this.run(command, name);
    return reply === null ? undefined : { name, value: toPreview(toBytes(reply)) };
  }

  /** Replaces the truncated fields of a stream entry by whole ones, unless the entry is too large. */
  async #completeEntry(entry: ElementJson): Promise<ElementJson> {
    const { name, fields, fieldCount = 0 } = entry;
    const parts = fields?.flat() ?? [];
    const sizeBytes = parts.reduce((sum, part) => sum + part.sizeBytes, 0);
    if (parts.every(isCompletePreview) || fieldCount > MAX_FETCHED_FIELDS || sizeBytes > LONG_VALUE_BYTES)
      return entry;
    const [found] = toList(await this.run('XRANGE', name, name));
    if (found === undefined) return entry;
    return {
      ...entry,
      fields: toPairs(toList(found)[1]).map(([field, value]) => [
        toPreview(field),
        toPreview(toBytes(value)),
      ]),
    };
  }
}
