/**
 * A list: elements ordered by their position.
 *
 *   section 1   position u64 -> element
 *
 * Positions leave gaps between neighbours, so that an element can be inserted between them. Where no gap is left, the following
 * elements shift by one, up to the next gap.
 */
import type { ByteSpan } from '../base/encoding/byte-span.js';
import { invariant } from '../base/errors.js';
import { FIRST_LEVEL } from '../base/levels.js';
import { collectionPrefix } from '../keyspace/element-keys.js';
import type { KeySpace } from '../keyspace/key-space.js';
import { type Collection, findCollection, openOrCreateCollection } from './collections/collection.js';
import type { Section } from './collections/section.js';

const ELEMENTS = 1;
const MIDDLE = 2 ** 52;
/** The distance between pushed elements. It leaves space at each end for more pushes than a queue sees in centuries. */
const SPACING = 16;
const POSITION_BYTES = 8;
const START = Buffer.alloc(0);

export type ListEnd = 'left' | 'right';

/** An element with the name of its record, which encodes its position. */
export interface ListElement {
  readonly value: Buffer;
  readonly name: Buffer;
}

function encodePosition(position: number): Buffer {
  invariant(position > 0 && position < 2 * MIDDLE, 'a list has no positions left');
  const name = Buffer.allocUnsafe(POSITION_BYTES);
  name.writeUInt32BE(Math.floor(position / 2 ** 32));
  name.writeUInt32BE(position % 2 ** 32, 4);
  return name;
}

function decodePosition(name: Buffer): number {
  return name.readUInt32BE() * 2 ** 32 + name.readUInt32BE(4);
}

function requireValue<Value>(value: Value | undefined): Value {
  invariant(value !== undefined, 'the order of a list has an element that is not there');
  return value;
}

export class List {
  readonly #collection: Collection;
  readonly #elements: Section;

  /** Returns undefined if the key does not exist. */
  static find(keyspace: KeySpace, key: Buffer): List | undefined {
    const collection = findCollection(keyspace, key, 'list');
    return collection && new List(collection);
  }

  /** Returns the existing list, or a new one. */
  static open(keyspace: KeySpace, key: Buffer): List {
    return new List(openOrCreateCollection(keyspace, key, 'list'));
  }

  private constructor(collection: Collection) {
    this.#collection = collection;
    this.#elements = collection.section(ELEMENTS);
  }

  get length(): number {
    return this.#collection.count;
  }

  /** Converts an index, which counts from the right if it is negative, to an index from the left. */
  toRank(index: number): number {
    return index < 0 ? this.length + index : index;
  }

  push(end: ListEnd, value: Buffer): void {
    this.pushAll(end, [value]);
  }

  pushAll(end: ListEnd, values: readonly Buffer[]): void {
    const outermost = this.#outermost(end);
    const step = end === 'left' ? -SPACING : SPACING;
    const first = outermost === undefined ? MIDDLE : decodePosition(outermost) + step;
    this.#collection.addMany(values.length, () => {
      for (const [index, value] of values.entries()) {
        this.#put(first + index * step, value);
        this.#collection.count++;
      }
    });
  }

  /** Pushes the values to the right end. */
  append(values: readonly Buffer[]): void {
    // A script at level 1 pays for one lookup of the end per value, and all replicas must agree on its cost.
    if (this.#collection.elements.isMetered) for (const value of values) this.push('right', value);
    else this.pushAll('right', values);
  }

  /** Removes and returns up to `count` elements from one end, the outermost first. */
  pop(end: ListEnd, count = 1, level = FIRST_LEVEL): Buffer[] {
    if (this.#collection.shouldRebuild(Math.min(count, this.length), level)) {
      const all = this.all();
      const popped = end === 'left' ? all.splice(0, count) : all.splice(-count).reverse();
      this.#rebuild(all);
      return popped;
    }
    const names = this.#elements.names(Math.min(count, this.length), { isReverse: end === 'right' });
    return names.map((name) => {
      const value = this.#readValue(name);
      this.removeAt(name);
      return value;
    });
  }

  /** Returns undefined if the index is out of range. */
  at(index: number): ListElement | undefined {
    const rank = this.toRank(index);
    const name = rank < 0 || rank >= this.length ? undefined : this.#elements.nameAt(rank);
    return name && { name, value: this.#readValue(name) };
  }

  replaceAt(name: Buffer, value: Buffer): void {
    this.#elements.put(name, value);
  }

  removeAt(name: Buffer): void {
    if (this.#elements.remove(name)) this.#collection.count--;
  }

  /** Removes up to `limit` elements with this value, from the left unless `isReverse`. Returns their number. */
  removeEqual(value: Buffer, limit: number, isReverse: boolean): number {
    const names = this.#findEqual(value, limit, isReverse);
    for (const name of names) this.removeAt(name);
    return names.length;
  }

  #findEqual(value: Buffer, limit: number, isReverse: boolean): Buffer[] {
    const { elements, slot, id } = this.#collection;
    const { listIndex } = elements;
    if (listIndex === undefined || id === undefined) return this.#search(value, limit, isReverse).names;
    const prefix = collectionPrefix(slot, id);
    const indexed = listIndex.find(prefix, this, value);
    if (indexed !== undefined) return indexed.filter((name) => this.#elements.has(name));
    const { names, visitCount } = this.#search(value, limit, isReverse);
    listIndex.noteSearch(prefix, visitCount);
    return names;
  }

  #search(wanted: Buffer, limit: number, isReverse: boolean): { names: Buffer[]; visitCount: number } {
    const found = { names: [] as Buffer[], visitCount: 0 };
    this.walk(({ name, value }) => {
      found.visitCount++;
      return !value.equals(wanted) || found.names.push(name) < limit;
    }, isReverse);
    return found;
  }

  /** Up to `count` elements from this rank on. */
  range(rank: number, count: number): Buffer[] {
    const values: Buffer[] = [];
    this.forEachInRange(rank, count, (value) => values.push(value.toBuffer()));
    return values;
  }

  forEachInRange(rank: number, count: number, visit: (value: ByteSpan) => void): void {
    if (count <= 0 || rank >= this.length) return;
    // A range from the start includes the positions of later pushes, so it stays cached.
    const from = rank === 0 ? START : this.#elements.nameAt(rank);
    if (from === undefined) return;
    this.#elements.forEachRecord((_name, value) => visit(requireValue(value)), count, { from });
  }

  all(): Buffer[] {
    return this.range(0, this.length);
  }

  /** Visits the elements, from the left unless `isReverse`. The visitor returns false to stop, and must not change the list. */
  walk(visitor: (element: ListElement) => boolean, isReverse = false): void {
    this.#elements.walk((name) => visitor({ name, value: this.#readValue(name) }), { isReverse });
  }

  /** Keeps only the elements from rank `first` up to, but excluding, rank `end`. */
  trim(first: number, end: number, level: number): void {
    if (this.#collection.shouldRebuild(this.length - (end - first), level)) {
      this.#rebuild(this.range(first, end - first));
      return;
    }
    const after = this.length - Math.max(first, end);
    const before = Math.min(first, this.length);
    for (const name of this.#elements.names(after, { isReverse: true })) this.removeAt(name);
    for (const name of this.#elements.names(before)) this.removeAt(name);
  }

  #rebuild(values: readonly Buffer[]): void {
    this.#collection.clear();
    this.pushAll('right', values);
  }

  /** Inserts an element before or after an existing one. */
  insert(value: Buffer, { name }: ListElement, isBefore: boolean): void {
    if (isBefore) this.#insertBefore(name, value);
    else {
      const [next] = this.#elements.names(1, { from: encodePosition(decodePosition(name) + 1) });
      if (next === undefined) this.push('right', value);
      else this.#insertBefore(next, value);
    }
  }

  #insertBefore(name: Buffer, value: Buffer): void {
    const position = decodePosition(name);
    const [before] = this.#elements.names(1, { to: name, isReverse: true });
    if (before === undefined) {
      this.push('left', value);
      return;
    }
    const gap = Math.floor((position - decodePosition(before)) / 2);
    if (gap === 0) this.#openGapAt(position);
    this.#put(gap === 0 ? position : position - gap, value);
    this.#collection.count++;
  }

  /** Frees a position by shifting the run of adjacent elements that starts there by one. */
  #openGapAt(position: number): void {
    let end = position;
    this.#elements.walk((name) => decodePosition(name) === end && ++end > 0, {
      from: encodePosition(position),
    });
    while (--end >= position) this.#put(end + 1, this.#readValue(encodePosition(end)));
  }

  #put(position: number, value: Buffer): void {
    this.#elements.put(encodePosition(position), value);
  }

  #readValue(name: Buffer): Buffer {
    return requireValue(this.#elements.get(name)?.value);
  }

  #outermost(end: ListEnd): Buffer | undefined {
    return this.#elements.names(1, { isReverse: end === 'right' })[0];
  }

  /** To be called once, after all changes. */
  save(): void {
    this.#collection.save();
  }
}
