/** Pipelines that read and write the same keys. */
import { describe, expect, it } from 'vitest';
import { FakeNode } from '../../support/fakes/fake-node.js';
import { encodeCommand, type RespSocket, textOf } from '../../support/resp-socket.js';
import { openServer, type TestServer, until } from './test-server.js';

/** Opens a server whose node holds back its replies, and a client in the eventual bucket `votes`. */
async function openEventual(): Promise<TestServer & { client: RespSocket }> {
  const node = new FakeNode();
  node.store.create({ name: 'votes', replication: 'quorum', engine: 'memory', ttlMs: 0 });
  const server = await openServer({}, node);
  const client = await server.connect();
  await client.command('SELECT', 'votes');
  // Once the size of its replies is known, a connection may have many requests in flight.
  for (let i = 0; i < 12; i++) await client.command('GET', 'none');
  node.holding = true;
  return { ...server, client };
}

function pipeline(client: RespSocket, ...commands: string[]): void {
  client.write(Buffer.concat(commands.map((command) => encodeCommand(...command.split(' ')))));
}

/** Commands that the node has not answered. */
function underWay(node: FakeNode): string[] {
  return node.held.map(({ request: { definition, args } }) => [definition.name, ...args].join(' '));
}

/** Answers only the requests of one command. */
function answer(node: FakeNode, name: string): void {
  const others = node.held.filter(({ request }) => request.definition.name !== name);
  node.release((held) => held.filter(({ request }) => request.definition.name === name));
  node.held.push(...others);
}

/** Waits until the server has processed all input so far, which is the case once it serves another client. */
async function settle(server: TestServer): Promise<void> {
  const other = await server.connect();
  for (let i = 0; i < 3; i++) await other.command('PING');
}

describe('a write of a key in an eventual bucket', () => {
  it('reaches no replica before the earlier reads of the key are answered', async () => {
    const { client, ...server } = await openEventual();
    const { node } = server;
    pipeline(client, 'SET col one', 'GET col', 'SET col two', 'GET col', 'DEL col', 'GET col', 'PING');
    await until(() => node.held.length === 2, 'the first write and read');
    await settle(server);
    expect(underWay(node)).toEqual(['set col one', 'get col']);
    // The write alone does not release the next command.
    answer(node, 'set');
    await settle(server);
    expect(underWay(node)).toEqual(['get col']);
    node.release();
    await until(() => node.held.length === 2, 'the second write and read');
    await settle(server);
    expect(underWay(node)).toEqual(['set col two', 'get col']);
    node.release();
    await until(() => node.held.length === 2, 'the deletion and the last read');
    expect(underWay(node)).toEqual(['del col', 'get col']);
    node.release();
    expect(await client.replies(7)).toEqual(['OK', 'one', 'OK', 'two', 1, null, 'PONG']);
  });

  it('goes on when its own read is answered, though an earlier one of another key is not', async () => {
    const { client, ...server } = await openEventual();
    const { node } = server;
    pipeline(client, 'STRLEN slow', 'GET col', 'SET col two');
    await until(() => node.held.length === 2, 'the reads');
    answer(node, 'get');
    await until(() => node.held.length === 2, 'the write');
    expect(underWay(node)).toEqual(['strlen slow', 'set col two']);
    node.release();
    expect(await client.replies(3)).toEqual([0, null, 'OK']);
  });

  it('waits for MGET and DBSIZE, also as part of an MSET', async () => {
    const { client, ...server } = await openEventual();
    const { node } = server;
    pipeline(client, 'MGET left right', 'MSET other 1 right 2', 'DBSIZE', 'SET new 1');
    for (const request of ['mget left right', 'mset other 1 right 2', 'dbsize', 'set new 1']) {
      await until(() => node.held.length > 0, request);
      await settle(server);
      expect(underWay(node)).toEqual([request]);
      node.release();
    }
    expect(await client.replies(4)).toEqual([[null, null], 'OK', 2, 'OK']);
  });

  it('does not wait for reads of other keys, or for later reads of its own', async () => {
    const { client, node } = await openEventual();
    const commands = Array.from({ length: 500 }, (_, i) => [`GET read${i}`, `SET written${i} 1`]).flat();
    pipeline(client, ...commands, 'GET written7');
    await until(() => node.held.length === 1001, 'all at once');
    node.release();
    expect((await client.replies(1001)).at(-1)).toBe('1');
  });

  it('is answered also when the client has closed its side', async () => {
    const { client, ...server } = await openEventual();
    const { node } = server;
    pipeline(client, 'GET col', 'SET col two');
    client.socket.end();
    await until(() => node.held.length === 1, 'the read');
    await settle(server);
    node.release();
    await until(() => node.held.length === 1, 'the write');
    node.release();
    expect(await client.replies(2)).toEqual([null, 'OK']);
    await client.untilClosed();
  });

  it('does not keep a connection open that its client has reset', async () => {
    const { client, ...server } = await openEventual();
    const { node } = server;
    const other = await server.connect();
    pipeline(client, 'GET col', 'SET col two');
    await until(() => node.held.length === 1, 'the read');
    client.socket.resetAndDestroy();
    node.holding = false;
    node.release();
    while (!textOf(await other.command('INFO', 'clients')).includes('connected_clients:1\r'));
    expect(node.held).toEqual([]);
  });
});

/** Opens a client in a bucket whose keys live together. It has had one small reply before a write. */
async function openDefault(): Promise<TestServer & { client: RespSocket }> {
  const node = new FakeNode();
  node.store.add({ id: 9, name: 'main', replication: 'raft', engine: 'memory', ttlMs: 0, slot: 1 });
  const server = await openServer({}, node);
  const client = await server.connect();
  await client.command('SELECT', 'main');
  for (let i = 0; i < 6; i++) {
    pipeline(client, 'GET col', 'SET col one');
    await client.replies(2);
  }
  node.holding = true;
  return { ...server, client };
}

function listHeld(node: FakeNode): string[] {
  return node.held.map(({ request }) => request.definition.name);
}

describe('a write of a key in a linearizable bucket', () => {
  it.each([
    ['GET col', 'SET col two'],
    ['GET col', 'MULTI,SET other 1,DEL col,EXEC'],
    ['GET col', "EVAL redis.call('del','col') 0"],
    ['GET col', 'QUOIN.WRITE main col two'],
    ['GET col', 'FLUSHDB'],
    ['GET col', 'RENAME other col'],
    ['LLEN list', 'BLPOP list 1'],
    ['LLEN list', 'SORT other STORE list'],
    ['SORT_RO list BY weight*', 'SET weight1 1'],
    ["EVAL_RO return(redis.call('get','col')) 0", 'DEL col'],
    ['SCAN 0', 'DEL col'],
  ])('waits for the pending %s: %s', async (read, write) => {
    const { client, ...server } = await openDefault();
    const { node } = server;
    pipeline(client, read);
    await until(() => node.held.length > 0, 'the read');
    pipeline(client, ...write.split(/,(?=[A-Z])/));
    await settle(server);
    expect(node.held.map(({ request }) => request.definition.isWrite)).toEqual([false]);
    node.release();
    await until(() => node.held[0]?.request.definition.isWrite === true, 'the write');
    node.release();
  });

  it('goes out with the reads that arrive with it, which run once like writes', async () => {
    const { client, node } = await openDefault();
    const jobs = ['a', 'b', 'c'];
    pipeline(client, ...jobs.flatMap((job) => [`RPUSH l ${job}`, 'LRANGE l 0 -1', 'LTRIM l 1 -1']), 'LLEN l');
    await until(() => node.held.length === 10, 'all at once');
    expect(listHeld(node)).toEqual([...jobs.flatMap(() => ['rpush', 'quoin.exec', 'ltrim']), 'llen']);
    node.release();
    expect(await client.replies(10)).toEqual([...jobs.flatMap((job) => [1, [job], 'OK']), 0]);
  });

  it('does not let a read overtake a logged one', async () => {
    const { client, node } = await openDefault();
    pipeline(client, 'GET col', 'GET other', 'DEL col');
    await until(() => node.held.length === 3, 'all at once');
    expect(node.held[1]?.request).toMatchObject({ definition: { name: 'get' }, ordered: true });
    node.release();
    expect(await client.replies(3)).toEqual(['one', null, 1]);
  });

  it('logs no read behind a pending one of its keys, which costs a pipeline one round trip', async () => {
    const { client, node } = await openDefault();
    const commands = Array.from({ length: 20 }, () => ['GET a', 'MGET a col', 'DEL col']).flat();
    pipeline(client, ...commands);
    await until(() => node.held.length > 0, 'the reads');
    expect(listHeld(node)).toEqual(['get', 'mget']);
    node.release();
    await until(() => node.held.length === commands.length - 2, 'the rest at once');
    node.release();
    expect((await client.replies(commands.length)).slice(0, 3)).toEqual([null, [null, 'one'], 1]);
  });

  it('counts the keys only after the earlier reads', async () => {
    const { client, node } = await openDefault();
    pipeline(client, 'GET col', 'DBSIZE');
    await until(() => node.held.length > 0, 'the read');
    expect(listHeld(node)).toEqual(['get']);
    node.holding = false;
    node.release();
    expect(await client.replies(2)).toEqual(['one', 1]);
  });

  it.each([
    ['after a reply that sessions would not remember', 'x'.repeat(70_000), 'get col'],
    ['when a single read may be long', 'small', 'hgetall col'],
  ])('waits for a read that arrives with it %s', async (_when, value, read) => {
    const { client, ...server } = await openDefault();
    const { node } = server;
    node.holding = false;
    await client.command('SET', 'col', value);
    pipeline(client, 'GET col', 'DEL col');
    await client.replies(2);
    node.holding = true;
    pipeline(client, read, 'DEL col');
    await until(() => node.held.length > 0, 'the read');
    await settle(server);
    expect(underWay(node)).toEqual([read]);
    node.holding = false;
    node.release();
    expect((await client.replies(2))[1]).toBe(0);
  });
});
