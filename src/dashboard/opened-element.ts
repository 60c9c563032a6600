/** The element of a collection that the user is reading, editing or adding. */
import { signal } from '@preact/signals';
import type { ElementJson, JsonBytes, Preview } from '../api/status/key-details.js';
import { CONFLICT } from './action.js';
import { jsonToBytes, parseKey, toJsonBytes, toLatin1, visibleKey } from './bytes.js';
import { areBytesEqual, type RemoteCollection, toBytes, toList, toPairs } from './collection.js';
import { splitArguments } from './command-line.js';
import { Draft } from './draft.js';
import { LONG_VALUE_BYTES } from './keys.js';

const REMOVE_COMMANDS = { hash: 'HDEL', set: 'SREM', zset: 'ZREM', stream: 'XDEL' } as const;
const MAX_FETCHED_FIELDS = 32;

export const isCompletePreview = ({ start, sizeBytes }: Preview): boolean =>
  jsonToBytes(start).length === sizeBytes;

const toPreview = (whole: JsonBytes): Preview => ({ start: whole, sizeBytes: jsonToBytes(whole).length });

/** Returns the bytes that the user edits: a member, or a value. It is undefined for a stream entry, and for a value that is too long. */
async function readContent(
  collection: RemoteCollection,
  { name, value }: ElementJson,
): Promise<JsonBytes | undefined> {
  const { type } = collection;
  if (type === 'set' || type === 'zset') return name;
  if (value === undefined || value.sizeBytes > LONG_VALUE_BYTES) return undefined;
  if (isCompletePreview(value)) return value.start;
  // The page may be old, and its index or field may stand for a much longer value by now.
  const current =
    type === 'hash'
      ? await collection.find(name)
      : (await collection.readPage(toLatin1(name), false, 1)).elements[0];
  if (current?.value?.sizeBytes !== value.sizeBytes) throw new Error(CONFLICT);
  return toBytes(await collection.run(type === 'hash' ? 'HGET' : 'LINDEX', name));
}

/** Replaces the truncated fields of a stream entry by whole ones, unless the entry is too large. */
async function completeEntry(collection: RemoteCollection, entry: ElementJson): Promise<ElementJson> {
  const { name, fields, fieldCount = 0 } = entry;
  const parts = fields?.flat() ?? [];
  const sizeBytes = parts.reduce((sum, part) => sum + part.sizeBytes, 0);
  if (parts.every(isCompletePreview) || fieldCount > MAX_FETCHED_FIELDS || sizeBytes > LONG_VALUE_BYTES)
    return entry;
  const [found] = toList(await collection.run('XRANGE', name, name));
  if (found === undefined) return entry;
  return {
    ...entry,
    fields: toPairs(toList(found)[1]).map(([field, value]) => [toPreview(field), toPreview(toBytes(value))]),
  };
}

export class OpenedElement {
  readonly #collection: RemoteCollection;
  readonly #content: JsonBytes | undefined;
  /** A new element has no stored form yet. */
  readonly element: ElementJson | undefined;
  /** The draft holds the value or the member, if the page can edit it. */
  readonly draft: Draft | undefined;
  /** The additional input: the name of a new field, a score, or the fields of a new stream entry. */
  readonly extra = signal('');

  constructor(collection: RemoteCollection, element?: ElementJson, content?: JsonBytes) {
    this.#collection = collection;
    this.#content = content;
    this.element = element;
    const isEditable = element === undefined ? collection.type !== 'stream' : content !== undefined;
    this.draft = isEditable ? new Draft(jsonToBytes(content ?? '')) : undefined;
    if (collection.type === 'zset') this.extra.value = visibleKey(element?.value?.start ?? '0');
  }

  static async open(collection: RemoteCollection, element: ElementJson): Promise<OpenedElement> {
    return new OpenedElement(
      collection,
      await completeEntry(collection, element),
      await readContent(collection, element),
    );
  }

  /** `isFirst` adds a new element at the start of a list. */
  async save(isFirst = false): Promise<void> {
    const collection = this.#collection;
    const { element } = this;
    if (collection.type === 'stream') {
      await collection.run('XADD', '*', ...splitArguments(this.extra.value));
      return;
    }
    const bytes = this.draft?.bytes.value;
    if (bytes === undefined) return;
    const content = toJsonBytes(bytes);
    if (collection.type === 'hash') await this.#saveField(content);
    else if (collection.type !== 'list') await this.#saveMember(content);
    else if (element === undefined) await collection.run(isFirst ? 'LPUSH' : 'RPUSH', content);
    else await collection.changeListElement(element, this.#content, content);
  }

  async remove(): Promise<void> {
    const { element } = this;
    const { type } = this.#collection;
    if (element === undefined) return;
    if (type === 'list') await this.#collection.changeListElement(element, this.#content, undefined);
    else await this.#collection.run(REMOVE_COMMANDS[type], element.name);
  }

  async #saveField(value: JsonBytes): Promise<void> {
    const collection = this.#collection;
    if (this.element === undefined) {
      if ((await collection.run('HSETNX', parseKey(this.extra.value), value)) === 0)
        throw new Error('The hash already has this field.');
      return;
    }
    const { name } = this.element;
    const current = await collection.find(name);
    const stored = current === undefined ? undefined : await readContent(collection, current);
    if (stored === undefined || !areBytesEqual(stored, this.#content ?? '')) throw new Error(CONFLICT);
    await collection.run('HSET', name, value);
  }

  /** A changed member is added before the old one is removed, so a failure in between loses nothing. */
  async #saveMember(member: JsonBytes): Promise<void> {
    const collection = this.#collection;
    const old = this.element?.name;
    // A worker may have taken the member, and saving must not bring it back.
    if (old !== undefined && (await collection.find(old)) === undefined) throw new Error(CONFLICT);
    if (collection.type === 'set') await collection.run('SADD', member);
    else await collection.run('ZADD', this.extra.value.trim(), member);
    if (old !== undefined && !areBytesEqual(old, member)) await this.remove();
  }
}
