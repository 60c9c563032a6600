/**
 * A hash. A field can have an expiry of its own (HEXPIRE). An expired field is invisible at once, but is counted until the leader
 * removes it, as in Redis. An inline hash keeps its fields in the order of their insertion.
 *
 *   section 1   field (`members.ts`) -> value
 *   details     empty, or one byte once any field has had an expiry
 */

import type { ByteSpan } from '../base/encoding/byte-span.js';
import type { EngineRecord } from '../engine/record.js';
import type { KeySpace } from '../keyspace/key-space.js';
import { type Collection, findCollection, openOrCreateCollection } from './collections/collection.js';
import type { Section } from './collections/section.js';
import { decodeMember, decodeMemberSpan, memberName } from './members.js';

const FIELDS = 1;
const EXPIRES = Buffer.from([1]);

export class Hash {
  readonly #collection: Collection;
  readonly fields: Section;

  /** Returns undefined if the key does not exist. */
  static find(keyspace: KeySpace, key: Buffer): Hash | undefined {
    const collection = findCollection(keyspace, key, 'hash');
    return collection && new Hash(collection);
  }

  /** Returns the existing hash, or a new one. */
  static open(keyspace: KeySpace, key: Buffer): Hash {
    return new Hash(openOrCreateCollection(keyspace, key, 'hash'));
  }

  private constructor(collection: Collection) {
    this.#collection = collection;
    this.fields = collection.section(FIELDS);
  }

  get size(): number {
    return this.#collection.count;
  }

  #isLive(expiresAtMs: number): boolean {
    return expiresAtMs === 0 || !this.#collection.elements.isExpiredAt(expiresAtMs);
  }

  /** The live record of a field. */
  get(field: Buffer): EngineRecord | undefined {
    const record = this.fields.get(memberName(field));
    return record !== undefined && this.#isLive(record.expiresAtMs) ? record : undefined;
  }

  has(field: Buffer): boolean {
    return this.#mayExpire ? this.get(field) !== undefined : this.fields.has(memberName(field));
  }

  get #mayExpire(): boolean {
    return this.#collection.details.length > 0;
  }

  /** Returns whether the field is new. `expiresAtMs`: 0 = never. */
  set(field: Buffer, value: Buffer, expiresAtMs = 0): boolean {
    const name = memberName(field);
    const isNew = this.#mayExpire ? this.get(field) === undefined : !this.fields.has(name);
    // An expired field that is still stored is already included in the count.
    if (isNew && !(this.#mayExpire && this.fields.has(name))) this.#collection.count++;
    if (expiresAtMs !== 0) {
      this.#collection.details = EXPIRES;
      this.#collection.noteOwner();
    }
    this.fields.put(name, value, expiresAtMs);
    return isNew;
  }

  /** Returns whether there was such a field. */
  remove(field: Buffer): boolean {
    const wasThere = this.has(field);
    if (this.fields.remove(memberName(field))) this.#collection.count--;
    return wasThere;
  }

  /** Visits the live fields. */
  forEachField(visit: (field: ByteSpan, value: ByteSpan, expiresAtMs: number) => void): void {
    this.fields.forEachRecord((name, value, expiresAtMs) => {
      if (value !== undefined && this.#isLive(expiresAtMs)) visit(decodeMemberSpan(name), value, expiresAtMs);
    });
  }

  /** Returns the names of the live fields. */
  names(): Buffer[] {
    const names: Buffer[] = [];
    this.forEachName((name) => names.push(name));
    return names;
  }

  forEachName(visit: (field: Buffer) => void): void {
    if (this.#mayExpire) this.forEachField((field) => visit(field.toBuffer()));
    else for (const name of this.fields.iterateNames()) visit(decodeMember(name));
  }

  /** Runs work that adds up to `count` fields. */
  addMany(count: number, work: () => void): void {
    this.#collection.addMany(count, work);
  }

  /** To be called once, after all changes. */
  save(): void {
    this.#collection.save();
  }
}
