import { expect, test } from 'vitest';
import { parseClusterView } from '../../../src/client/discovery/cluster-view.js';
import { parseNodeUrl } from '../../../src/client/discovery/node-selector.js';

test('the cluster view maps each bucket with keys together to its slot', () => {
  const buckets = [
    { name: 'default', keys: 'spread' },
    { name: 'ledger', keys: 'together', slot: 77 },
  ];
  const view = parseClusterView(
    { id: 'c', nodes: [], groups: [], buckets },
    parseNodeUrl('http://127.0.0.1:8001'),
  );
  expect([...view!.bucketSlots]).toEqual([['ledger', 77]]);
});
