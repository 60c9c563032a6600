/** Locks in the state machine of a group: the queue, lease expiry, and writes guarded by fencing tokens. */
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { LIMITS } from '../../src/base/limits.js';
import { computeSlot } from '../../src/base/slots.js';
import { MAX_LEASE_MS, toLockKey } from '../../src/commands/internal/locks.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { ErrorReply, isArrayReply } from '../../src/keyspace/reply.js';
import type { BucketDescription } from '../../src/keyspace/types.js';
import { effort } from '../support/effort.js';
import { bucketOf, bytes, command, plain, TestMachine } from '../support/nodes/test-machine.js';

const TOGETHER: BucketDescription = { ...bucketOf(0), slot: 4321 };
const SPREAD = bucketOf(0);
const LEASE_MS = 1000;

/** A client's status: it holds the lock, it waits, or it has lost its queue entry. */
type Standing = 'held' | 'waiting' | 'lost';

class LockClient {
  readonly machine: TestMachine;
  readonly lock: Buffer;
  token = 0;

  constructor(machine: TestMachine, name = 'nightly') {
    this.machine = machine;
    this.lock = toLockKey(bytes(name));
  }

  /** Joins the queue, or renews its lease. */
  ask(leaseMs = LEASE_MS): Standing {
    const reply = this.machine.run('quoin.lock', this.lock, this.token, leaseMs);
    if (reply instanceof ErrorReply) {
      expect(reply.code).toBe('LOCK_LOST');
      return 'lost';
    }
    const [token, ahead] = isArrayReply(reply) ? reply : [];
    this.token = Number(token);
    return ahead === 0 ? 'held' : 'waiting';
  }

  leave(): boolean {
    return this.machine.run('quoin.unlock', this.lock, this.token) === 1;
  }

  /** Returns false if the store has rejected the write. */
  write(value: string): boolean {
    const args = ['guarded', value, -1, 'any'].map(bytes);
    const put = { bucketId: 0, definition: command('quoin.put'), args };
    const reply = this.machine.run('quoin.exec', ...encodeTransaction(args[0]!, [], [put], this.token));
    if (reply instanceof ErrorReply) expect(reply.code).toBe('LOCK_LOST');
    return !(reply instanceof ErrorReply);
  }
}

describe.each([
  ['live together', TOGETHER],
  ['are spread', SPREAD],
])('a lock in a bucket whose keys %s', (_, bucket) => {
  const machineOf = (): TestMachine => new TestMachine({ buckets: [bucket] });

  test('is reported as lost by a release after its lease has ended', () => {
    const client = new LockClient(machineOf());
    expect(client.ask()).toBe('held');
    client.machine.nowMs += LEASE_MS + 1;
    expect(client.leave()).toBe(false);
  });
  const clientsOf = (machine: TestMachine, count: number, name?: string): LockClient[] =>
    Array.from({ length: count }, () => new LockClient(machine, name));

  test('is granted to waiters in arrival order', () => {
    const clients = clientsOf(machineOf(), 4);
    expect(clients.map((client) => client.ask())).toEqual(['held', 'waiting', 'waiting', 'waiting']);
    for (const [place, client] of clients.entries()) {
      expect(client.ask()).toBe('held');
      expect(clients.slice(place + 1).map((other) => other.ask())).not.toContain('held');
      expect(client.leave()).toBe(true);
    }
    expect(clients.map(({ token }) => token)).toEqual(
      clients.map(({ token }) => token).sort((a, b) => a - b),
    );
  });

  test('passes on when the lease of its holder ends, and not to one that has died in the queue', () => {
    const machine = machineOf();
    const [holder, dead, next] = clientsOf(machine, 3) as [LockClient, LockClient, LockClient];
    for (const client of [holder, dead, next]) client.ask();
    machine.nowMs += LEASE_MS - 1;
    expect([holder.ask(), next.ask()]).toEqual(['held', 'waiting']);
    machine.nowMs += LEASE_MS - 1;
    expect(next.ask()).toBe('waiting');
    machine.nowMs += 1;
    expect(next.ask()).toBe('held');
    expect([holder.ask(), dead.ask()]).toEqual(['lost', 'lost']);
    expect(holder.leave()).toBe(false);
  });

  test('does not renew a lease that has ended, even if no other client waits for the lock', () => {
    const machine = machineOf();
    const holder = new LockClient(machine);
    holder.ask();
    machine.nowMs += LEASE_MS;
    expect(holder.ask()).toBe('lost');
  });

  test.each(['', '}', 'a}b', '{tag}', '{', 'käse'])('can have any name: %j', (name) => {
    const machine = machineOf();
    const [holder, next] = clientsOf(machine, 2, name) as [LockClient, LockClient];
    expect([holder.ask(), next.ask(), new LockClient(machine, `${name}x`).ask()]).toEqual([
      'held',
      'waiting',
      'held',
    ]);
    holder.leave();
    expect(next.ask()).toBe('held');
  });

  test('is not released by a former holder, and makes a waiter follow the nearest live lease', () => {
    const machine = machineOf();
    const [former, holder, next] = clientsOf(machine, 3) as [LockClient, LockClient, LockClient];
    former.ask();
    former.leave();
    holder.ask();
    next.ask(5000);
    expect(former.leave()).toBe(false);
    machine.nowMs += 100;
    const [, key, endsInMs] = machine.run('quoin.lock', next.lock, 0, LEASE_MS) as [number, Buffer, number];
    expect([String(key).endsWith(String(next.token)), endsInMs, holder.ask()]).toEqual([true, 4900, 'held']);
    // A lease migrates with its queue.
    expect(bucket.slot ?? computeSlot(key)).toBe(bucket.slot ?? computeSlot(next.lock));
  });

  test.each([[['123']], [['text', 'PX', 1000]]])(
    'does not overwrite the value %j of an application',
    (value) => {
      const machine = machineOf();
      const { lock } = new LockClient(machine);
      machine.run('SET', lock, ...value);
      expect(machine.run('quoin.lock', lock, 0, LEASE_MS)).toMatchObject({ code: 'WRONG_TYPE' });
    },
  );

  test.each([
    [0, 0],
    [0, MAX_LEASE_MS + 1],
    ['x', LEASE_MS],
  ])('rejects the token %s with a lease of %i ms', (token, leaseMs) => {
    expect(machineOf().run('quoin.lock', 'lock', token, leaseMs)).toMatchObject({ code: 'WRONG_ARGUMENTS' });
  });

  test('leaves nothing behind', () => {
    const machine = machineOf();
    const clients = clientsOf(machine, 3);
    for (const client of clients) client.ask();
    for (const client of clients) client.leave();
    expect(machine.run('DBSIZE')).toBe(0);
  });

  test('has a queue of limited length', () => {
    const machine = machineOf();
    for (const client of clientsOf(machine, LIMITS.maxLockQueue)) client.ask();
    expect(machine.run('quoin.lock', toLockKey(bytes('nightly')), 0, LEASE_MS)).toMatchObject({
      code: 'OVERLOADED',
    });
  });

  test('is lost for its holder and its waiters when its record is deleted', () => {
    const machine = machineOf();
    const [holder, next] = clientsOf(machine, 2) as [LockClient, LockClient];
    for (const client of [holder, next]) client.ask();
    machine.run('DEL', holder.lock);
    expect([next.ask(), holder.ask()]).toEqual(['lost', 'lost']);
    next.token = 0;
    expect(next.ask()).toBe('held');
  });
});

describe('a write under a token', () => {
  test('is done while the token holds its lock, and refused from then on', () => {
    const machine = new TestMachine({ buckets: [TOGETHER] });
    const [former, next] = [new LockClient(machine), new LockClient(machine)];
    former.ask();
    next.ask(2 * LEASE_MS);
    expect([next.write('too early'), former.write('in time')]).toEqual([false, true]);
    machine.nowMs += LEASE_MS;
    expect(former.write('too late')).toBe(false);
    expect(next.ask()).toBe('held');
    expect([next.write('next'), former.write('much too late')]).toEqual([true, false]);
    expect(plain(machine.run('GET', 'guarded'))).toBe('next');
  });

  test('is refused when the lock was taken away by hand, also before another one has it', () => {
    const machine = new TestMachine({ buckets: [TOGETHER] });
    const holder = new LockClient(machine);
    holder.ask();
    machine.run('DEL', holder.lock);
    expect(holder.write('x')).toBe(false);
  });

  test('never follows one under a later token, whatever clients do', () => {
    for (let seed = 0; seed < effort(30); seed++) {
      const random = new SeededRandom(`locks/${seed}`);
      const machine = new TestMachine({ buckets: [TOGETHER] });
      const clients = Array.from({ length: 5 }, () => new LockClient(machine));
      let latest = 0;
      let writes = 0;
      for (let step = 0; step < 400; step++) {
        const client = random.pick(clients);
        const action = random.integer(10);
        if (action === 0) client.leave();
        else if (action === 1) machine.nowMs += random.integer(2 * LEASE_MS);
        else if (action < 6) {
          // A client that has lost its queue entry starts again, or continues as if it had not noticed.
          if (client.ask(1 + random.integer(LEASE_MS)) === 'lost' && random.chance(0.5)) client.token = 0;
        } else if (client.token > 0 && client.write(String(client.token))) {
          if (client.token < latest) expect.fail(`seed ${seed}: ${client.token} has written after ${latest}`);
          latest = client.token;
          writes++;
        }
      }
      expect(writes).toBeGreaterThan(0);
    }
  });
});

test('a lock that is renewed for days keeps its holder', () => {
  const machine = new TestMachine({ buckets: [TOGETHER] });
  const holder = new LockClient(machine);
  for (let hours = 0; hours < 72; hours += 0.5) {
    expect(holder.ask(MAX_LEASE_MS)).toBe('held');
    machine.nowMs += MAX_LEASE_MS / 2;
  }
});
