/** Source text for programs that read through the mailbox of a directory's node. */

/** Defines `enterMailbox(bucket)`, which reads until a read has needed no message. Only the node answers a read with a bound on its staleness. */
export const ENTER_MAILBOX = `import assert from 'node:assert/strict';
  import { Worker } from 'node:worker_threads';
  const { postMessage } = Worker.prototype;
  let posted = 0;
  let nodeThread;
  Worker.prototype.postMessage = function (...args) {
    posted++;
    nodeThread = this;
    postMessage.apply(this, args);
  };
  async function enterMailbox(bucket) {
    for (let before; before !== posted; ) {
      before = posted;
      await bucket.get('key', { maxStalenessMs: 0 });
    }
  }`;

/** Uses a store in `DIRECTORY` or its first argument from within sequences of reads, and prints `done`. */
export const SEQUENCES = `${ENTER_MAILBOX}
  import { open } from 'quoin';
  const store = await open(process.env.DIRECTORY ?? process.argv[2]);
  const bucket = store.bucket();
  const large = Buffer.alloc(300_000, 'large');
  await bucket.set('large', large);
  const changes = bucket.watch({ prefix: 'key' });
  await changes.ready();
  for (const value of ['1', '2', '3']) {
    await enterMailbox(bucket);
    await bucket.set('key', value);
    assert.equal(await bucket.getText('key'), value);
    await enterMailbox(bucket);
    assert.equal(await bucket.getText('key'), value);
    assert.equal(String((await changes.next()).value.value), value);
  }
  await changes.return();

  await enterMailbox(bucket);
  assert.deepEqual(await bucket.get('large'), large);
  await enterMailbox(bucket);
  await assert.rejects(bucket.hash('key').get('field'), { code: 'WRONG_TYPE' });

  const news = store.subscribe('news');
  await news.ready();
  await enterMailbox(bucket);
  const timer = new Promise((resolve) => setTimeout(resolve, 5));
  let isReading = true;
  Promise.all([timer, store.publish('news', 'hello'), news.next()]).then(() => (isReading = false));
  while (isReading) await bucket.get('key');

  await enterMailbox(bucket);
  const last = bucket.getText('key').catch(({ code }) => code);
  await store.close();
  assert.match(await last, /^(3|CLOSED|SHUTTING_DOWN)$/);
  console.log('done');`;
