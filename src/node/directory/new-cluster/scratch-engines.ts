/** Engines for state machines that are needed only for their metadata, and must not touch the stored records. */
import { getKeyMapping } from '../../../base/key-mapping.js';
import { MemoryEngine } from '../../../engine/memory/memory-engine.js';
import type { LogEngineProvider } from '../../../keyspace/types.js';

export function createScratchEngines(): LogEngineProvider {
  const engines = new Map<number, MemoryEngine>();
  return {
    open(bucket) {
      const engine = engines.get(bucket.id) ?? new MemoryEngine(getKeyMapping(bucket));
      engines.set(bucket.id, engine);
      return engine;
    },
    drop: ({ id }) => void engines.delete(id),
    has: ({ id }) => engines.has(id),
    openStage: () => new MemoryEngine(),
  };
}
