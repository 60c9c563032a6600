/**
 * quoin.read-rows prefix latest|begin|next|end name from [prefix ...] -> [page, aheadMs, name]
 *
 * Returns the next rows of whole tables with their expiries, in the order of their keys (`keyspace/prefix-reads.ts`). The page has
 * the format of `base/encoding/index-page.ts`, with each row in the place of an entry.
 *
 * Invariant: it reads only keys that begin with the prefixes. The check of the caller's rights relies on that.
 */
import { encodeIndexPage } from '../../base/encoding/index-page.js';
import { toKeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { SYNTAX_ERROR } from '../../keyspace/arguments.js';
import type { PrefixQuery } from '../../keyspace/prefix-reads.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { addClockOffset } from './quoin-read-index.js';

const ROW_PREFIX = /^table:[\w.-]{1,64}:row:$/;
const ACTIONS = ['latest', 'begin', 'next', 'end'] as const;
const NOT_TABLES = ErrorReply.of(
  'WRONG_ARGUMENTS',
  `a snapshot takes up to ${LIMITS.maxSnapshotTables} different tables`,
);
const SPREAD = ErrorReply.of('NOT_SUPPORTED', 'the bucket spreads its keys, so it holds no tables');

export function parsePrefixQuery(args: readonly Buffer[]): PrefixQuery | ErrorReply {
  const [key, given, name, from, ...others] = args;
  const action = ACTIONS.find((known) => known === given?.toString('latin1'));
  if (key === undefined || action === undefined || name === undefined || from === undefined)
    return SYNTAX_ERROR;
  if (others.length >= LIMITS.maxSnapshotTables) return NOT_TABLES;
  const prefixes = [key, ...others].sort((one, other) => one.compare(other));
  const texts = prefixes.map((prefix) => prefix.toString('latin1'));
  if (!texts.every((text, at) => ROW_PREFIX.test(text) && text !== texts[at - 1])) return NOT_TABLES;
  return { prefixes, action, name: name.toString('latin1'), from };
}

export const quoinReadRows: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'quoin.read-rows',
  id: 197,
  level: 6,
  arity: -5,
  flags: ['readonly'],
  category: 'generic',
  summary: 'Returns rows of whole tables, as they are now or as of a snapshot.',
  inEventualBuckets: 'joint-read',
  validate(args) {
    const query = parsePrefixQuery(args);
    return query instanceof ErrorReply ? query : undefined;
  },
  onOtherClock(args, aheadMs) {
    return { definition: quoinReadRows, args, restore: (reply) => addClockOffset(reply, aheadMs) };
  },
  *listPreloadStages(view, args) {
    const query = parsePrefixQuery(args);
    if (query instanceof ErrorReply || query.action === 'end') return;
    const keys: Buffer[] = [];
    const add = (key: Buffer): boolean => keys.push(key) < LIMITS.maxSnapshotPageRows;
    for (const prefix of query.prefixes)
      if (keys.length < LIMITS.maxSnapshotPageRows)
        view.walkOrder?.(toKeyRange({ prefix, from: query.from }), false, add);
    yield keys;
  },
  execute({ keyspace }, args) {
    const query = parsePrefixQuery(args);
    if (query instanceof ErrorReply) return query;
    const page = keyspace.keyMapping?.areTogether === true ? keyspace.readPrefixes?.(query) : undefined;
    if (page === undefined || page instanceof ErrorReply) return page ?? SPREAD;
    const entries = page.records.map(([key, entry]) => ({ key, entry, row: undefined }));
    return [encodeIndexPage({ catalog: undefined, next: page.next, entries }), 0, Buffer.from(page.name)];
  },
});
