/**
 * The rights of a user, compiled when its rules change so that checks are fast: commands are a set of bits, and patterns are
 * compiled. For a user with all keys and buckets a check is one bit.
 *
 * Invariant: a request is allowed when a single set of the user's permissions allows its command, its bucket and all its keys. Permissions of
 * several sets are not combined.
 */
import { type KeyShape, keyCount, keyIndex } from '../commands/command-keys.js';
import { READS, WRITES } from '../commands/key-use.js';
import { GlobPattern } from '../keyspace/glob.js';
import { encodeRights, type RightsSet, separateReadingWrites } from '../store/scripts/script-rights.js';
import { isCalledByScripts } from '../store/scripts/script-run.js';
import {
  type ChannelArguments,
  COMMAND_RIGHTS,
  type CommandRight,
  findRight,
  findRightsByName,
  requiredKeyAccess,
} from './commands.js';
import type { Permissions, UserDescription } from './user.js';
import { VisibleKeys } from './visible-keys.js';

export type { VisibleKeys };

/** Used instead of a bucket name when a request concerns all buckets. */
export const EVERY_BUCKET = '*';

/** The reason why a request is denied, with the command, key, channel or bucket concerned. */
export interface Denial {
  readonly reason: 'command' | 'key' | 'channel' | 'bucket';
  readonly object: string;
  /** The request needs all buckets, or all keys. */
  readonly isForAll?: boolean;
  /** Redis's error for this case, where the command has one of its own. */
  readonly message?: string;
}

/** The parts of a request that decide whether it is allowed. */
export interface RightsRequest {
  readonly right: CommandRight;
  /** Absent if the request concerns no bucket. */
  readonly bucket?: string | undefined;
  readonly shape: KeyShape;
  readonly args: readonly Buffer[];
  /** The request reads all keys that have this prefix, or writes them if its right is to a write. */
  readonly prefix?: Buffer | undefined;
}

interface KeyPattern {
  /** The access that the pattern grants, as the bits that `requiredKeyAccess` returns. */
  readonly uses: number;
  readonly glob: GlobPattern;
}

interface ChannelPattern {
  readonly text: Buffer;
  readonly glob: GlobPattern;
}

const KEY_RULE = /^(?:%([RW]{1,2}))?~([\s\S]*)$/i;

/** Returns undefined if the text is not a valid key pattern. */
export function parseKeyPattern(
  text: string,
): { readonly uses: number; readonly pattern: string } | undefined {
  const [, flags, pattern] = KEY_RULE.exec(text) ?? [];
  if (pattern === undefined) return undefined;
  if (flags === undefined) return { uses: READS | WRITES, pattern };
  const letters = flags.toUpperCase();
  return { uses: (letters.includes('R') ? READS : 0) | (letters.includes('W') ? WRITES : 0), pattern };
}

function compilePatterns(patterns: readonly string[]): readonly KeyPattern[] {
  return patterns.flatMap((text) => {
    const parsed = parseKeyPattern(text);
    return parsed === undefined
      ? []
      : { uses: parsed.uses, glob: new GlobPattern(Buffer.from(parsed.pattern, 'utf8')) };
  });
}

/** Returns whether a single pattern grants the access `use` to every key. */
function coverAll(patterns: readonly KeyPattern[], use: number): boolean {
  return patterns.some(({ uses, glob }) => (uses & use) === use && glob.matchesAll);
}

/** Returns the commands that a set of permissions allows, as a bitset indexed by `CommandRight.index`. */
export function commandsAllowed({ commands, keys }: Pick<Permissions, 'commands' | 'keys'>): Uint32Array {
  const bits = new Uint32Array(Math.ceil(COMMAND_RIGHTS.length / 32));
  const grant = (index: number): void => {
    bits[index >>> 5]! |= 1 << (index & 31);
  };
  const writesAll = coverAll(compilePatterns(keys), WRITES);
  for (const { index, isAllowedByDefault } of COMMAND_RIGHTS) if (isAllowedByDefault) grant(index);
  for (const rule of commands) {
    const isCategory = rule.startsWith('+@');
    for (const { index, affectsAllKeys } of findRightsByName(rule.slice(1)))
      if (!rule.startsWith('+')) bits[index >>> 5]! &= ~(1 << (index & 31));
      else if (!isCategory || !affectsAllKeys || writesAll) grant(index);
  }
  for (const { index, isAlwaysAllowed } of COMMAND_RIGHTS) if (isAlwaysAllowed) grant(index);
  return bits;
}

export function hasCommand(allowed: Uint32Array, index: number): boolean {
  return (allowed[index >>> 5]! & (1 << (index & 31))) !== 0;
}

/** The rights for the commands that scripts can call. */
const SCRIPT_COMMANDS = COMMAND_RIGHTS.filter(({ name }) => isCalledByScripts(name.split('|')[0]!));
const SCRIPT_COMMAND_NAMES = SCRIPT_COMMANDS.map(({ name }) => name);
/** The store runs these for a script, and would list names that the user may not see. */
const KEY_LISTINGS = ['keys', 'randomkey', 'scan'];
const CHANNEL_LISTINGS = ['pubsub|channels', 'pubsub|shardchannels'];

class PermissionSet {
  readonly #commands: Uint32Array;
  readonly #keyTexts: readonly string[];
  readonly #keys: readonly KeyPattern[];
  readonly #channels: readonly ChannelPattern[];
  readonly #buckets: readonly GlobPattern[] | undefined;
  readonly allKeys: boolean;
  readonly allChannels: boolean;
  readonly allBuckets: boolean;

  constructor(permissions: Permissions) {
    const { keys, channels, buckets } = permissions;
    this.#commands = commandsAllowed(permissions);
    this.#keyTexts = keys;
    this.#keys = compilePatterns(keys);
    this.allKeys = coverAll(this.#keys, READS | WRITES);
    this.#channels = channels.map((rule) => {
      const text = Buffer.from(rule.slice(1), 'utf8');
      return { text, glob: new GlobPattern(text) };
    });
    this.allChannels = this.#channels.some(({ glob }) => glob.matchesAll);
    this.#buckets = buckets?.map((text) => new GlobPattern(Buffer.from(text, 'utf8')));
    this.allBuckets = this.#buckets === undefined || this.#buckets.some(({ matchesAll }) => matchesAll);
  }

  has(index: number): boolean {
    return hasCommand(this.#commands, index);
  }

  hasBucket(name: string): boolean {
    if (this.allBuckets || name === EVERY_BUCKET) return this.allBuckets;
    const bytes = Buffer.from(name, 'utf8');
    return this.#buckets!.some((pattern) => pattern.matches(bytes));
  }

  /** Returns whether a single pattern matches the key and grants all access bits in `use`. */
  hasKey(key: Buffer, use: number): boolean {
    return this.allKeys || this.#keys.some(({ uses, glob }) => (uses & use) === use && glob.matches(key));
  }

  /** If `isPattern` is true, the user needs a rule with exactly this pattern, since a different pattern might match fewer channels. */
  hasChannel(channel: Buffer, isPattern: boolean): boolean {
    return (
      this.allChannels ||
      this.#channels.some(({ text, glob }) => (isPattern ? text.equals(channel) : glob.matches(channel)))
    );
  }

  #checkChannels({ shape, arePatterns }: ChannelArguments, args: readonly Buffer[]): Denial | undefined {
    for (let n = 0; n < keyCount(shape, args.length); n++) {
      const channel = args[keyIndex(shape, n)]!;
      if (!this.hasChannel(channel, arePatterns))
        return { reason: 'channel', object: channel.toString('utf8') };
    }
    return undefined;
  }

  get readPatterns(): GlobPattern[] {
    return this.#keys.flatMap(({ uses, glob }) => ((uses & READS) === 0 ? [] : glob));
  }

  /** Returns these permissions, without the commands in `denied`, in the form used to check the commands that a script calls. */
  forScripts(denied: readonly string[]): RightsSet {
    const allowed = SCRIPT_COMMANDS.filter(({ index, name }) => this.has(index) && !denied.includes(name));
    const keys = this.#keyTexts.flatMap((text) => parseKeyPattern(text) ?? []);
    const isAll = allowed.length === SCRIPT_COMMANDS.length;
    const channels = this.#channels.map(({ text }) => text.toString('utf8'));
    return { commands: isAll ? undefined : allowed.map(({ name }) => name), keys, channels };
  }

  #hasAllWith(prefix: Buffer, use: number): boolean {
    return this.#keys.some(({ uses, glob }) => (uses & use) !== 0 && glob.matchesAllWith(prefix));
  }

  denial({ right, bucket, shape, args, prefix }: RightsRequest): Denial | undefined {
    if (!this.has(right.index)) return { reason: 'command', object: right.name };
    if (right.channels !== undefined) return this.#checkChannels(right.channels, args);
    if (bucket !== undefined && !this.hasBucket(bucket))
      return { reason: 'bucket', object: bucket, isForAll: bucket === EVERY_BUCKET };
    if (this.allKeys) return undefined;
    if (right.readsAllKeys && !coverAll(this.#keys, READS))
      return { reason: 'key', object: '*', isForAll: true };
    if (
      prefix !== undefined &&
      !this.#hasAllWith(prefix, right.categories.includes('write') ? WRITES : READS)
    )
      return { reason: 'key', object: `${prefix.toString('utf8')}*` };
    for (let n = 0; n < keyCount(shape, args.length); n++) {
      const key = args[keyIndex(shape, n)]!;
      if (!this.hasKey(key, requiredKeyAccess(right, args, n)))
        return { reason: 'key', object: key.toString('utf8') };
    }
    const message = right.readsAnyKey?.(args);
    if (message === undefined || coverAll(this.#keys, READS)) return undefined;
    return { reason: 'key', object: '*', isForAll: true, message };
  }
}

/** Denial reasons, most specific first: an error that names a key explains more than one that names only the command. */
const MOST_SPECIFIC_FIRST: readonly Denial['reason'][] = ['key', 'channel', 'bucket', 'command'];

export class Rights {
  readonly #own: PermissionSet;
  readonly #sets: readonly PermissionSet[];
  /** Whether the user's own permissions cover all keys and buckets, so that only the command and its channels must be checked. */
  readonly #isForAllData: boolean;
  readonly #encodedForScripts = new Map<string, Buffer>();
  readonly #visibleKeys = new Map<string, VisibleKeys | undefined>();
  /** The only bucket that the user may use, or undefined if there may be several. */
  readonly onlyBucket: string | undefined;

  constructor(user: UserDescription) {
    this.#own = new PermissionSet(user);
    this.#sets = [this.#own, ...user.selectors.map((selector) => new PermissionSet(selector))];
    this.#isForAllData = this.#own.allKeys && this.#own.allBuckets;
    const buckets = new Set([user, ...user.selectors].flatMap((set) => set.buckets ?? [EVERY_BUCKET]));
    const [first = EVERY_BUCKET] = buckets;
    this.onlyBucket = buckets.size === 1 && !/[*?[\\]/.test(first) ? first : undefined;
  }

  /** Returns whether the user may run the command on all keys, buckets and channels. */
  mayAlways(right: CommandRight): boolean {
    return (
      this.#isForAllData &&
      this.#own.has(right.index) &&
      (right.channels === undefined || this.#own.allChannels)
    );
  }

  get hasAllChannels(): boolean {
    return this.#sets.some((set) => set.allChannels);
  }

  /** Returns whether the user has read access to this key, whatever its commands are. */
  mayRead(bucket: string, key: Buffer): boolean {
    return this.#sets.some((set) => set.hasBucket(bucket) && set.hasKey(key, READS));
  }

  /** Returns whether the user has read access to any key of this bucket, whatever its commands are. */
  mayReadSomeKeys(bucket: string): boolean {
    return this.#sets.some((set) => set.hasBucket(bucket) && set.readPatterns.length > 0);
  }

  /** Returns the keys of a bucket that `mayRead` allows, or undefined if it allows all. */
  findVisibleKeys(bucket: string): VisibleKeys | undefined {
    if (this.#isForAllData) return undefined;
    if (!this.#visibleKeys.has(bucket)) {
      const patterns = this.#sets.flatMap((set) => (set.hasBucket(bucket) ? set.readPatterns : []));
      const seesAll = patterns.some(({ matchesAll }) => matchesAll);
      this.#visibleKeys.set(bucket, seesAll ? undefined : new VisibleKeys(patterns));
    }
    return this.#visibleKeys.get(bucket);
  }

  /** Whether the user may read every key of every bucket. */
  get seesAllKeys(): boolean {
    return this.findVisibleKeys(EVERY_BUCKET) === undefined;
  }

  /** Returns whether a rule of the user matches this channel, whatever its commands are. */
  hasChannel(channel: Buffer): boolean {
    return this.#sets.some((set) => set.hasChannel(channel, false));
  }

  /** Returns the user's rights in a bucket, encoded for the log entries of the user's scripts. */
  forScripts(bucket: string): Buffer {
    let encoded = this.#encodedForScripts.get(bucket);
    if (encoded === undefined) {
      const denied = [
        ...(this.findVisibleKeys(bucket) === undefined ? [] : KEY_LISTINGS),
        // The channels of keyspace events hold the names of keys.
        ...(this.hasAllChannels && this.seesAllKeys ? [] : CHANNEL_LISTINGS),
      ];
      const sets = this.#sets.filter((set) => set.hasBucket(bucket)).map((set) => set.forScripts(denied));
      const mayAll = this.#isForAllData && this.#own.allChannels && sets[0]?.commands === undefined;
      const separated = sets.flatMap((set) => separateReadingWrites(set, SCRIPT_COMMAND_NAMES));
      // If no permission set covers the bucket, the user may do nothing.
      encoded = encodeRights(
        mayAll ? [] : sets.length > 0 ? separated : [{ commands: [], keys: [], channels: [] }],
      );
      this.#encodedForScripts.set(bucket, encoded);
    }
    return encoded;
  }

  /** Returns whether any of the user's permission sets allows the command, regardless of keys. */
  mayAtAll(right: CommandRight): boolean {
    return this.#sets.some((set) => set.has(right.index));
  }

  denial(request: RightsRequest): Denial | undefined {
    if (this.mayAlways(request.right)) return undefined;
    let denials: Denial[] = [];
    for (const set of this.#sets) {
      const denial = set.denial(request);
      if (denial === undefined) return undefined;
      denials = [...denials, denial];
    }
    return MOST_SPECIFIC_FIRST.map((wanted) => denials.find(({ reason }) => reason === wanted)).find(
      (denial) => denial !== undefined,
    );
  }
}

/** Returns whether a client can log in as this user and change users. Such a user can grant itself every right. */
export function mayChangeUsers(user: UserDescription): boolean {
  const canLogIn = user.enabled && (user.withoutPassword || user.passwords.length > 0);
  const right = findRight('acl|setuser');
  return canLogIn && right !== undefined && new Rights(user).mayAtAll(right);
}
