/** Mistakes in the options of a test store must not leave a `Quoin` on its real data. */
import { expect, test } from 'vitest';
import { UrlQuoin } from '../../../src/client/lazy/url-quoin.js';
import { createTestCluster, createTestStore } from '../../../src/testing/index.js';

test.each([
  ['createTestStore', createTestStore],
  ['createTestCluster', createTestCluster],
])('%s rejects a Quoin in place of its options, which then opens nothing', async (_, create) => {
  const db = new UrlQuoin('');
  await expect(create(db as never)).rejects.toThrow('{ for: db }');
  await expect(db.ready()).rejects.toMatchObject({ code: 'CLOSED' });
});

test('createTestStore rejects a promise of a Quoin in place of its options', async () => {
  const starting = createTestStore(Promise.resolve(new UrlQuoin('')) as never);
  await expect(starting).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
});
