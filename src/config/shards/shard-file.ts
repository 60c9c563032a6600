/**
 * The file of a static store: a YAML document for each shard, in any order.
 *
 *   Shard:
 *     Name: shard0
 *     Index: 0
 *     Address: 127.0.0.2:8080
 *     Replicas: [127.0.0.22:8080]
 *   ---
 *   Shard: ...
 *
 * The parser is lenient about how people save it: with tabs for indentation, keys in any case, and numbers in quotes.
 */
import * as z from 'zod';
import { QuoinError } from '../../base/errors.js';
import { formatAddress, parseAddress } from '../../base/network/address.js';
import { type ShardDescription, validateShards } from '../../topology/static/shards.js';
import { ConfigurationSource } from '../document.js';
import { type ConfigIssue, joinIssues, keyAndMessage, toIssues } from '../issues.js';
import { listSetting } from '../schema.js';

/** Matches the key at the beginning of a line, or in braces. The configuration of a node has no such key. */
const SHARD_KEY = /^[\ufeff \t{]*["']?shard["']?[ \t]*:/im;

/** Returns whether the text is the file of a static store, and not the configuration of a node. */
export function isShardFile(text: string): boolean {
  return SHARD_KEY.test(text);
}

const wanted = (what: string) => z.string({ error: () => `must be ${what}` });

const shardSchema = z.strictObject({
  Shard: z.strictObject({
    Name: wanted('the name of the shard').min(1, { error: 'must be the name of the shard' }),
    Index: wanted("the shard's number, from 0 on")
      .regex(/^\s*\d{1,6}\s*$/, { error: "must be the shard's number, from 0 on" })
      .transform(Number),
    Address: wanted('the HTTP address of the primary, host:port'),
    Replicas: listSetting(wanted('the HTTP address of a replica, host:port'))
      .transform((addresses) => addresses.filter((address) => !/^(~|null)$/i.test(address)))
      .default([]),
  }),
});

type Shard = z.output<typeof shardSchema>['Shard'];

const KEYS: ReadonlyMap<string, string> = new Map(
  ['Shard', 'Name', 'Index', 'Address', 'Replicas'].map((key) => [key.toLowerCase(), key]),
);

/** Renames the keys to the schema's spelling. Unknown and repeated keys stay as they are, so that the schema rejects them. */
function withKnownKeys(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const record: Record<string, unknown> = {};
  for (const [key, inner] of Object.entries(value)) {
    const known = KEYS.get(key.toLowerCase());
    record[known === undefined || known in record ? key : known] = withKnownKeys(inner);
  }
  return record;
}

/** A tab indents as much as the two spaces that `formatShardFile` writes. */
function parseDocuments(text: string, fileName: string): ConfigurationSource[] {
  const spaced = text.replace(/^[ \t]+/gm, (blanks) => blanks.replaceAll('\t', '  '));
  return ConfigurationSource.listFromText(spaced, fileName);
}

/** An issue with one shard, with the YAML document that it refers to. */
interface LocatedIssue {
  readonly source: ConfigurationSource;
  readonly issue: ConfigIssue;
}

function invalid(located: readonly LocatedIssue[]): QuoinError {
  const texts = located.map(({ source, issue }) => `${source.locate(issue.path)}: ${keyAndMessage(issue)}`);
  return new QuoinError('CONFIG_INVALID', joinIssues(texts));
}

/** Checks that the indexes of the shards have no gap and no repetition. */
function misnumbered(shards: readonly Shard[], sources: readonly ConfigurationSource[]): LocatedIssue[] {
  return shards.flatMap(({ Name, Index }, position) => {
    const other = shards.slice(0, position).find((earlier) => earlier.Index === Index);
    const message =
      other !== undefined
        ? `${Index} is the index of ${other.Name} too`
        : Index >= shards.length
          ? `${Index} leaves a gap: ${shards.length} shards have the indexes 0 to ${shards.length - 1}`
          : undefined;
    if (message === undefined) return [];
    const issue = { path: ['Shard', 'Index'], message: `${message} (${Name})` };
    return [{ source: sources[position]!, issue }];
  });
}

/**
 * Normalizes an address, because addresses are compared as text. Text that is not an address stays unchanged, so that the error
 * quotes it as written.
 */
function normalAddress(text: string): string {
  const parsed = parseAddress(text.trim());
  return parsed === undefined ? text.trim() : formatAddress(parsed.host, parsed.port);
}

/** Returns the shards in the order of their indexes. Throws CONFIG_INVALID with the lines of all problems. */
export function readShardFile(text: string, fileName: string): ShardDescription[] {
  const sources = parseDocuments(text, fileName);
  const wrong: LocatedIssue[] = [];
  const shards: Shard[] = [];
  for (const source of sources) {
    const value = withKnownKeys(source.value);
    const parsed = shardSchema.safeParse(value);
    if (parsed.success) shards.push(parsed.data.Shard);
    else for (const issue of toIssues(parsed.error, shardSchema, value)) wrong.push({ source, issue });
  }
  if (wrong.length === 0) wrong.push(...misnumbered(shards, sources));
  if (wrong.length > 0) throw invalid(wrong);
  const ordered = [...shards.keys()].sort((left, right) => shards[left]!.Index - shards[right]!.Index);
  const described = ordered.map((position) => {
    const { Name: name, Address: address, Replicas: replicas } = shards[position]!;
    return { name: name.trim(), address: normalAddress(address), replicas: replicas.map(normalAddress) };
  });
  const faults = validateShards(described).map(({ index, key, message }) => ({
    source: sources[ordered[index]!]!,
    issue: { path: ['Shard', `${key[0]!.toUpperCase()}${key.slice(1)}`], message },
  }));
  if (faults.length > 0) throw invalid(faults);
  return described;
}

/** YAML would read text that begins with a bracket as a list, so it is quoted. */
function scalar(address: string): string {
  return address.startsWith('[') ? `'${address}'` : address;
}

/** Formats the shards as a shard file. `first` is the index of the first one, for shards that are appended to others. */
export function formatShardFile(shards: readonly ShardDescription[], first = 0): string {
  return shards
    .map(({ name, address, replicas }, index) =>
      [
        'Shard:',
        `  Name: ${name}`,
        `  Index: ${first + index}`,
        `  Address: ${scalar(address)}`,
        `  Replicas: [${replicas.map(scalar).join(', ')}]`,
        '',
      ].join('\n'),
    )
    .join('---\n');
}

/** Returns the text of a shard file reduced to the documents of the first `count` shards, as they are written. */
export function truncateShardFile(text: string, fileName: string, count: number): string {
  const documents = text.split(/^(?=---)/m);
  const kept = documents.filter((document) =>
    parseDocuments(document, fileName).every(({ value }) => {
      const parsed = shardSchema.safeParse(withKnownKeys(value));
      return !parsed.success || parsed.data.Shard.Index < count;
    }),
  );
  return kept.join('');
}
