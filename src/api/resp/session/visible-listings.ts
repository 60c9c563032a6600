/**
 * SCAN, KEYS and RANDOMKEY for a user that may not read all keys. The store knows no users, so the client's node leaves out the
 * others. Scripts run in the store, and so cannot call these commands for such a user (`access/rights.ts`).
 *
 * Invariant: no reply names a hidden key. A cursor is a key hash, and does not depend on whether hidden keys match the pattern.
 */
import { randomInt } from 'node:crypto';
import type { VisibleKeys } from '../../../access/rights.js';
import { getKeyMapping } from '../../../base/key-mapping.js';
import { KEY_HASH_END, KEY_HASHES_PER_SLOT } from '../../../base/slots.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import { quoinList } from '../../../commands/internal/quoin-list.js';
import { registeredCommand } from '../../../commands/registry.js';
import { EMPTY, isKeyword } from '../../../keyspace/arguments.js';
import { GlobPattern } from '../../../keyspace/glob.js';
import { readPackedMembers, unpackOutermost } from '../../../keyspace/packed-replies.js';
import { ErrorReply, isArrayReply, PackedReply, type Reply } from '../../../keyspace/reply.js';
import { decodeKeyPage, encodeListArguments } from '../../operations/listing.js';
import type { ClientSession } from './session.js';

const KEYS = registeredCommand('keys');
const RANDOMKEY = registeredCommand('randomkey');
const SCAN = registeredCommand('scan');

/** RANDOMKEY chooses among this many keys, or among fewer if it has read `SAMPLE_PAGES` pages. */
const SAMPLE_KEYS = 32;
const SAMPLE_PAGES = 4;
const PAGE_KEYS = 1000;
/** Of several MATCH options the last one counts. */
const MATCH_ALL = [Buffer.from('MATCH'), Buffer.from('*')];

const NO_RANDOM_KEY_IN_TRANSACTION = ErrorReply.of(
  'NOT_PERMITTED',
  'RANDOMKEY in a transaction needs read access to all keys; send it outside of MULTI',
);

/** Returns undefined unless the command lists keys, of which the user may not read all. */
function findVisibleKeys(
  { account }: ClientSession,
  bucket: string,
  definition: CommandDefinition | undefined,
): VisibleKeys | undefined {
  const isListing = definition === SCAN || definition === KEYS || definition === RANDOMKEY;
  return isListing ? account.rights.findVisibleKeys(bucket) : undefined;
}

export function redactListingError(error: ErrorReply, visible: VisibleKeys | undefined): ErrorReply {
  if (visible === undefined || error.code !== 'VALUE_DAMAGED') return error;
  return new ErrorReply(error.code, visible.redactDamageError(error.text));
}

function filterKeys(list: Reply, visible: VisibleKeys, pattern?: GlobPattern): Reply[] {
  const isShown = (key: Reply): boolean =>
    Buffer.isBuffer(key) && visible.has(key) && pattern?.matches(key) !== false;
  if (list instanceof PackedReply) return [...readPackedMembers(list).filter(isShown)];
  return isArrayReply(list) ? list.filter(isShown) : [];
}

function filterReply(
  definition: CommandDefinition | undefined,
  reply: Reply,
  visible: VisibleKeys,
  pattern?: GlobPattern,
): Reply {
  if (reply instanceof ErrorReply) return redactListingError(reply, visible);
  if (definition === KEYS) return filterKeys(reply, visible);
  if (definition === RANDOMKEY) return filterKeys([reply], visible)[0] ?? null;
  const page = unpackOutermost(reply);
  const [cursor = null, found = null] = isArrayReply(page) ? page : [];
  return [cursor, filterKeys(found, visible, pattern)];
}

/** Lists the keys from a random key hash on, and wraps around. Few of them may be visible, so this can read the whole bucket. */
async function pickVisibleKey(client: ClientSession, visible: VisibleKeys): Promise<Reply> {
  const prefix = visible.findSearchPrefix(EMPTY);
  if (prefix === undefined) return null;
  const { areTogether, firstKeyHash } = getKeyMapping(client.bucket);
  const start = firstKeyHash / 4 + randomInt((areTogether ? KEY_HASHES_PER_SLOT : KEY_HASH_END) / 4);
  const sample = new Map<string, Buffer>();
  let cursor = String(start);
  let hasWrapped = false;
  for (let pages = 0; sample.size < (pages < SAMPLE_PAGES ? SAMPLE_KEYS : 1); pages++) {
    const args = encodeListArguments(cursor, prefix, PAGE_KEYS);
    const reply = await client.link.request(quoinList, args, client.readConsistency);
    if (reply instanceof ErrorReply) return redactListingError(reply, visible);
    const page = decodeKeyPage(reply);
    for (const key of page.keys)
      if (sample.size < SAMPLE_KEYS && visible.has(key)) sample.set(key.toString('latin1'), key);
    if (hasWrapped && (page.cursor === undefined || Number(page.cursor) >= start)) break;
    hasWrapped ||= page.cursor === undefined;
    cursor = page.cursor ?? '0';
  }
  return sample.size === 0 ? null : [...sample.values()][randomInt(sample.size)]!;
}

/** Runs a valid command if it is a listing that must be filtered. Returns undefined for any other. */
export function runVisibleListing(
  client: ClientSession,
  definition: CommandDefinition,
  args: readonly Buffer[],
): Promise<Reply> | undefined {
  const visible = findVisibleKeys(client, client.bucket.name, definition);
  if (visible === undefined) return undefined;
  if (definition === RANDOMKEY) return pickVisibleKey(client, visible);
  // The pattern of SCAN is applied here, because the number of matches decides how far it goes in the next group.
  const matchAt = args.findLastIndex((arg, index) => index % 2 === 1 && isKeyword(arg, 'MATCH'));
  const pattern = matchAt < 0 ? undefined : new GlobPattern(args[matchAt + 1]!);
  return client.link
    .request(definition, pattern === undefined ? args : [...args, ...MATCH_ALL], client.readConsistency)
    .then((reply) => filterReply(definition, reply, visible, pattern));
}

/** A transaction is one request, so it cannot go on searching until it finds a visible key. */
export function checkQueuedListing(
  client: ClientSession,
  definition: CommandDefinition,
): ErrorReply | undefined {
  const isFiltered = findVisibleKeys(client, client.bucket.name, definition) !== undefined;
  return isFiltered && definition === RANDOMKEY ? NO_RANDOM_KEY_IN_TRANSACTION : undefined;
}

/** Filters the reply to a command of a transaction on this bucket. */
export function filterQueuedListing(
  client: ClientSession,
  bucket: string,
  definition: CommandDefinition | undefined,
  reply: Reply,
): Reply {
  const visible = findVisibleKeys(client, bucket, definition);
  return visible === undefined ? reply : filterReply(definition, reply, visible);
}
