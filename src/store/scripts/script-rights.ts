/**
 * The rights of a script's user, as a log entry carries them. A script's commands run in the state machine, which knows no users,
 * and every replica must make the same decision.
 *
 *   rights = set*; none at all: the user may do everything
 *   set    = commands string (names with spaces between them, or `*`) | key count varint | (uses u8 | pattern bytes)*
 *            | channel count varint | pattern bytes*
 *
 * A command is allowed when a single set allows it and all its keys.
 */

import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { followsRedis7 } from '../../base/legacy/entry-rules.js';
import { keyCount, keyIndex, resolveKeyShape } from '../../commands/command-keys.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { getKeyAccessBits, READS, WRITES } from '../../commands/key-use.js';
import { GlobPattern } from '../../keyspace/glob.js';

export interface KeyRule {
  /** Bits as in `getKeyAccessBits`. */
  readonly uses: number;
  readonly pattern: string;
}

export interface RightsSet {
  /** The names of the allowed commands (`get`, `object|freq`), or undefined for all. */
  readonly commands: readonly string[] | undefined;
  readonly keys: readonly KeyRule[];
  /** The patterns of the allowed channels. */
  readonly channels: readonly string[];
}

/** Writes that return stored data, for which level 1 requires write access only. */
const READING_WRITES: ReadonlySet<string> = new Set(
  'hincrby hincrbyfloat lmpop lpop rpop spop zincrby zmpop zpopmax zpopmin'.split(' '),
);

/** At level 1 these commands need write access to all their keys if they write, and read access otherwise, whatever their `keyAccess` says. */
const DEFAULT_ACCESS_AT_LEVEL_1: ReadonlySet<string> = new Set([
  ...READING_WRITES,
  ...'hexists hlen hstrlen llen scard sismember smove zcard'.split(' '),
]);

/**
 * Moves the writes that return data into a set of their own, without the write-only patterns. Replicas then deny them on
 * write-only keys at level 1 too. `allCommands` lists what a set without a list of commands allows.
 */
export function separateReadingWrites(set: RightsSet, allCommands: readonly string[]): RightsSet[] {
  const keys = set.keys.filter(({ uses }) => uses !== WRITES);
  if (keys.length === set.keys.length) return [set];
  const commands = set.commands ?? allCommands;
  return [
    { ...set, commands: commands.filter((name) => !READING_WRITES.has(name)) },
    { commands: commands.filter((name) => READING_WRITES.has(name)), keys, channels: [] },
  ];
}

export function encodeRights(sets: readonly RightsSet[]): Buffer {
  const writer = new ByteWriter(256);
  for (const { commands, keys, channels } of sets) {
    writer.string(commands?.join(' ') ?? '*');
    writer.varint(keys.length);
    for (const { uses, pattern } of keys) {
      writer.u8(uses);
      writer.string(pattern);
    }
    writer.varint(channels.length);
    for (const pattern of channels) writer.string(pattern);
  }
  return writer.take();
}

const PUBLISHING = /^s?publish$/;

interface CompiledSet {
  readonly commands: ReadonlySet<string> | undefined;
  readonly keys: readonly { readonly uses: number; readonly glob: GlobPattern }[];
  readonly channels: readonly GlobPattern[];
}

export class ScriptRights {
  readonly #sets: CompiledSet[] = [];
  readonly #level: number;

  /** `level` is the level of the script's log entry. */
  constructor(encoded: Buffer, level: number) {
    this.#level = level;
    const reader = new ByteReader(encoded);
    while (reader.remainingBytes > 0) {
      const names = reader.string();
      const keys: CompiledSet['keys'][number][] = [];
      for (let left = reader.varint(); left > 0; left--)
        keys.push({ uses: reader.u8(), glob: new GlobPattern(Buffer.from(reader.string(), 'utf8')) });
      const channels: GlobPattern[] = [];
      for (let left = reader.varint(); left > 0; left--)
        channels.push(new GlobPattern(Buffer.from(reader.string(), 'utf8')));
      this.#sets.push({ commands: names === '*' ? undefined : new Set(names.split(' ')), keys, channels });
    }
  }

  /**
   * Returns the kind of permission that the user lacks, or undefined if the command is allowed. `definition` is undefined for a
   * command that needs no store.
   */
  denial(
    name: string,
    definition: CommandDefinition | undefined,
    args: readonly Buffer[],
  ): 'command' | 'key' | 'channel' | undefined {
    if (this.#sets.length === 0) return undefined;
    const isPart = definition?.subcommands !== undefined && args[0] !== undefined;
    const full = isPart ? `${name}|${args[0]!.toString('latin1').toLowerCase()}` : name;
    const sets = this.#sets.filter(({ commands }) => commands?.has(full) !== false);
    if (sets.length === 0) return 'command';
    const [channel] = args;
    if (definition === undefined && PUBLISHING.test(name) && channel !== undefined)
      return sets.some(({ channels }) => channels.some((glob) => glob.matches(channel)))
        ? undefined
        : 'channel';
    if (definition === undefined) return undefined;
    const shape = resolveKeyShape(definition, args);
    const readsAnyKey = definition.readsAnyKey?.(args) !== undefined;
    const hasDefaultAccess = !followsRedis7(this.#level) && DEFAULT_ACCESS_AT_LEVEL_1.has(name);
    const access = hasDefaultAccess ? { isWrite: definition.isWrite } : definition;
    const isAllowed = sets.some(({ keys }) => {
      if (readsAnyKey && !keys.some(({ uses, glob }) => (uses & READS) !== 0 && glob.matchesAll))
        return false;
      for (let n = 0; n < keyCount(shape, args.length); n++) {
        const key = args[keyIndex(shape, n)]!;
        const use = getKeyAccessBits(access, args, n);
        if (!keys.some(({ uses, glob }) => (uses & use) === use && glob.matches(key))) return false;
      }
      return true;
    });
    return isAllowed ? undefined : 'key';
  }
}
