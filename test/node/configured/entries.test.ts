/** A changed `security.users` or `buckets` applies once, or the start fails. */
import { describe, expect, test } from 'vitest';
import { newUser, type UserDescription } from '../../../src/access/user.js';
import { THIS_RELEASE } from '../../../src/base/levels.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { BucketOptions } from '../../../src/client/bucket/create-bucket.js';
import { toAppliedUser, withEntries } from '../../../src/cluster/applied-entries.js';
import { parseBucket } from '../../../src/config/index.js';
import { DEFAULT_BUCKETS, FIRST_BUCKETS } from '../../../src/config/types.js';
import type { Node } from '../../../src/node/node.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';
import { userWith } from '../../support/users.js';

const ALL = '~* +@all';
/** The hash of `quoin user add`, whose salt is random. */
const BY_COMMAND = `scrypt$4$1$1$another-salt$${'x'.repeat(43)}`;
const LEVEL_5: StartOptions = { release: { ...THIS_RELEASE, highestLevel: 5 } };
const HELD: StartOptions = { raiseLevelAfterMs: Number.POSITIVE_INFINITY };

const app = (password: string, rules = ALL): UserDescription => userWith('app', password, rules);
const BOB = userWith('bob', 'his', '~bob:* +@read');

interface File {
  readonly users?: readonly UserDescription[];
  readonly buckets?: readonly BucketOptions[];
}

class Cluster {
  readonly world: NodeWorld;
  readonly #topology: 'managed' | 'chord';

  constructor(count: number, topology: 'managed' | 'chord' = 'managed') {
    this.world = new NodeWorld('entries', count);
    this.#topology = topology;
  }

  #toOptions({ users = [], buckets = [] }: File): StartOptions {
    return {
      topology: this.#topology,
      users:
        users.length === 0 ? [] : [...users.map((user) => ({ ...user, revision: 0 })), newUser('default')],
      buckets: [DEFAULT_BUCKETS[this.#topology] ?? FIRST_BUCKETS[0]!, ...buckets.map(parseBucket)],
      listedBuckets: buckets.map(({ name }) => name),
    };
  }

  get node(): Node {
    return this.world.nodes.get(0)!;
  }

  async found(file: File, options?: StartOptions): Promise<this> {
    await this.world.startAll({ ...this.#toOptions(file), ...options });
    return this;
  }

  async begin(number: number, file: File, options?: StartOptions): Promise<Node> {
    if (this.world.nodes.has(number)) this.world.ended(number);
    this.world.failures.delete(number);
    return await this.world.start(number, { ...this.#toOptions(file), ...options });
  }

  /** Resolves with the message of the start's failure, or with undefined when the node is ready. */
  async restart(file: File, options?: StartOptions, number = 0): Promise<string | undefined> {
    const { world } = this;
    const node = await this.begin(number, file, options);
    await world.until('the start has ended', () => node.status.ready() || world.failures.has(number));
    return world.failures.get(number)?.message;
  }

  user(name = 'app', node = this.node): UserDescription | undefined {
    return node.status.map()?.users?.find((user) => user.name === name);
  }

  bucket(name = 'carts') {
    return this.node.data.bucketByName(name);
  }

  async changeUser(changes: Partial<UserDescription>, name = 'app'): Promise<void> {
    await this.world.settled(this.node.admin.users.set({ ...this.user(name)!, ...changes }));
  }
}

describe.each([
  ['a single node', 1, 'managed'],
  ['a managed cluster', 3, 'managed'],
  ['a ring', 3, 'chord'],
] as const)('in %s', (_, count, topology) => {
  const found = (file: File, options?: StartOptions) => new Cluster(count, topology).found(file, options);
  const replication = topology === 'chord' ? 'quorum' : 'raft';
  const carts = (settings: Partial<BucketOptions> = {}): File => ({
    buckets: [{ name: 'carts', replication, engine: 'memory', ...settings }],
  });

  test('users that are added close the store, and no client gets in before', async () => {
    const cluster = await found({});
    const node = await cluster.begin(0, { users: [app('a', '~* +@read')] });
    await cluster.world.until('the node is ready', () => {
      if (node.status.users() !== 'unknown') expect(cluster.user('default')?.enabled).toBe(false);
      return node.status.ready();
    });
    expect(node.status.users()).toMatchObject([{ name: 'app' }, { name: 'default', enabled: false }]);
  });

  test('a replaced password stays replaced while old and new files alternate', async () => {
    const cluster = await found({ users: [app('a')] });
    for (const [index, password] of ['b', 'a', 'b', 'a'].entries()) {
      expect(await cluster.restart({ users: [app(password)] }, {}, index % count)).toBeUndefined();
      expect(cluster.user()?.passwords).toEqual(app('b').passwords);
    }
    expect(await cluster.restart({ users: [app('a', '~* +@read')] })).toMatch(
      /password was replaced.*quoin user add app/,
    );
    expect(await cluster.restart({})).toBeUndefined();
    expect(cluster.user()).toMatchObject({ passwords: app('b').passwords, commands: ['+@all'] });
  });

  test('new rules undo neither a password nor a removal of `quoin user`', async () => {
    const admin = userWith('admin', 'root', ALL);
    const cluster = await found({ users: [admin, app('a'), BOB] });
    await cluster.changeUser({ passwords: [BY_COMMAND], enabled: false });
    await cluster.world.settled(cluster.node.admin.users.remove(['bob']));
    expect(await cluster.restart({ users: [admin, app('a', '~app:* +@read'), BOB] })).toBeUndefined();
    expect(cluster.user()).toMatchObject({ passwords: [BY_COMMAND], enabled: false, keys: ['~app:*'] });
    expect(cluster.user('bob')).toBeUndefined();
    expect(await cluster.restart({ users: [userWith('bob', 'his', ALL)] })).toContain('was removed');
    expect(await cluster.restart({ users: [userWith('bob', 'new', ALL)] })).toBeUndefined();
    expect(cluster.user('bob')?.enabled).toBe(true);
  });

  test('a new bucket is created, keeps what `bucket update` has set, and stays dropped', async () => {
    const cluster = await found({});
    const { world } = cluster;
    expect(await cluster.restart(carts())).toBeUndefined();
    await world.settled(cluster.node.admin.buckets.update('carts', { ttlMs: 60_000 }));
    for (const file of [carts({ maxMemory: '1mb' }), carts()]) {
      expect(await cluster.restart(file)).toBeUndefined();
      expect(cluster.bucket()).toMatchObject({ ttlMs: 60_000, retention: { maxMemoryBytes: 2 ** 20 } });
    }
    await world.settled(cluster.node.admin.buckets.drop('carts'));
    expect(await cluster.restart(carts())).toBeUndefined();
    expect(cluster.bucket()).toBeUndefined();
  });

  test('an unchanged file changes no map', async () => {
    const file = { users: [app('a')], ...carts({ ttl: '1h' }) };
    const cluster = await found(file);
    await cluster.restart(file);
    await cluster.world.pass(2000);
    expect(cluster.node.status.map()?.epoch).toBe(1);
  });

  test('at level 5 users close an open store, and a later change fails the start', async () => {
    const cluster = await found({}, LEVEL_5);
    expect(await cluster.restart({ users: [app('a')] }, HELD)).toBeUndefined();
    expect(cluster.user('default')?.enabled).toBe(false);
    expect(cluster.node.status.map()).not.toHaveProperty('applied');
    expect(await cluster.restart({ users: [app('b')] }, HELD)).toMatch(/below level 6.*quoin user add app/);
    expect(await cluster.restart({ users: [app('a'), BOB] }, HELD)).toContain('quoin user add bob');
  });

  test('an unchanged file of 0.9 starts after commands, and is recorded when the level rises', async () => {
    const gone = { name: 'gone', replication } as const;
    const file = { users: [app('a'), BOB], buckets: [...carts().buckets!, gone] };
    const cluster = await found(file, LEVEL_5);
    const { world } = cluster;
    await cluster.changeUser({ passwords: [BY_COMMAND] });
    await world.settled(cluster.node.admin.users.remove(['bob']));
    await world.settled(cluster.node.admin.buckets.update('carts', { ttlMs: 60_000 }));
    await world.settled(cluster.node.admin.buckets.drop('gone'));
    for (let number = 0; number < count; number++)
      expect(await cluster.restart(file, HELD, number)).toBeUndefined();
    await world.settled(cluster.node.admin.level.raise());
    await world.until('the entries are recorded', () => cluster.node.status.map()?.applied !== undefined);
    expect([cluster.user()?.passwords, cluster.bucket()?.ttlMs]).toEqual([[BY_COMMAND], 60_000]);
    expect(await cluster.restart({ ...file, users: [app('b'), BOB] })).toBeUndefined();
    expect(cluster.user()?.passwords).toEqual(app('b').passwords);
    expect([cluster.user('bob'), cluster.bucket('gone')]).toEqual([undefined, undefined]);
  });

  test('the file with which 0.9 founded the cluster undoes no command after the level has risen', async () => {
    const old = { users: [app('a'), BOB], ...carts() };
    const cluster = await found(old, LEVEL_5);
    const { world } = cluster;
    await cluster.changeUser({ passwords: app('b').passwords });
    await world.settled(cluster.node.admin.users.remove(['bob']));
    await world.settled(cluster.node.admin.buckets.update('carts', { ttlMs: 60_000 }));
    for (let number = 0; number < count; number++)
      await cluster.restart({ users: [app('b')], ...carts({ ttl: '1m' }) }, HELD, number);
    await world.settled(cluster.node.admin.level.raise());
    await world.until('the entries are recorded', () => cluster.node.status.map()?.applied !== undefined);
    expect(await cluster.restart(old)).toBeUndefined();
    expect([cluster.user()?.passwords, cluster.user('bob'), cluster.bucket()?.ttlMs]).toEqual([
      app('b').passwords,
      undefined,
      60_000,
    ]);
  });
});

const memory = (settings: Partial<BucketOptions> = {}): File => ({
  buckets: [{ name: 'carts', engine: 'memory', ...settings }],
});

test.each<[Partial<BucketOptions>, Partial<BucketOptions>, string]>([
  [{}, { ttl: '1h' }, '`quoin bucket update carts --ttl 1h`'],
  [{ ttl: '2h' }, { ttl: '1h' }, '--ttl 1h'],
  [{}, { maxIdle: '1h' }, '--max-idle 1h'],
  [{ maxMemory: '1mb' }, { maxMemory: '1mb', eviction: 'lru' }, '--eviction lru'],
  [{ maxMemory: '2mb', eviction: 'lru' }, { maxMemory: '1mb', eviction: 'lru' }, '--max-memory 1mb'],
  [{}, { engine: 'lmdb' }, 'engine is memory, not lmdb'],
  [{}, { keys: 'spread' }, 'keys is together, not spread'],
])('a change from %j to %j fails the start before any entry applies', async (before, after, message) => {
  const cluster = await new Cluster(1).found(memory(before));
  expect(await cluster.restart({ ...memory(after), users: [app('a')] })).toContain(message);
  expect(cluster.node.status.map()?.epoch).toBe(1);
  expect([cluster.node.status.ready(), cluster.node.status.users()]).toEqual([false, 'unknown']);
});

test('limits that are loosened apply, and an entry without keys matches a spread bucket', async () => {
  const first = memory({ keys: 'spread', ttl: '1h', maxMemory: '1mb', eviction: 'lru' });
  const cluster = await new Cluster(1).found(first);
  expect(await cluster.restart(memory({ ttl: '2h', history: '1mb' }))).toBeUndefined();
  expect(cluster.bucket()).toMatchObject({ ttlMs: 7_200_000, historyBytes: 2 ** 20 });
  expect(cluster.bucket()).not.toHaveProperty('retention');
});

test('a node that was down during `bucket update` starts with the new ttl in its file', async () => {
  const cluster = await new Cluster(3).found(memory());
  cluster.world.ended(2);
  await cluster.world.settled(cluster.node.admin.buckets.update('carts', { ttlMs: 3_600_000 }));
  expect(await cluster.restart(memory({ ttl: '1h' }), {}, 2)).toBeUndefined();
});

test('a node with an empty volume and an old file never accepts the old password', async () => {
  const cluster = await new Cluster(3).found({ users: [app('a')] });
  const { world } = cluster;
  const empty = new NodeWorld('empty', 1).image(0);
  await cluster.restart({ users: [app('b')] });
  world.ended(2);
  world.putBack(2, empty);
  const node = await cluster.begin(2, { users: [app('a')] });
  await world.until('the node is ready', () => {
    expect(JSON.stringify(node.status.users())).not.toContain(app('a').passwords[0]);
    return node.status.ready();
  });
  expect(cluster.user('app', node)?.passwords).toEqual(app('b').passwords);
});

test('nodes that start at once with the same new file apply it once', async () => {
  const cluster = await new Cluster(3).found({ users: [app('a')] });
  const nodes: Node[] = [];
  for (const number of [0, 1, 2]) nodes.push(await cluster.begin(number, { users: [app('b')], ...memory() }));
  await cluster.world.until('all are ready', () => nodes.every((node) => node.status.ready()));
  expect(cluster.node.status.map()?.epoch).toBe(3);
});

test('first users wait for a member that starts later', async () => {
  const cluster = await new Cluster(3).found({});
  const { world } = cluster;
  const file = { users: [app('a')] };
  for (const number of [0, 1, 2]) world.ended(number);
  const nodes = [await cluster.begin(0, file), await cluster.begin(1, file)];
  await world.pass(15_000);
  expect([world.failures.size, cluster.node.status.users()]).toEqual([0, 'unknown']);
  nodes.push(await cluster.begin(2, file));
  await world.until('all are ready', () => nodes.every((node) => node.status.ready()));
  expect(cluster.user('default')?.enabled).toBe(false);
});

test('an entry that both parts of a ring apply does not undo a command in one of them', async () => {
  const carts = { name: 'carts', replication: 'quorum' } as const;
  const cluster = await new Cluster(3, 'chord').found({ users: [app('a')], buckets: [carts] });
  const { world } = cluster;
  const file = { users: [app('b')], buckets: [{ ...carts, readRepair: false }] };
  world.separate([0, 1], [2]);
  const applies = async (number: number): Promise<Node> => {
    const node = await cluster.begin(number, file);
    await world.until('it has applied', () => node.data.bucketByName('carts')?.quorum?.readRepair === false);
    return node;
  };
  await applies(0);
  await cluster.changeUser({ passwords: [BY_COMMAND] });
  await world.settled(cluster.node.admin.buckets.update('carts', { readRepair: true }));
  // These changes give the entries of the other part the later times.
  for (const ttlMs of [1e9, 2e9, 3e9, 4e9, 5e9])
    await world.settled(world.nodes.get(2)!.admin.buckets.update('default', { ttlMs }));
  const other = await applies(2);
  world.fabric.healAll();
  await world.pass(10_000);
  for (const node of [cluster.node, other]) {
    expect(cluster.user('app', node)?.passwords).toEqual([BY_COMMAND]);
    expect(node.data.bucketByName('carts')?.quorum?.readRepair).toBe(true);
  }
});

test('at level 5 a change of what no command has touched fails the start, and a new bucket is created', async () => {
  const cluster = await new Cluster(1).found({ users: [app('a')], ...memory() }, LEVEL_5);
  expect(await cluster.restart({ users: [app('b')] })).toContain('quoin user add app');
  expect(await cluster.restart({ users: [app('a', '~* +@read')] })).toContain('quoin user add app');
  expect(await cluster.restart(memory({ history: '1mb' }))).toMatch(/below level 6.*--history 1mb/);
  expect(await cluster.restart({ buckets: [{ name: 'orders' }] })).toBeUndefined();
  expect(cluster.bucket('orders')).toBeDefined();
});

test('a start without entries that raises the level leaves the next differences only recorded', async () => {
  const cluster = await new Cluster(1).found({ users: [app('a')] }, LEVEL_5);
  await cluster.changeUser({ passwords: [BY_COMMAND] });
  await cluster.restart({});
  await cluster.world.until('the level has risen', () => cluster.node.status.map()?.level === 6);
  expect(await cluster.restart({ users: [app('a')] })).toBeUndefined();
  expect(cluster.user()?.passwords).toEqual([BY_COMMAND]);
  await cluster.restart({ users: [app('b')] });
  expect(cluster.user()?.passwords).toEqual(app('b').passwords);
});

test('the record drops its oldest entries, but not the latest of a user that exists', async () => {
  const map = (await new Cluster(1).found({ users: [BOB] })).node.status.map()!;
  const entry = toAppliedUser(app('a'));
  const users = Array.from({ length: LIMITS.maxAppliedEntries }, (_, index) => ({
    ...entry,
    password: `${index}`,
  }));
  const applied = withEntries(map, { users, buckets: [] })!;
  expect(applied.users).toHaveLength(LIMITS.maxAppliedEntries);
  expect(applied.users.slice(0, 3)).toMatchObject([{ name: 'bob' }, { name: 'default' }, { password: '2' }]);
});

test.each(['new', 'old'] as const)(
  'the file with which 0.9 founded the cluster undoes no command if a later node records first, and the founder has the %s file',
  async (next) => {
    const cluster = new Cluster(2);
    const { world } = cluster;
    const carts = (ttl?: string) => [{ name: 'carts', engine: 'memory', ...(ttl && { ttl }) } as const];
    const files = {
      old: { users: [app('a'), BOB], buckets: carts() },
      new: { users: [app('b')], buckets: carts('1m') },
    };
    const join = [world.machines[0]!.address];
    for (const number of [0, 1]) await cluster.restart(files.old, { ...LEVEL_5, join }, number);
    await cluster.changeUser({ passwords: app('b').passwords });
    await world.settled(cluster.node.admin.users.remove(['bob']));
    await world.settled(cluster.node.admin.buckets.update('carts', { ttlMs: 60_000 }));
    await cluster.restart({}, { ...HELD, join });
    await cluster.restart(files.new, { ...HELD, join }, 1);
    await world.settled(cluster.node.admin.level.raise());
    await world.until('the entries are recorded', () => cluster.node.status.map()?.applied !== undefined);
    expect(await cluster.restart(files[next], { join })).toBeUndefined();
    expect(await cluster.restart(files.old, { join }, 1)).toBeUndefined();
    expect([cluster.user()?.passwords, cluster.user('bob'), cluster.bucket()?.ttlMs]).toEqual([
      app('b').passwords,
      undefined,
      60_000,
    ]);
  },
);
