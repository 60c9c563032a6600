/** All disk stores of a node, as tests open them. */
import { openStores } from '../../../src/engine/disk/open-stores.js';
import type { DiskStore, EngineKind } from '../../../src/engine/types.js';
import { RealClock } from '../../../src/env/real/clock.js';
import { RealDisk } from '../../../src/env/real/disk.js';

/** `kind`: the engine of tables that are opened without one. */
export async function openStoresFor(directory: string, kind: EngineKind): Promise<DiskStore> {
  const stores = openStores({ directory, clock: new RealClock(), disk: new RealDisk() });
  try {
    await stores.recover?.();
  } catch (error) {
    await stores.close();
    throw error;
  }
  const openTable = stores.openTable.bind(stores);
  stores.openTable = (name, wanted = kind) => openTable(name, wanted);
  return stores;
}
