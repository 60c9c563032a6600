/** Scripts on whole nodes: they run once, keep their order and their leader, and cannot stop the cluster. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { LIMITS } from '../../src/base/limits.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { ScriptEngine } from '../../src/lua/engine.js';
import type { Node } from '../../src/node/node.js';
import { EntryTrial } from '../../src/replication/log/scripts/entry-trial.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import { bytes, command, plain, type Word } from '../support/nodes/test-machine.js';
import { evalWords } from '../support/nodes/trial-machine.js';

const PUSH = "return redis.call('rpush', KEYS[1], ARGV[1])";
/** In the simulator this takes a few election timeouts. */
const SLOW = "for i = 1, 1100 do redis.call('ping') end";
const ENDLESS = "redis.call('set', KEYS[1], 1) while true do redis.call('ping') end";

async function startCluster(
  bucket: Partial<BucketSpecification> = {},
  options: StartOptions = {},
  count = 3,
) {
  // The last machine is for a node that joins later.
  const world = new NodeWorld('scripts', count + 1);
  const startOptions = {
    buckets: [{ ...SPREAD_BUCKET, keys: 'together', ...bucket } as BucketSpecification],
    join: world.machines.slice(0, count).map(({ address }) => address),
    ...options,
  };
  const nodes: Node[] = [];
  for (let number = 0; number < count; number++) nodes.push(await world.start(number, startOptions));
  await world.until('all nodes are ready', () => nodes.every((node) => node.status.ready()));
  await world.run(nodes[0]!, ['SET', 'ready', 1]);
  // Leadership moves to the preferred members first.
  await world.pass(2000);
  const findLeader = (at: Node): number => {
    const description = at.data.bucketByName('default')!;
    return Number(at.data.locate(description.slot!, description).leader?.slice(1)) - 1;
  };
  const leader = findLeader(nodes[0]!);
  const follower = nodes[(leader + 1) % count]!;
  const listTerms = (): string =>
    JSON.stringify(
      nodes.map((node) => node.status.groupStatus().map(({ local, leader }) => [local?.term, leader])),
    );
  return { world, nodes, leader, follower, findLeader, listTerms, startOptions };
}

function spyOn<Owner extends object>(owner: Owner, method: string) {
  const spy = vi.spyOn(owner as Record<string, (...args: unknown[]) => unknown>, method);
  onTestFinished(() => spy.mockRestore());
  return spy;
}

describe.each(['raft', 'mencius', 'primary'] as const)('in a %s bucket', (replication) => {
  test('scripts run once, and the pipelines of all nodes keep their order', async () => {
    const { world, nodes } = await startCluster({ replication });
    const runs = spyOn(ScriptEngine.prototype, 'run');
    const pipelines = nodes.map((node) => {
      const client = {};
      return Array.from({ length: 30 }, (_, i) =>
        world.submit(node, i % 3 === 2 ? evalWords(PUSH, node.id, i) : ['RPUSH', node.id, i], { client }),
      );
    });
    await world.until('all are answered', () => pipelines.flat().every((replies) => replies.length > 0));
    for (const pipeline of pipelines) expect(pipeline.flat()).toEqual(pipeline.map((_, i) => i + 1));
    // Until all members know of the scripts, their entries can outdate a trial.
    if (replication !== 'mencius') expect(runs).toHaveBeenCalledTimes(30);
    expect(await world.run(nodes[1]!, ['LRANGE', 'n3', 0, -1])).toEqual(
      Array.from({ length: 30 }, (_, i) => `${i}`),
    );
  });

  test('slow and endless scripts cost no election, and requests behind them outlast their usual deadline', async () => {
    const { world, follower, listTerms } = await startCluster({ replication });
    const terms = listTerms();
    const sent = [
      evalWords(`${SLOW} ${PUSH}`, 'list', 'a'),
      ...['x', 'y', 'z'].map((key) => evalWords(ENDLESS, key)),
      ['EXISTS', 'x', 'y', 'z'],
    ];
    const client = {};
    const replies = sent.map((words) => world.submit(follower, words, { client }));
    await world.until('all are answered', () => replies.every(({ length }) => length > 0));
    const ended = expect.stringMatching(/ended because it runs too long; it has changed nothing/) as string;
    expect(plain(replies.flat())).toEqual([1, ended, ended, ended, 0]);
    await world.pass(3000);
    expect(listTerms()).toBe(terms);
  });
});

test('a script with many records may outlast the timeout, and costs no election', async () => {
  onTestFinished(changeLimits({ largeScriptRecords: 100 }));
  const { world, follower, listTerms } = await startCluster();
  const terms = listTerms();
  // In the simulator this takes about ten seconds.
  const source = "for i = 1, 1500 do redis.call('rpush', KEYS[1], i) end return redis.call('llen', KEYS[1])";
  const startMs = world.scheduler.nowMs;
  expect(await world.run(follower, evalWords(source, 'list'))).toBe(1500);
  expect(world.scheduler.nowMs - startMs).toBeGreaterThan(LIMITS.scriptTimeoutMs);
  await world.pass(3000);
  expect(listTerms()).toBe(terms);
});

test('a transaction in chunks makes its script known to its later calls, and to the group', async () => {
  const { world, follower } = await startCluster();
  const toCall = (value: string, hasSource: boolean): Buffer[] => {
    const [, ...words] = evalWords(PUSH, 'list', value);
    return words.map(bytes).with(1, bytes(hasSource ? PUSH : ''));
  };
  const calls = [toCall('x'.repeat(2 * LIMITS.maxWholeValueBytes), true), toCall('y', false)];
  const transaction = encodeTransaction(
    bytes('list'),
    [],
    calls.map((args) => ({ bucketId: 0, definition: command('quoin.eval'), args })),
  );
  expect(await world.run(follower, ['quoin.exec', ...transaction])).toEqual([1, 2]);
  expect(await world.run(follower, ['quoin.eval', ...toCall('z', false)])).toBe(3);
});

test('a slow read-only script is answered by the leader, also when a replica was asked', async () => {
  const { world, follower, listTerms } = await startCluster();
  const terms = listTerms();
  const [, ...args] = evalWords(`${SLOW} return redis.call('get', KEYS[1])`, 'ready');
  for (const consistency of ['linearizable', 'follower', 'stale'] as const)
    expect(await world.run(follower, ['quoin.eval-ro', ...args], { consistency })).toBe('1');
  expect(listTerms()).toBe(terms);
});

test.each([
  ['a value', 'return state', /^count 2$/],
  ['an error', "return redis.error_reply('ERR ' .. state)", /ERR count 2$/],
])(
  'a read-only script that returns %s is not older than the read before it after a failover',
  async (_, ending, reply) => {
    const { world, nodes, leader, follower } = await startCluster();
    await world.run(follower, ['SET', 'count', 1]);
    const [, ...args] = evalWords(`local state = 'count ' .. redis.call('get', KEYS[1]) ${ending}`, 'count');
    // The commands run, but their replies are lost, so the follower sends them again to the next leader.
    world.fabric.block(leader, nodes.indexOf(follower));
    const client = {};
    const pipeline = [
      ['SET', 'other', 1],
      ['GET', 'count'],
      ['quoin.eval-ro', ...args],
    ];
    const replies = pipeline.map((words) => world.submit(follower, words, { client }));
    await world.pass(30);
    await world.run(nodes[leader]!, ['INCR', 'count']);
    world.crash(leader);
    await world.until('the pipeline is answered', () => replies.every(({ length }) => length > 0));
    expect(replies.flat().map(plain)).toEqual(['+OK', '2', expect.stringMatching(reply)]);
  },
);

test('a leader that dies during a slow script is replaced at once, and the script runs once', async () => {
  const { world, leader, follower } = await startCluster();
  const replies = world.submit(follower, evalWords(`${SLOW} ${PUSH}`, 'list', 'a'));
  const { scheduler, machines } = world;
  await world.until(
    'the leader is busy',
    () => machines[leader]!.process!.busyUntilMs > scheduler.nowMs + 1000,
  );
  world.crash(leader, 'keep');
  const killedAtMs = scheduler.nowMs;
  await world.until('the script is answered', () => replies.length > 0);
  expect(scheduler.nowMs - killedAtMs).toBeLessThan(5000);
  expect(await world.run(follower, ['LRANGE', 'list', 0, -1])).toEqual(['a']);
});

test('a script that kills its leaders is not given to a third one', async () => {
  const { world, findLeader } = await startCluster({}, { replicas: 5 }, 5);
  // The client's node holds no replica, so it cannot become one of the leaders that are killed.
  const client = await world.start(5, { roles: ['coordinator'], join: [world.machines[0]!.address] });
  await world.until('the coordinator is ready', () => client.status.ready());
  const trials = spyOn(EntryTrial.prototype, 'run').mockImplementation(() => {
    const running = [...world.nodes].find(([number, node]) => findLeader(node) === number)!;
    world.crash(running[0], 'keep');
  });
  expect(await world.run(client, evalWords(PUSH, 'list', 'a'))).toMatch(/two leaders fell silent/);
  expect([trials.mock.calls.length, world.nodes.size]).toEqual([2, 4]);
  expect(await world.run(client, ['EXISTS', 'list'])).toBe(0);
});

describe('a bucket with a memory bound', () => {
  const FILL = "for i = 1, ARGV[1] do redis.call('set', KEYS[1] .. i, string.rep('x', 100000)) end return 1";
  const retention = (eviction: 'noeviction' | 'lru') => ({
    retention: { maxIdleMs: 0, maxMemoryBytes: 4 * 2 ** 20, eviction },
  });

  test('rejects a script by the size of its effects, and still runs one that deletes', async () => {
    const { world, follower } = await startCluster(retention('noeviction'));
    expect(await world.run(follower, evalWords(FILL, 'large', 60))).toMatch(/^-OOM/);
    expect(await world.run(follower, ['EXISTS', 'large1'])).toBe(0);
    let filled = 0;
    while (filled < 50 && (await world.run(follower, evalWords(FILL, `k${filled}:`, 2))) === 1) filled++;
    expect(filled).toBeLessThan(21);
    expect(await world.run(follower, evalWords("return redis.call('del', KEYS[1])", 'k0:1'))).toBe(1);
  });

  test('evicts for the effects of scripts', async () => {
    const { world, follower } = await startCluster(retention('lru'));
    for (let round = 0; round < 12; round++)
      expect(await world.run(follower, evalWords(FILL, `k${round}:`, 10))).toBe(1);
    expect(await world.run(follower, ['DBSIZE'], { client: {} })).toBeLessThan(42);
    expect(await world.run(follower, ['EXISTS', 'k0:1', 'k11:1'])).toBe(1);
  });
});

describe('after a failover', () => {
  test.each<[string, number, Word[]]>([
    ['LPOP', 70_000, ['LPOP', 'jobs']],
    ['LPOP', 3_000_000, ['LPOP', 'jobs']],
    ['a script', 70_000, evalWords("return redis.call('lpop', KEYS[1])", 'jobs')],
  ])('the successor of a leader repeats the reply of %s with %i bytes', async (_name, sizeBytes, words) => {
    const { world, leader, follower } = await startCluster();
    const job = 'j'.repeat(sizeBytes);
    await world.run(follower, ['RPUSH', 'jobs', job, 'next']);
    const session = { session: '00000000000000ab', sequence: 1, acknowledgedBelow: 1 };
    expect((await world.run(follower, words, { session })) === job).toBe(true);
    world.crash(leader);
    expect((await world.run(follower, words, { session })) === job).toBe(true);
    expect(await world.run(follower, ['LRANGE', 'jobs', 0, -1])).toEqual(['next']);
  });
});

test('a command that stops every node is named by its place, and can be skipped', async () => {
  const { world, nodes, startOptions } = await startCluster({}, { replicas: 1 }, 1);
  spyOn(command('incr'), 'execute').mockImplementation(() => {
    throw new TypeError('a defect');
  });
  const restart = async (skippedCommands?: ReadonlySet<string>): Promise<Node> => {
    world.ended(0);
    world.failures.clear();
    return await world.start(0, { ...startOptions, skippedCommands });
  };
  const findPlace = async (): Promise<string> => {
    await world.until('the node stops', () => world.failures.size > 0);
    return /the command incr at \S+ cannot be applied: a defect.* --skip-command (\S+)$/.exec(
      world.failures.get(0)!.message,
    )![1]!;
  };
  world.submit(nodes[0]!, ['INCR', 'n']);
  const place = await findPlace();
  await restart();
  expect(await findPlace()).toBe(place);
  const node = await restart(new Set([place]));
  await world.until('the node is ready', () => node.status.ready());
  expect(await world.run(node, ['MGET', 'ready', 'n'])).toEqual(['1', null]);
});
