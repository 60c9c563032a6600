/**
 * Prints hashes, lists, sets, sorted sets and streams. Each page is printed as it arrives, so memory does not grow with the
 * collection, and the output of more than one page is not a snapshot.
 */
import { isUtf8 } from 'node:buffer';
import {
  COLLECTION_TYPES,
  type Element,
  type ElementPage,
  isPagedCollectionType,
  type PagedCollectionType,
  type Pair,
  readElementPage,
} from '../api/operations/element-pages.js';
import { asError, type ErrorCode, QuoinError } from '../base/errors.js';
import { visibleLine } from '../base/visible-text.js';
import type { Output } from './io.js';
import type { KeyStore } from './key-store.js';
import { formatKeyLine, jsonValue } from './keys.js';

const PAGE_ELEMENTS = 1000;
/** What a listing shows in place of a collection's value. */
const SUMMARY = /^\{"type":"([a-z]+)","size":\d+\}$/;
const MAX_SUMMARY_BYTES = 64;

export interface OpenCollection {
  readonly type: PagedCollectionType;
  readonly pages: AsyncIterable<readonly Element[]>;
}

export const hasCode = (error: unknown, ...codes: readonly ErrorCode[]): boolean =>
  error instanceof QuoinError && codes.includes(error.code);

/** Reads the first page, so it rejects with WRONG_TYPE before anything is printed. */
async function openAs(store: KeyStore, key: Buffer, type: PagedCollectionType): Promise<OpenCollection> {
  let limit = PAGE_ELEMENTS;
  const read = async (cursor: string | undefined): Promise<ElementPage> => {
    try {
      return await readElementPage((name, args) => store.readCollection(name, args), {
        type,
        key,
        cursor,
        limit,
      });
    } catch (error) {
      if (limit === 1 || !hasCode(error, 'REQUEST_TOO_LARGE')) throw error;
      limit = Math.ceil(limit / 10);
      return await read(cursor);
    }
  };
  let page = await read(undefined);
  async function* pages(): AsyncIterable<readonly Element[]> {
    yield page.elements;
    while (page.cursor !== undefined) {
      page = await read(page.cursor);
      yield page.elements;
    }
  }
  return { type, pages: pages() };
}

/** Tries each type instead of sending TYPE, so the user needs permission only for the command that reads this collection. */
export async function openCollectionPages(store: KeyStore, key: Buffer): Promise<OpenCollection> {
  const denials: Error[] = [];
  for (const type of COLLECTION_TYPES) {
    try {
      return await openAs(store, key, type);
    } catch (error) {
      if (hasCode(error, 'NOT_PERMITTED')) denials.push(asError(error));
      else if (!hasCode(error, 'WRONG_TYPE')) throw error;
    }
  }
  throw denials[0] ?? new QuoinError('WRONG_TYPE', 'the key changed its type while it was read');
}

/**
 * Opens the collection for which a listing shows this value. Returns undefined for a string, which may look like a summary too,
 * and when the user may not read the elements.
 */
export async function openListedCollection(
  store: KeyStore,
  key: Buffer,
  listed: Buffer,
): Promise<OpenCollection | undefined> {
  const type = SUMMARY.exec(listed.toString('latin1', 0, MAX_SUMMARY_BYTES))?.[1];
  if (!isPagedCollectionType(type)) return undefined;
  try {
    return await openAs(store, key, type);
  } catch (error) {
    if (hasCode(error, 'WRONG_TYPE', 'NOT_SUPPORTED', 'NOT_PERMITTED')) return undefined;
    throw error;
  }
}

/** Writes one line for each element, with tabs between its parts. */
export async function writeCollectionLines(output: Output, { type, pages }: OpenCollection): Promise<void> {
  const [tab, lineFeed] = [Buffer.from('\t'), Buffer.from('\n')];
  const toLine = ({ name, value, fields = [] }: Element): Buffer[] =>
    [...(type === 'list' ? [] : [name]), ...(value === undefined ? [] : [value]), ...fields.flat()].flatMap(
      (part, index, { length }) => [
        Buffer.from(formatKeyLine(part, {})),
        index === length - 1 ? lineFeed : tab,
      ],
    );
  for await (const page of pages) output.write(Buffer.concat(page.flatMap(toLine)));
}

const stringify = (value: unknown): string => visibleLine(JSON.stringify(value));

const toExtraField = ([field, value]: Pair): object => ({ field: jsonValue(field), value: jsonValue(value) });

/** A JSON object cannot hold a name that is binary or repeated, so such fields go to `extraFields`. */
function toEntry(id: Buffer, pairs: readonly Pair[]): object {
  const fields = new Map<string, unknown>();
  const extraFields: object[] = [];
  for (const pair of pairs) {
    const name = pair[0].toString();
    if (isUtf8(pair[0]) && !fields.has(name)) fields.set(name, jsonValue(pair[1]));
    else extraFields.push(toExtraField(pair));
  }
  return {
    id: id.toString(),
    fields: Object.fromEntries(fields),
    ...(extraFields.length > 0 && { extraFields }),
  };
}

function formatElement(type: PagedCollectionType, { name, value = name, fields = [] }: Element): string {
  if (type === 'hash') return `${stringify(name.toString())}:${stringify(jsonValue(value))}`;
  if (type === 'stream') return stringify(toEntry(name, fields));
  if (type !== 'zset') return stringify(jsonValue(value));
  // JSON has no infinite numbers, so these scores stay "inf" and "-inf".
  const score = Number(value.toString());
  return stringify({ member: jsonValue(name), score: Number.isFinite(score) ? score : value.toString() });
}

/** Writes one JSON object: the given properties, which must not be empty, followed by `type` and `value`. */
export async function writeCollectionJson(
  output: Output,
  properties: object,
  { type, pages }: OpenCollection,
): Promise<void> {
  const isHash = type === 'hash';
  const extraFields: object[] = [];
  let separator = '';
  output.write(`${stringify({ ...properties, type }).slice(0, -1)},"value":${isHash ? '{' : '['}`);
  for await (const page of pages) {
    const items: string[] = [];
    for (const element of page) {
      const { name, value = name } = element;
      if (isHash && !isUtf8(name)) extraFields.push(toExtraField([name, value]));
      else items.push(formatElement(type, element));
    }
    if (items.length === 0) continue;
    output.write(separator + items.join(','));
    separator = ',';
  }
  output.write(
    `${isHash ? '}' : ']'}${extraFields.length > 0 ? `,"extraFields":${stringify(extraFields)}` : ''}}`,
  );
}
