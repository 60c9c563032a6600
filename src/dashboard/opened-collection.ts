/** The current page of the open collection, and the navigation to its other pages. */
import { signal } from '@preact/signals';
import type { ElementJson, ElementPageJson } from '../api/status/key-details.js';
import { toLatin1 } from './bytes.js';
import { type JsonReply, PAGE_ELEMENTS, type RemoteCollection, toList, toPairs } from './collection.js';
import { getErrorMessage, hasStatus } from './http.js';
import type { OpenedElement } from './opened-element.js';

/** The properties of a consumer group or a consumer, as XINFO names them. */
export type StreamInfo = ReadonlyMap<unknown, JsonReply | undefined>;

export const parseStreamInfo = (reply: JsonReply): StreamInfo[] =>
  toList(reply).map((item) => new Map(toPairs(item)));

const byName = (left: ElementJson, right: ElementJson): number =>
  toLatin1(left.name) < toLatin1(right.name) ? -1 : 1;

export class OpenedCollection {
  readonly collection: RemoteCollection;
  readonly page = signal<ElementPageJson | undefined>(undefined);
  /** The cursors of the pages that lead to the shown one, whose own cursor is the last. It is empty on the first page. */
  readonly cursors = signal<readonly string[]>([]);
  readonly isReverse = signal(false);
  readonly failure = signal('');
  readonly element = signal<OpenedElement | undefined>(undefined);
  /** The consumer groups of a stream, or the reason why they cannot be read. */
  readonly groups = signal<readonly StreamInfo[] | string | undefined>(undefined);
  /** The key's version when a page was last shown. It is empty before the first one. */
  version = '';
  #lastRequest = 0;

  constructor(collection: RemoteCollection) {
    this.collection = collection;
    this.isReverse.value = collection.type === 'stream';
  }

  /** Lists and sorted sets are paged by index, so the user can jump to any page. */
  get isIndexed(): boolean {
    return this.collection.type === 'list' || this.collection.type === 'zset';
  }

  /** The index of the first shown element, in a list or a sorted set. */
  get firstIndex(): number {
    return Number(this.cursors.value.at(-1) ?? 0);
  }

  async reload(exists: boolean): Promise<void> {
    await Promise.all([
      this.#show(this.cursors.value),
      exists && this.collection.type === 'stream' && this.#readGroups(),
    ]);
  }

  first(): Promise<void> {
    return this.#show([]);
  }

  previous(): Promise<void> {
    const { value: cursors } = this.cursors;
    return cursors.length === 1 && this.isIndexed
      ? this.jump(this.firstIndex - PAGE_ELEMENTS)
      : this.#show(cursors.slice(0, -1));
  }

  async next(): Promise<void> {
    const cursor = this.page.value?.cursor;
    if (typeof cursor === 'string') await this.#show([...this.cursors.value, cursor]);
  }

  jump(index: number): Promise<void> {
    return this.#show(index > 0 ? [String(index)] : []);
  }

  reverse(isReverse: boolean): Promise<void> {
    this.isReverse.value = isReverse;
    return this.first();
  }

  async #show(cursors: readonly string[]): Promise<void> {
    const request = ++this.#lastRequest;
    // A reload that starts during this request must read the same page.
    this.cursors.value = cursors;
    try {
      const page = await this.collection.readPage(cursors.at(-1), this.isReverse.value);
      if (request !== this.#lastRequest) return;
      const { type } = this.collection;
      // Hashes and sets come in the order of their hashes, which means nothing to a reader.
      this.page.value =
        type === 'hash' || type === 'set' ? { ...page, elements: page.elements.toSorted(byName) } : page;
      this.version = page.version;
      this.failure.value = '';
    } catch (error) {
      if (request !== this.#lastRequest) return;
      if (hasStatus(error, 403) && this.page.value !== undefined) this.element.value = undefined;
      this.page.value = undefined;
      this.failure.value = getErrorMessage(error);
    }
  }

  async #readGroups(): Promise<void> {
    this.groups.value = await this.collection.run('XINFO GROUPS').then(parseStreamInfo, getErrorMessage);
  }
}
