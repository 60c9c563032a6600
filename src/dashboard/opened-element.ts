/**
 * The element of a collection that the user is reading, editing or adding.
 *
 * Invariant: a write replaces or removes only elements that the page has shown as they are. The page reads the key's version, compares
 * these elements, and writes on the condition of that version. So a change of other elements is no conflict.
 */
import { signal } from '@preact/signals';
import type { ElementJson, JsonBytes } from '../api/status/key-details.js';
import { jsonToBytes, parseKey, toJsonBytes, toLatin1, visibleKey } from './bytes.js';
import {
  areBytesEqual,
  type CollectionKind,
  type KeylessCommand,
  type RemoteCollection,
  type StoredElement,
} from './collection.js';
import { splitArguments } from './command-line.js';
import { Draft } from './draft.js';
import { ConflictError } from './keys.js';

/** The commands that the user must be allowed for each change. Every change also needs those of `compare`. A list also has LPUSH. */
export const ELEMENT_COMMANDS = {
  hash: { add: ['hset'], save: ['hset'], remove: ['hdel'], compare: ['hscan', 'hstrlen', 'hget'] },
  list: { add: ['rpush'], save: ['lset'], remove: ['lset', 'lrem'], compare: [] },
  set: { add: ['sadd'], save: ['sadd'], remove: ['srem'], compare: ['sscan', 'sismember'] },
  zset: { add: ['zadd'], save: ['zadd'], remove: ['zrem'], compare: ['zrange', 'zscore'] },
  stream: { add: ['xadd'], save: [], remove: ['xdel'], compare: [] },
} as const satisfies Record<CollectionKind, Record<string, readonly string[]>>;

/** An attempt fails when another client changes any element between its read and its write. */
const MAX_ATTEMPTS = 20;
const KEY_IS_GONE =
  'This key has expired or been deleted since you opened it, so nothing was done. Saving again creates it without its former time to live.';
const KEY_IS_BUSY =
  'Other clients change this key too often for a safe edit, so nothing was done. Try again, or use the console.';

/** What the page shows of the element's key. */
export interface ShownKey {
  readonly exists: boolean;
  readonly mayExpire: boolean;
}

/** An element that differed from the shown one. `stored` is undefined if it no longer exists. */
export interface ElementConflict {
  readonly name: JsonBytes;
  readonly stored: StoredElement | undefined;
}

function isSameElement(left: StoredElement | undefined, right: StoredElement | undefined): boolean {
  if (left === undefined || right === undefined) return left === right;
  if (left.version !== undefined || right.version !== undefined) return left.version === right.version;
  // An entry never changes, but a stream that was deleted and filled again can have another one under its id.
  if (left.fields !== undefined)
    return (
      left.fieldCount === right.fieldCount && JSON.stringify(left.fields) === JSON.stringify(right.fields)
    );
  return areBytesEqual(left.value?.start ?? '', right.value?.start ?? '');
}

/** Returns the bytes that the user edits: a member, or a value. It is undefined for a stream entry, and for a value that is too long. */
function findEditable(type: CollectionKind, element: StoredElement | undefined): JsonBytes | undefined {
  if (type === 'stream' || element?.version !== undefined) return undefined;
  return (type === 'set' || type === 'zset' ? element?.name : element?.value?.start) ?? '';
}

export class OpenedElement {
  readonly #collection: RemoteCollection;
  /** The elements that the page has shown, by name. It expects any other one to be absent. */
  readonly #shown = new Map<string, StoredElement | undefined>();
  /** A new element has no stored form yet. */
  readonly element: ElementJson | undefined;
  /** When a field with a TTL of its own expires, by the browser's clock. */
  readonly expiresAtMs: number | undefined;
  /** The draft holds the value or the member, if the page can edit it. */
  readonly draft: Draft | undefined;
  /** The additional input: the name of a new field, a score, or the fields of a new stream entry. */
  readonly extra = signal('');
  readonly conflict = signal<ElementConflict | undefined>(undefined);

  constructor(collection: RemoteCollection, element?: StoredElement, expiresAtMs?: number) {
    this.#collection = collection;
    this.element = element;
    this.expiresAtMs = expiresAtMs;
    if (element !== undefined) this.#shown.set(toLatin1(element.name), element);
    const editable = findEditable(collection.type, element);
    this.draft = editable === undefined ? undefined : new Draft(jsonToBytes(editable));
    if (collection.type === 'zset') this.extra.value = visibleKey(element?.value?.start ?? '0');
  }

  /** Whether saving removes the opened member, because the user has changed its name. */
  get isRenamed(): boolean {
    const { type } = this.#collection;
    return (
      (type === 'set' || type === 'zset') && this.element !== undefined && this.draft?.isChanged === true
    );
  }

  /** `isFirst` adds a new element at the start of a list. */
  async save(key: ShownKey, isFirst = false): Promise<void> {
    const { type } = this.#collection;
    if (type === 'stream') return await this.#append(key, ['XADD', '*', ...splitArguments(this.extra.value)]);
    const bytes = this.draft?.bytes.value;
    if (bytes === undefined) return;
    const content = toJsonBytes(bytes);
    if (type === 'hash') return await this.#saveField(key, content);
    if (type !== 'list') return await this.#saveMember(key, content);
    if (this.element === undefined) return await this.#append(key, [isFirst ? 'LPUSH' : 'RPUSH', content]);
    const index = this.#requireShown(this.element.name);
    await this.#commit(key, [index], [['LSET', index, content]]);
  }

  async remove(key: ShownKey): Promise<void> {
    if (this.element === undefined) return;
    const name = this.#requireShown(this.element.name);
    const { type } = this.#collection;
    if (type === 'list') {
      // Redis has no command that removes by index, so the element is first replaced by a unique marker.
      const marker = `removed-${crypto.getRandomValues(new Uint32Array(4)).join('-')}`;
      await this.#commit(
        key,
        [name],
        [
          ['LSET', name, marker],
          ['LREM', '1', marker],
        ],
      );
    } else await this.#commit(key, [name], [[ELEMENT_COMMANDS[type].remove[0], name]]);
  }

  #isShown(name: JsonBytes): boolean {
    return this.#shown.get(toLatin1(name)) !== undefined;
  }

  #requireShown(name: JsonBytes): JsonBytes {
    if (!this.#isShown(name)) throw new Error('It no longer exists, so nothing was done.');
    return name;
  }

  #saveField(key: ShownKey, value: JsonBytes): Promise<void> {
    const name = this.element?.name ?? parseKey(this.extra.value);
    // HSET would remove the field's own TTL, and without FXX a field that expires at this moment would come back forever.
    const command: KeylessCommand = this.#isShown(name)
      ? ['HSETEX', 'FXX', 'KEEPTTL', 'FIELDS', '1', name, value]
      : ['HSET', name, value];
    return this.#commit(key, [name], [command]);
  }

  /** A renamed member is added before the old one is removed, so that the key never becomes empty and loses its TTL. */
  #saveMember(key: ShownKey, member: JsonBytes): Promise<void> {
    const isSet = this.#collection.type === 'set';
    const add: KeylessCommand = isSet ? ['SADD', member] : ['ZADD', this.extra.value.trim(), member];
    const old = this.element?.name ?? member;
    if (areBytesEqual(old, member)) return this.#commit(key, [member], [add]);
    return this.#commit(key, [old, member], [add, [isSet ? 'SREM' : 'ZREM', old]]);
  }

  /** Appending overwrites nothing. It needs a condition only where it could bring back a key that has expired. */
  async #append(key: ShownKey, command: KeylessCommand): Promise<void> {
    if (key.mayExpire) await this.#commit(key, [], [command]);
    else await this.#collection.run(...command);
  }

  async #commit(
    key: ShownKey,
    names: readonly JsonBytes[],
    commands: readonly KeylessCommand[],
  ): Promise<void> {
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const version = await this.#collection.readVersion();
      const conflict = await this.#findConflict(names);
      if (key.exists && version === '0') throw new ConflictError(KEY_IS_GONE);
      if (conflict !== undefined) throw new ConflictError(conflict);
      if (await this.#collection.commit(version, commands)) return;
    }
    throw new ConflictError(KEY_IS_BUSY);
  }

  /** Shows the first of these elements that differs from the shown one, so that the next save may replace it. Returns the message. */
  async #findConflict(names: readonly JsonBytes[]): Promise<string | undefined> {
    for (const name of names) {
      const stored = await this.#collection.find(name);
      const id = toLatin1(name);
      if (isSameElement(stored, this.#shown.get(id))) continue;
      const message = this.#shown.has(id)
        ? ConflictError.CHANGED
        : 'This name already exists, so nothing was done.';
      this.#shown.set(id, stored);
      this.conflict.value = { name, stored };
      return message;
    }
    return undefined;
  }
}
