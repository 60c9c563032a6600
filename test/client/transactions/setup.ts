/** A fresh bucket whose keys live together for each test, over one transport. */
import { afterAll, beforeAll, beforeEach } from 'vitest';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import type { Bucket } from '../../../src/client/index.js';
import { type OpenWay, openWay, type Way } from '../../support/bucket-ways.js';
import { MachineStore } from '../../support/nodes/machine-store.js';

export function beforeEachWithBucket(way: Way, use: (bucket: Bucket, spread: Bucket) => void): MachineStore {
  const store = new MachineStore();
  let open: OpenWay;
  let buckets = 0;
  beforeAll(async () => {
    store.machine.level = HIGHEST_LEVEL;
    store.create({ name: 'spread', replication: 'raft', engine: 'memory', ttlMs: 0, keys: 'spread' });
    open = await openWay(way, {}, store);
  });
  afterAll(() => open.close());
  beforeEach(() => {
    store.createTogether(`shop${++buckets}`);
    use(open.bucket(`shop${buckets}`), open.bucket('spread'));
  });
  return store;
}

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}
