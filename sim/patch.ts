/**
 * Changes real code temporarily from outside, because production code has no hooks for the simulator. `patchMethod` is typed.
 * `patchHidden` finds methods by name that are protected or private in TypeScript, but never `#private` ones.
 */

/** An inherited method must become inherited again, because a copy in the subclass would hide all later patches of its base class. */
function replaceProperty(target: object, name: PropertyKey, value: unknown): () => void {
  const isOwn = Object.hasOwn(target, name);
  const original: unknown = Reflect.get(target, name);
  Object.assign(target, { [name]: value });
  return () => void (isOwn ? Reflect.set(target, name, original) : Reflect.deleteProperty(target, name));
}

/** Replaces a method until the returned function is called. */
export function patchMethod<T extends object, K extends keyof T>(
  target: T,
  name: K,
  wrap: (original: T[K]) => T[K],
): () => void {
  return replaceProperty(target, name, wrap(target[name]));
}

/** Replaces a getter until the returned function is called. */
export function patchGetter<T extends object, K extends keyof T>(
  target: T,
  name: K,
  get: () => T[K],
): () => void {
  const original = Object.getOwnPropertyDescriptor(target, name);
  if (original?.get === undefined) throw new TypeError(`there is no getter ${String(name)} to patch`);
  Object.defineProperty(target, name, { get });
  return () => Object.defineProperty(target, name, original);
}

/** Replaces a hidden method. `next` calls the original one. */
export type HiddenMethod = (receiver: object, args: unknown[], next: (args: unknown[]) => unknown) => unknown;

export function patchHidden(target: object, name: string, replacement: HiddenMethod): () => void {
  const original: unknown = Reflect.get(target, name);
  if (typeof original !== 'function') throw new TypeError(`there is no method ${name} to patch`);
  return replaceProperty(target, name, function (this: object, ...args: unknown[]): unknown {
    return replacement(this, args, (changed) => Reflect.apply(original, this, changed));
  });
}

/** Undoes several patches, the last one first. */
export function undoAll(undos: readonly (() => void)[]): () => void {
  return () => {
    for (const undo of [...undos].reverse()) undo();
  };
}
