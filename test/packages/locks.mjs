/** Locks: while one has a lock, others are refused. */
import assert from 'node:assert/strict';
import { Mutex, RedlockMutex, Semaphore } from 'redis-semaphore';
import Redlock from 'redlock';

const LONG_MS = 600_000;

export default {
  async redlock(place) {
    const locks = new Redlock([place.ioredis()], { retryCount: 1, retryDelay: 10 });
    const resource = `${place.name}:one`;
    const lock = await locks.lock(resource, LONG_MS);
    await assert.rejects(locks.lock(resource, LONG_MS), /LockError|attempts/);
    await (await lock.extend(LONG_MS)).unlock();
    await (await locks.lock(resource, LONG_MS)).unlock();
    const several = [`${place.name}:two`, `${place.name}:three`];
    const all = await locks.lock(several, LONG_MS);
    await assert.rejects(locks.lock(several[1], LONG_MS), /LockError|attempts/);
    await all.unlock();
    await (await locks.lock(several[1], LONG_MS)).unlock();
  },

  async 'redis-semaphore'(place) {
    const redis = place.ioredis();
    const options = { lockTimeout: LONG_MS, acquireTimeout: 100, retryInterval: 10 };
    const mutexes = [
      () => new Mutex(redis, `${place.name}:one`, options),
      () => new RedlockMutex([redis], `${place.name}:several`, options),
      () => new Semaphore(redis, `${place.name}:counted`, 1, options),
    ];
    for (const create of mutexes) {
      const [first, second] = [create(), create()];
      await first.acquire();
      assert.equal(await second.tryAcquire(), false);
      await first.release();
      assert.equal(await second.tryAcquire(), true);
      await second.release();
    }
  },
};
