/** Reads JSON of other processes, which may lack fields that this version expects. */

export type JsonObject = Readonly<Record<string, unknown>>;

/** Anything but an object becomes an empty one. */
export function asObject(value: unknown): JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as JsonObject) : {};
}

/** Anything but a list becomes an empty one. */
export function asList(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
