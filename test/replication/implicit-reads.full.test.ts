/** Scripts and transactions that only read skip the log, and otherwise behave as if they had not. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { MEMORY_GUARD } from '../../src/base/memory/guard.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import { computeScriptHash } from '../../src/commands/internal/scripts/sources.js';
import { CommandBatches } from '../../src/replication/log/replica/command-batches.js';
import { ExpiryMaintenance } from '../../src/replication/log/replica/writes/expiry-maintenance.js';
import { WritePath } from '../../src/replication/log/replica/writes/write-path.js';
import { ScriptWatch } from '../../src/replication/script-watch.js';
import { openSimulatedCluster } from '../api/resp/simulated-cluster.js';
import { SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import { encodeCommand, RespError, type RespSocket } from '../support/resp-socket.js';

const SOURCE = "return(redis.call('GET',KEYS[1]))";
const EVAL = `EVAL ${SOURCE} 1 k`;
const EVALSHA = `EVALSHA ${computeScriptHash(Buffer.from(SOURCE))} 1 k`;
const multi = (...commands: string[]): string[] => ['MULTI', ...commands, 'EXEC'];

async function open(bucket: Partial<BucketSpecification> = {}, options: StartOptions = {}) {
  const buckets = [{ ...SPREAD_BUCKET, keys: 'together', ...bucket } as BucketSpecification];
  const cluster = await openSimulatedCluster({ buckets, ...options });
  // Leadership moves to the preferred members first.
  await cluster.world.pass(2000);
  const leader = cluster.findLeader();
  const follower = cluster.nodes.find((node) => node !== leader)!;
  const client = await cluster.connect(follower, 'SET k 1', EVAL);
  const added = vi.spyOn(CommandBatches.prototype, 'add');
  onTestFinished(() => void vi.restoreAllMocks());
  /** Returns the replies of a pipeline without OK and QUEUED, and how many of its requests were logged. */
  const send = async (socket: RespSocket, ...commands: string[]) => {
    added.mockClear();
    socket.write(Buffer.concat(commands.map((command) => encodeCommand(...command.split(' ')))));
    const all = await cluster.settle(socket.replies(commands.length));
    const logged = added.mock.calls.filter(([request]) => request !== undefined).length;
    return { replies: all.filter((reply) => reply !== 'OK' && reply !== 'QUEUED'), logged };
  };
  return { ...cluster, leader, follower, client, send };
}

test.each(['raft', 'mencius', 'primary'] as const)(
  'read-only scripts and MULTI in a %s bucket write no log entry, and keep their order',
  async (replication) => {
    const { leader, follower, client, connect, send } = await open({ replication });
    for (const socket of [client, await connect(leader), await connect(follower, 'READONLY')])
      expect(
        await send(socket, EVAL, EVALSHA, ...multi('LLEN k', 'MGET k none', 'PING'), ...multi('DBSIZE')),
      ).toEqual({
        replies: ['1', '1', [expect.any(RespError), ['1', null], 'PONG'], [1]],
        logged: 0,
      });
    const step = [...multi('GET k'), EVAL, 'INCR k'];
    expect((await send(client, ...step, ...step)).replies).toEqual([['1'], '1', 2, ['2'], '2', 3]);
    expect((await send(client, ...step)).replies).toEqual([['3'], '3', 4]);
  },
);

test('read-only scripts and MULTI go through the log with stale reads, PUBLISH or WATCH', async () => {
  const { follower, client, connect, send } = await open();
  const stale = await connect(follower, 'READONLY STALE');
  expect(await send(stale, EVAL)).toEqual({ replies: ['1'], logged: 1 });
  expect(await send(stale, ...multi('GET k'))).toEqual({ replies: [['1']], logged: 1 });
  expect((await send(client, ...multi('GET k', 'PUBLISH c m'))).logged).toBe(1);
  await send(client, 'WATCH k', 'SET k 2');
  expect((await send(client, ...multi('GET k'))).replies).toEqual([null]);
});

test('a read-only MULTI goes through the log if it reads a key that has just expired', async () => {
  const { world, client, send } = await open();
  vi.spyOn(ExpiryMaintenance.prototype, 'tick').mockReturnValue();
  vi.spyOn(WritePath.prototype, 'nextDueMs', 'get').mockReturnValue(Number.POSITIVE_INFINITY);
  await send(client, 'SET brief 1 PX 50');
  await world.pass(100);
  expect(await send(client, ...multi('GET brief', 'GET k'))).toEqual({ replies: [[null, '1']], logged: 1 });
});

test('a read-only script stays cached after SCRIPT FLUSH on another node, and among many new ones', async () => {
  onTestFinished(changeLimits({ maxKnownScripts: 4 }));
  const { leader, client, connect, send } = await open();
  await connect(leader, 'SCRIPT FLUSH');
  expect((await send(client, EVALSHA, EVAL, EVALSHA)).replies).toEqual([expect.any(RespError), '1', '1']);
  for (let n = 0; n < 8; n++) {
    await send(client, `EVAL return(${n}) 0`);
    expect((await send(client, EVALSHA)).replies).toEqual(['1']);
  }
  expect((await send(client, EVALSHA)).logged).toBe(0);
});

test('pipelined read-only scripts share a watchdog run, and each gets its own reply', async () => {
  const { leader, connect, send } = await open();
  const numbers = Array.from({ length: 40 }, (_, n) => String(n));
  const calls = numbers.map((n) => `EVAL #!lua\nreturn(ARGV[1]) 1 k ${n}`);
  const client = await connect(leader, ...calls.slice(0, 8));
  const watched = vi.spyOn(ScriptWatch.prototype, 'run');
  expect(await send(client, ...calls)).toEqual({ replies: numbers, logged: 0 });
  expect(watched.mock.calls.length).toBeLessThan(calls.length / 2);
});

test('client tracking covers the keys of read-only scripts and MULTI', async () => {
  const { leader, client, connect, send, settle } = await open();
  const caching = await connect(leader, 'HELLO 3', 'CLIENT TRACKING ON');
  for (const commands of [multi('GET other', 'GET k'), [EVAL]]) {
    await send(caching, ...commands);
    await send(client, 'INCR k');
    expect(JSON.stringify(await settle(caching.next()))).toContain('["invalidate",["k"]]');
  }
});

test('replies of read-only scripts and MULTI may use the memory reserve, also when forwarded', async () => {
  const { client, send } = await open();
  const value = 'x'.repeat(70_000);
  await send(client, `SET k ${value}`);
  vi.spyOn(MEMORY_GUARD, 'mayKeep').mockImplementation(
    (addedBytes, _heldBytes, usesReserve = false) => usesReserve || addedBytes < value.length,
  );
  const { replies } = await send(client, EVAL, ...multi('GET k'), 'GET k');
  expect(replies.flat().map((reply) => reply === value)).toEqual([true, true, false]);
});

test('a script cannot catch an out-of-memory error with pcall', async () => {
  const { client, send } = await open();
  const count = "EVAL return(#redis.pcall('MGET',unpack(ARGV))) 1 k";
  await send(client, `${count} k`, `SET k ${'x'.repeat(70_000)}`);
  vi.spyOn(MEMORY_GUARD, 'admits').mockImplementation(({ heldBytes = 0 }) => {
    if (heldBytes < 2 ** 20) return true;
    MEMORY_GUARD.rejectionCount++;
    return false;
  });
  expect((await send(client, count + ' k'.repeat(50))).replies).toEqual([expect.any(RespError)]);
});
