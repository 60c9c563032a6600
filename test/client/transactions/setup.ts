/** A fresh bucket whose keys live together for each test, over one transport. */
import { afterAll, beforeAll, beforeEach, onTestFinished, vi } from 'vitest';
import { getKeyMapping } from '../../../src/base/key-mapping.js';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import type { Bucket } from '../../../src/client/index.js';
import { checkCommandLevel } from '../../../src/commands/command-levels.js';
import { KeyOrder } from '../../../src/engine/key-order/key-order.js';
import { MemoryEngine } from '../../../src/engine/memory/memory-engine.js';
import { type OpenWay, openWay, type Way } from '../../support/bucket-ways.js';
import { MachineStore } from '../../support/nodes/machine-store.js';

export function beforeEachWithBucket(
  way: Way,
  use: (bucket: Bucket, spread: Bucket, urls: string[]) => void,
): MachineStore {
  const store = new MachineStore();
  let open: OpenWay;
  let buckets = 0;
  // The engines of a test machine lack the key order that those of a node have.
  const { engines } = store.machine;
  const openPlain = engines.open.bind(engines);
  const ordered = new Map<number, MemoryEngine>();
  engines.open = (opened) => {
    const plain = openPlain(opened);
    const bucket = store.buckets.find(({ id }) => id === opened.id);
    if (bucket?.slot === undefined) return plain;
    const engine = ordered.get(bucket.id) ?? new MemoryEngine(getKeyMapping(bucket));
    engine.keyOrder ??= new KeyOrder(engine, new MemoryEngine());
    ordered.set(bucket.id, engine);
    return engine;
  };
  // A node's router checks the level, and fake nodes have none.
  const execute = store.execute.bind(store);
  store.execute = (request, slotOwners) =>
    checkCommandLevel(request.definition, request.args, store.machine.level) ?? execute(request, slotOwners);
  beforeAll(async () => {
    store.machine.level = HIGHEST_LEVEL;
    store.create({ name: 'spread', replication: 'raft', engine: 'memory', ttlMs: 0, keys: 'spread' });
    open = await openWay(way, {}, store);
  });
  afterAll(() => open.close());
  beforeEach(() => {
    store.createTogether(`shop${++buckets}`);
    use(open.bucket(`shop${buckets}`), open.bucket('spread'), open.urls);
  });
  return store;
}

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

export function recordWarnings(): string[] {
  const warnings: string[] = [];
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
  onTestFinished(() => spy.mockRestore());
  return warnings;
}
