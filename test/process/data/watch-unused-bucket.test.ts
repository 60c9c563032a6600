/** A watch as the first use of a built-in bucket, whose logs begin only then. */
import { expect, onTestFinished, test } from 'vitest';
import { createTestStore } from '../../support/processes/built-testing.js';

test.each(['primary', 'mencius'])('a watch of the unused bucket %s gets its first write', async (name) => {
  const store = await createTestStore();
  onTestFinished(() => store.close());
  using changes = store.bucket(name).watch();
  await changes.ready();
  await store.bucket(name).set('key', 'value');
  expect((await changes.next()).value).toMatchObject({ type: 'put', key: 'key' });
});
