/** Reads and entries that wait for a cold store, in virtual time. */
import { describe, expect, test } from 'vitest';
import { MENCIUS } from '../../src/replication/log/mencius-protocol.js';
import { PRIMARY } from '../../src/replication/log/primary/primary-protocol.js';
import { RAFT } from '../../src/replication/log/raft-protocol.js';
import { ReplicaWorld, type TestRequest } from '../support/nodes/replica-world.js';
import { bucketOf } from '../support/nodes/test-machine.js';

const LOAD_MS = 100;

describe.each([RAFT, MENCIUS, PRIMARY])('a replica of $replication with a cold page cache', (protocol) => {
  /** Keys that begin with `cold` are never in the leader's cache. */
  function createWorld() {
    const world = new ReplicaWorld({ seed: 'cold', protocol });
    for (const { buckets } of world.members)
      buckets.set(0, { ...bucketOf(0), engine: 'lmdb', replication: protocol.replication });
    world.run('SET', '{k}', 'old');
    const { replica, store, checkpointer } = world.leader().life;
    // A new bucket does not look at the disk before its first checkpoint.
    let isStored = false;
    checkpointer.request(() => {
      isStored = true;
    });
    world.until('the bucket is stored', () => isStored);
    store.fileCache.drawLoadMs = (key) => (String(key).startsWith('cold') ? LOAD_MS : 0);
    const send = (line: string, isStale = false): TestRequest => {
      const request = world.request(line.split(' '));
      if (isStale) replica.reads.readStale(request);
      else replica.enqueue(request);
      return request;
    };
    const listOutcomesAfter = (ms: number, requests: readonly TestRequest[]): unknown[] => {
      world.pass(ms);
      return requests.map(({ outcome }) => outcome);
    };
    return { world, replica, store, send, listOutcomesAfter };
  }

  test('serves a cached key immediately, and an uncached one before the next write', () => {
    const { world, send, listOutcomesAfter } = createWorld();
    const requests = [send('MGET {k} cold{k}'), send('GET {k}')];
    world.pass(10);
    requests.push(send('SET {k} new'));
    expect(listOutcomesAfter(LOAD_MS / 2, requests)).toEqual([undefined, 'old', undefined]);
    expect(listOutcomesAfter(LOAD_MS, requests)).toEqual([['old', null], 'old', '+OK']);
  });

  test('prefetches the uncached keys of an entry together before it applies them', () => {
    const { send, listOutcomesAfter } = createWorld();
    const requests = [send('INCR cold1'), send('INCR cold2'), send('INCR cold1')];
    expect(listOutcomesAfter(LOAD_MS / 2, requests)).toEqual([undefined, undefined, undefined]);
    expect(listOutcomesAfter(LOAD_MS, requests)).toEqual([1, 1, 2]);
  });

  test('keeps stale reads in order, also when the store becomes warm', () => {
    const { store, send, listOutcomesAfter } = createWorld();
    const requests = [send('MGET {k} cold{k}', true)];
    store.fileCache.drawLoadMs = undefined;
    requests.push(send('GET {k}', true));
    send('SET {k} new');
    expect(listOutcomesAfter(2 * LOAD_MS, requests)).toEqual([['new', null], 'new']);
  });

  test.each([false, true])(
    'applies a write despite a constant stream of uncached reads (stale: %s)',
    (isStale) => {
      const { world, send } = createWorld();
      send('GET cold', isStale);
      const write = send('INCR n');
      for (let step = 0; step < 20; step++) {
        send('GET cold', isStale);
        world.pass(LOAD_MS / 10);
      }
      expect(write.outcome).toBe(1);
    },
  );

  test('answers a pending stale read although it loses leadership', () => {
    const { world, replica, store, send, listOutcomesAfter } = createWorld();
    store.fileCache.drawLoadMs = () => 10 * LOAD_MS;
    const read = send('GET cold', true);
    replica.handOver(replica.host.env.clock.monotonicMs());
    world.until('another member leads', () => !replica.leading);
    expect(listOutcomesAfter(11 * LOAD_MS, [read])).toEqual([null]);
  });

  test('rejects pending reads exactly once when it leaves its group', () => {
    const { world, replica, send, listOutcomesAfter } = createWorld();
    const requests = [send('GET cold'), send('GET cold', true)];
    world.pass(LOAD_MS / 2);
    replica.retire(() => {});
    for (const ms of [1, LOAD_MS])
      expect(listOutcomesAfter(ms, requests)).toEqual(requests.map(() => ({ refused: 'not-leader' })));
  });
});
