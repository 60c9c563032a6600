/**
 * Turns the bounds that a user has typed into ranges of a table. `4711` may mean a number or text, so the stored keys decide: each
 * value in them begins with a letter for its type (`tables/tuples.ts`). A JSON list, and text in quotes, mean what they say.
 * Null in the list of a prefix selects the rows without a value.
 *
 * Invariant: the ranges do not overlap, and come in the order of their keys.
 */
import type { Bucket } from '../bucket/bucket.js';
import { isNull } from '../tables/lookups/conditions.js';
import { checkLeadingTuple, encodeIndexTuple, encodeTuple } from '../tables/tuples.js';
import type { KeyPart } from '../tables/types.js';

export type TypedBounds = Readonly<Partial<Record<'prefix' | 'from' | 'to', string | undefined>>>;
export type RowBounds = Readonly<Record<keyof TypedBounds, readonly unknown[]>>;

/** `text` is set for a number or a boolean that may also mean text. */
interface Bound {
  readonly values: readonly KeyPart[];
  readonly text?: string;
}

function parseBound(text = ''): Bound {
  if (text === '') return { values: [] };
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value === 'number' || typeof value === 'boolean') return { values: [value], text };
    if (typeof value === 'string' || Array.isArray(value)) return { values: [value].flat() as KeyPart[] };
  } catch {
    // All that is no JSON is text.
  }
  return { values: [text] };
}

const asText = ({ values, text }: Bound): readonly KeyPart[] => (text === undefined ? values : [text]);

/** Returns which readings of a value occur in the field that follows `prefix`. If neither does, the value is taken as JSON. */
async function findStoredTypes(bucket: Bucket, prefix: string, value: KeyPart) {
  const isStored = async (sample: KeyPart): Promise<boolean> => {
    const keys = bucket.entries({ prefix: prefix + encodeTuple([sample])[0]!, keysOnly: true, limit: 1 });
    for await (const _ of keys) return true;
    return false;
  };
  const [hasJson, hasText] = await Promise.all([isStored(value), isStored('')]);
  return { hasJson: hasJson || !hasText, hasText };
}

async function resolveInterval(bucket: Bucket, keyPrefix: string, from: Bound, to: Bound) {
  const given = [from, to].filter(({ values }) => values.length > 0);
  const [asJson, asWritten] = [
    { from: from.values, to: to.values },
    { from: asText(from), to: asText(to) },
  ];
  const sample = given.find(({ text }) => text !== undefined)?.values[0];
  if (sample === undefined) return [asJson];
  const { hasJson, hasText } = await findStoredTypes(bucket, keyPrefix, sample);
  if (!hasJson) return [asWritten];
  if (!hasText || given.some(({ text }) => text === undefined)) return [asJson];
  // All text sorts after numbers and booleans, so the empty text divides the two ranges.
  return [
    { ...asJson, to: asJson.to.length > 0 ? asJson.to : [''] },
    { ...asWritten, from: asWritten.from.length > 0 ? asWritten.from : [''] },
  ];
}

/** `base` is what the keys of the rows, or of the index, begin with. Rejects with WRONG_ARGUMENTS. */
export async function resolveBounds(
  bucket: Bucket,
  base: string,
  fields: readonly string[],
  typed: TypedBounds,
): Promise<RowBounds[]> {
  const [start, from, to] = [parseBound(typed.prefix), parseBound(typed.from), parseBound(typed.to)];
  const { hasJson, hasText } =
    start.text === undefined
      ? { hasJson: true, hasText: false }
      : await findStoredTypes(bucket, base, start.values[0]!);
  const ranges: RowBounds[] = [];
  for (const prefix of [...(hasJson ? [start.values] : []), ...(hasText ? [asText(start)] : [])]) {
    const keyPrefix = base + encodeIndexTuple(checkLeadingTuple('prefix', fields, prefix));
    for (const interval of await resolveInterval(bucket, keyPrefix, from, to))
      ranges.push({ prefix: prefix.map((value: unknown) => value ?? isNull()), ...interval });
  }
  return ranges;
}
