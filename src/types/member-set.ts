/**
 * A set of strings.
 *
 *   section 1   member (`members.ts`) -> nothing
 */

import type { ByteSpan } from '../base/encoding/byte-span.js';
import type { KeySpace } from '../keyspace/key-space.js';
import {
  type Collection,
  findCollection,
  openOrCreateCollection,
  replaceCollection,
} from './collections/collection.js';
import type { Section } from './collections/section.js';
import { decodeMember, decodeMemberSpan, memberName } from './members.js';
import { pickMembers, pickRanks, type SeededRandom } from './picks.js';

const MEMBERS = 1;

export class MemberSet {
  readonly #collection: Collection;
  readonly members: Section;

  /** Returns undefined if the key does not exist. */
  static find(keyspace: KeySpace, key: Buffer): MemberSet | undefined {
    const collection = findCollection(keyspace, key, 'set');
    return collection && new MemberSet(collection);
  }

  /** Returns the existing set, or a new one. */
  static open(keyspace: KeySpace, key: Buffer): MemberSet {
    return new MemberSet(openOrCreateCollection(keyspace, key, 'set'));
  }

  /** Replaces whatever the key holds with a set of these members. Returns its size. */
  static store(keyspace: KeySpace, key: Buffer, members: readonly Buffer[]): number {
    const set = new MemberSet(replaceCollection(keyspace, key, 'set'));
    set.addAll(members);
    set.save();
    return set.size;
  }

  private constructor(collection: Collection) {
    this.#collection = collection;
    this.members = collection.section(MEMBERS);
  }

  get size(): number {
    return this.#collection.count;
  }

  has(member: Buffer): boolean {
    return this.members.has(memberName(member));
  }

  /** Returns whether the member is new. */
  add(member: Buffer): boolean {
    const name = memberName(member);
    if (this.members.has(name)) return false;
    this.members.put(name);
    this.#collection.count++;
    return true;
  }

  /** Returns how many members are new. */
  addAll(members: readonly Buffer[]): number {
    const sizeBefore = this.size;
    this.#collection.addMany(members.length, () => {
      for (const member of members) this.add(member);
    });
    return this.size - sizeBefore;
  }

  /** Returns whether the member existed. */
  remove(member: Buffer): boolean {
    if (!this.members.remove(memberName(member))) return false;
    this.#collection.count--;
    return true;
  }

  /** Removes up to `count` random members, and returns them. */
  pop(count: number, random: SeededRandom, level: number): Buffer[] {
    if (!this.#collection.shouldRebuild(Math.min(count, this.size), level)) {
      const picked = pickMembers(this.members, this.size, count, random);
      for (const member of picked) this.remove(member);
      return picked;
    }
    const names = this.members.names();
    const keptRanks = new Set(pickRanks(this.size, Math.max(0, this.size - count), random));
    this.#collection.clear();
    this.#collection.addMany(keptRanks.size, () => {
      for (const rank of keptRanks) this.members.put(names[rank]!);
    });
    this.#collection.count = keptRanks.size;
    return names.filter((_, rank) => !keptRanks.has(rank)).map(decodeMember);
  }

  all(): Buffer[] {
    const members: Buffer[] = [];
    this.forEachMember((member) => members.push(member.toBuffer()));
    return members;
  }

  forEachMember(visit: (member: ByteSpan) => void): void {
    this.members.forEachRecord((name) => visit(decodeMemberSpan(name)), undefined, { areEmpty: true });
  }

  /** To be called once, after all changes. */
  save(): void {
    this.#collection.save();
  }
}
