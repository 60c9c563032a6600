/**
 * Finds the stored element behind each element that a read shows. Positions do not tell, because a schema can sort or filter an
 * array, so the row is parsed with one element at a time.
 *
 * Invariant: an array is paired only if each element that is read has a stored one that reads the same by itself.
 */
import { LIMITS } from '../../base/limits.js';
import { findDifferingPath, getOwnField, hasFields } from '../json/values.js';
import { type ElementPairs, findFieldOrigin, type RowOrigin, toContentKey } from './row-origins.js';

/** Resolves to what a part of the row is read as if it is stored as `input`, or to undefined if the schema rejects that. */
type ParsePart = (input: unknown) => Promise<unknown>;

const getField = (value: unknown, name: string): unknown => getOwnField(Object(value) as object, name);

async function pairElements(
  stored: readonly unknown[],
  read: readonly unknown[],
  parseElement: ParsePart,
): Promise<RowOrigin[] | undefined> {
  const byContent = new Map<string, unknown[]>();
  for (const element of stored) {
    const key = toContentKey(await parseElement(element));
    if (!byContent.has(key)) byContent.set(key, []);
    byContent.get(key)!.push(element);
  }
  const pairs = read.map((item) => ({ stored: byContent.get(toContentKey(item))?.shift(), read: item }));
  return pairs.every((pair) => pair.stored !== undefined) ? pairs : undefined;
}

/** Pairs the arrays that an update has changed, and whose elements would be converted again if they were written back. */
export async function pairChangedArrays(
  row: RowOrigin,
  returnedRow: unknown,
  parseRow: ParsePart,
): Promise<ElementPairs> {
  const pairs = new Map<unknown, RowOrigin[]>();
  let elementsLeft: number = LIMITS.maxPairedElements;

  async function visitArray(stored: unknown[], read: unknown[], parse: ParsePart): Promise<void> {
    if (stored.length === 0 || stored.length > elementsLeft) return;
    elementsLeft -= stored.length;
    if (findDifferingPath(read, await parse([...read])) === undefined) return;
    const parseElement: ParsePart = async (element) => getField(await parse([element]), '0');
    const elements = await pairElements(stored, read, parseElement);
    if (elements === undefined) return;
    pairs.set(read, elements);
    for (const element of elements) await visit(element, undefined, parseElement);
  }

  async function visit(origin: RowOrigin, returned: unknown, parse: ParsePart): Promise<void> {
    const { stored, read } = origin;
    if ([stored, returned].some((form) => findDifferingPath(read, form) === undefined)) return;
    if (Array.isArray(stored) && Array.isArray(read)) await visitArray(stored, read, parse);
    else if (hasFields(stored))
      for (const name of Object.keys(stored)) {
        const field = findFieldOrigin(origin, name);
        const parseField: ParsePart = async (input) =>
          getField(await parse({ ...stored, [name]: input }), name);
        if (field !== undefined) await visit(field, getField(returned, name), parseField);
      }
  }

  await visit(row, returnedRow, parseRow);
  return pairs;
}
