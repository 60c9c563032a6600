/**
 * The handles that this process has on each directory. A program may respond to a failure by calling `open` again. That retires
 * the failed handles, so that their workers do not return beside the new ones.
 *
 * The table is kept on `process`, like that of `shared-nodes.ts`.
 */
import type { StoreIdentity } from './store-identity.js';

const TABLE = Symbol.for('quoin.open-handles');

export interface OpenHandle {
  /** Only a handle that runs its node in this process has it. */
  readonly identity?: StoreIdentity;
  retireIfFailed(): void;
}

function getHandleTable(): Map<OpenHandle, string> {
  const holder: object & { [TABLE]?: Map<OpenHandle, string> } = process;
  holder[TABLE] ??= new Map();
  return holder[TABLE];
}

/** Returns the function that removes the handle. */
export function registerHandle(directory: string, handle: OpenHandle): () => void {
  getHandleTable().set(handle, directory);
  return () => void getHandleTable().delete(handle);
}

export function listOpenHandles(directory: string): OpenHandle[] {
  return [...getHandleTable()].filter(([, path]) => path === directory).map(([handle]) => handle);
}
