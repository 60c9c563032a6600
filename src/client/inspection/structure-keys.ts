/** Recognizes the keys of tables (`tables/layout.ts`) and queues (`queues/job-store.ts`), and makes them readable. */
import { decodeTuple, encodeIndexTuple } from '../tables/tuples.js';

export type StructureKind = 'table' | 'queue';

export interface StructureKey {
  readonly kind: StructureKind;
  readonly name: string;
  /** The rest of the key, after `KIND:NAME:`. */
  readonly part: string;
  /** A row and an index entry end with a tuple, which begins at `offset`. `text` has its values as JSON. */
  readonly tuple?: { readonly offset: number; readonly text: string };
}

const TABLE_KEY = /^table:([\w.-]{1,64}):(catalog|(?:row|index:[\w.-]{1,64}):(.+))$/s;
const QUEUE_KEY =
  /^queue:([\w.-]{1,64}):(lease|wake|(?:ordered:)?(?:dead|delayed|ready|refused|job:.+)|ordered:(?:blocked|link:.+|last:.+))$/s;

function formatTuple(encoded: string): string | undefined {
  try {
    const values = decodeTuple(encoded);
    return encodeIndexTuple(values) === encoded ? JSON.stringify(values) : undefined;
  } catch {
    return undefined;
  }
}

/** Returns undefined for a key that neither a table nor a queue would read. */
export function parseStructureKey(key: string): StructureKey | undefined {
  const [, name, part = '', encoded = ''] = TABLE_KEY.exec(key) ?? QUEUE_KEY.exec(key) ?? [];
  if (name === undefined) return undefined;
  const kind = key.startsWith('table:') ? 'table' : 'queue';
  const text = encoded === '' ? undefined : formatTuple(encoded);
  return {
    kind,
    name,
    part,
    ...(text !== undefined && { tuple: { offset: key.length - encoded.length, text } }),
  };
}

/** Shows `table:tickets:row:nc000000000000000#` as `table:tickets:row:[2]`, and leaves keys without a tuple as they are. */
export function toReadableKey(key: string): string {
  const tuple = parseStructureKey(key)?.tuple;
  return tuple === undefined ? key : key.slice(0, tuple.offset) + tuple.text;
}
