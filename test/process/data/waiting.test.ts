/** Blocking commands on a real cluster: each scenario runs on Redis and on Quoin, and both must return the same bytes. */
import { afterAll, expect, test } from 'vitest';
import type { QuoinCluster } from '../../support/processes/local-cluster.js';
import { type RedisServer, startRedisServer } from '../../support/processes/redis-server.js';
import { beforeAllWithCluster, createBucket } from '../../support/processes/shared-cluster.js';
import { type Decoded, encodeCommand, RespError, RespSocket, textOf } from '../../support/resp-socket.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-server');

const TIMEOUT_MS = 240_000;

let cluster: QuoinCluster;
let redis: RedisServer;
let bucket: { readonly id: number; readonly slot: number };

beforeAllWithCluster(async (shared) => {
  cluster = shared;
  [bucket, redis] = await Promise.all([createBucket(cluster, 'waiting'), startRedisServer()]);
});

afterAll(() => redis?.stop());

/** Connects to Redis, or to this file's bucket on a node. */
async function connect(address: string): Promise<RespSocket> {
  const socket = await RespSocket.connect(address);
  if (cluster.nodes.some(({ resp }) => resp === address))
    expect(await socket.command('SELECT', String(bucket.id))).toBe('OK');
  return socket;
}

const wordsOf = (line: string): string[] => line.split(' ');

class Client {
  readonly socket: RespSocket;
  /** Another connection to the same node. */
  readonly beside: RespSocket;
  readonly id: string;

  private constructor(socket: RespSocket, beside: RespSocket, id: string) {
    this.socket = socket;
    this.beside = beside;
    this.id = id;
  }

  static async at(address: string): Promise<Client> {
    const socket = await connect(address);
    const id = JSON.stringify(await socket.command('CLIENT', 'ID'));
    return new Client(socket, await RespSocket.connect(address), id);
  }

  /** Sends commands in one write, and waits until the connection is blocked. */
  async block(...lines: readonly string[]): Promise<void> {
    this.socket.write(Buffer.concat(lines.map((line) => encodeCommand(...wordsOf(line)))));
    await this.until(/ flags=b /);
  }

  async until(state: RegExp): Promise<void> {
    const deadlineMs = performance.now() + TIMEOUT_MS;
    while (!state.test(textOf(await this.beside.command('CLIENT', 'LIST', 'ID', this.id))))
      if (performance.now() > deadlineMs) expect.fail(`client ${this.id} does not come to ${state}`);
  }
}

/** Records all replies of a scenario. */
class Stage {
  readonly seen: unknown[] = [];
  readonly #addresses: readonly string[];
  readonly #clients: Client[] = [];
  #main!: RespSocket;

  private constructor(addresses: readonly string[]) {
    this.#addresses = addresses;
  }

  static async play(
    addresses: readonly string[],
    scene: (stage: Stage) => Promise<void>,
  ): Promise<unknown[]> {
    const stage = new Stage(addresses);
    stage.#main = await connect(addresses[0]!);
    try {
      await stage.#main.command('FLUSHDB');
      await scene(stage);
      return stage.seen;
    } finally {
      stage.#main.close();
      for (const { socket, beside } of stage.#clients) for (const each of [socket, beside]) each.close();
    }
  }

  /** Connects a client to the next node, unless a node is given. */
  async client(node = this.#clients.length + 1): Promise<Client> {
    const client = await Client.at(this.#addresses[node % this.#addresses.length]!);
    this.#clients.push(client);
    return client;
  }

  async blocked(...lines: readonly string[]): Promise<Client> {
    const client = await this.client();
    await client.block(...lines);
    return client;
  }

  /**
   * Blocks a client that competes with others for the same elements. They all use one node, because a wait queue skips a slow node
   * and is rebuilt after an election. `test/services/blocking.virtual.test.ts` covers the order across nodes in virtual time.
   */
  async queued(line: string): Promise<Client> {
    const client = await this.client(1);
    await client.block(line);
    return client;
  }

  async run(...lines: readonly string[]): Promise<void> {
    for (const line of lines) this.note(line, await this.#main.command(...wordsOf(line)));
  }

  async read(...clients: readonly Client[]): Promise<void> {
    for (const { socket } of clients) this.note('read', await socket.next());
  }

  note(what: string, reply: Decoded): void {
    this.seen.push([what, reply instanceof RespError ? `-${reply.message}` : reply]);
  }
}

const SCENES: Readonly<Record<string, (stage: Stage) => Promise<void>>> = {
  async 'what is there is taken at once, with any time-out'(stage) {
    await stage.run('RPUSH b 1 2 3 4 5 6 7', 'ZADD z 1 x 2 y 3 w', 'SET text t');
    await stage.run('BLPOP a b 0', 'BRPOP a b 0.0001', 'BLMOVE b c LEFT RIGHT 0.001', 'BRPOPLPUSH b c 0');
    await stage.run('BLMPOP 0 2 a c RIGHT COUNT 5', 'BZPOPMIN a z 0', 'BZPOPMAX z 1', 'BZMPOP 0 2 a z MIN');
    await stage.run('BLPOP a text b 0', 'BLPOP b text 0', 'BZPOPMIN b 0', 'BRPOPLPUSH b text 0');
  },

  async 'time-outs reply with a null array'(stage) {
    const { socket } = await stage.client();
    const lines = ['BLPOP a 0.001', 'BLMOVE a b LEFT LEFT 0.01', 'BRPOPLPUSH a b 0.001', 'BZPOPMIN a 0.001'];
    for (const line of [...lines, 'BLMPOP 0.01 1 a LEFT', 'BZMPOP 0.01 1 a MAX'])
      socket.send(...wordsOf(line));
    stage.note('bytes', (await socket.bytes(6 * '*-1\r\n'.length)).toString());
  },

  async 'clients are served in their order, from the key that has something'(stage) {
    const clients: Client[] = [];
    for (const end of ['LEFT', 'RIGHT COUNT 10', 'LEFT COUNT 10', 'RIGHT'])
      clients.push(await stage.queued(`BLMPOP 0 2 a b ${end}`));
    await stage.run('RPUSH a 1 2 3 4');
    await stage.read(...clients.slice(0, 2));
    await stage.run('RPUSH b 5 6');
    await stage.read(clients[2]!);
    await stage.run('SET a text', 'RPUSH b 7 8');
    await stage.read(clients[3]!);
  },

  async 'transactions, scripts and renames wake clients, and never wait'(stage) {
    const [list, sorted] = [await stage.blocked('BRPOP a a 0'), await stage.blocked('BZPOPMAX z 0')];
    await stage.run(
      'MULTI',
      'RPUSH a gone',
      'DEL a',
      'SET a text',
      'BLPOP b 0',
      'BLMOVE b c LEFT LEFT 0',
      'EXEC',
    );
    await stage.run('MULTI', 'DEL a', 'RPUSH a 1', 'RPUSH a 2', 'EXEC');
    await stage.run("EVAL return(redis.call('ZADD','z',1.5,'x',2.5,'y')) 0");
    await stage.read(list, sorted);
    const renamed = await stage.blocked('BLPOP d 0');
    await stage.run('RENAME a d');
    await stage.read(renamed);
  },

  async 'a moved element wakes the next client, and a wrong destination leaves it'(stage) {
    const clients = [];
    for (const line of ['BRPOPLPUSH a text 0', 'BLMOVE a b LEFT LEFT 0', 'BRPOPLPUSH b c 0', 'BLPOP c 0'])
      clients.push(await stage.queued(line));
    await stage.run('SET text t', 'RPUSH a 1');
    await stage.read(...clients);
    await stage.run('EXISTS a b c');
  },

  async 'all readers of a stream get what comes after their ids'(stage) {
    await stage.run(
      'XADD s 1-1 f old',
      'XREAD BLOCK 0 STREAMS s 0',
      'XREAD BLOCK 1 STREAMS s $',
      'SET text t',
    );
    await stage.run('XREAD BLOCK 0 STREAMS s text $ $', 'XREAD BLOCK 0 STREAMS text 0');
    const readers = [];
    for (const streams of ['s $', 'none s $ 1-1', 's 5', 'none $'])
      readers.push(await stage.blocked(`XREAD COUNT 2 BLOCK 0 STREAMS ${streams}`));
    await stage.run(
      'MULTI',
      'XADD s 2 f a',
      'XADD s 3 f b',
      'XADD s 4 f c',
      'XREAD BLOCK 0 STREAMS s $',
      'EXEC',
    );
    await stage.read(...readers.slice(0, 2));
    await stage.run('XADD s 6 f d', 'XADD none 1 f e');
    await stage.read(...readers.slice(2));
  },

  async 'consumers of a group share its entries, and learn when it is gone'(stage) {
    const read = (group: string, consumer: string, id = '>'): string =>
      `XREADGROUP GROUP ${group} ${consumer} COUNT 1 BLOCK 0 STREAMS s ${id}`;
    await stage.run(
      read('g', 'a'),
      'XGROUP CREATE s g $ MKSTREAM',
      'XGROUP CREATE s h $',
      read('g', 'a', '0'),
    );
    const consumers = [];
    for (const line of [read('g', 'a'), read('g', 'b'), read('h', 'a'), read('g', 'c')])
      consumers.push(await stage.queued(line));
    await stage.run('XADD s 1 f a', 'XADD s 2 f b');
    await stage.read(...consumers.slice(0, 3));
    await stage.run('XPENDING s g', 'XGROUP DESTROY s g', read('h', 'a'));
    await stage.read(consumers[3]!);
    const last = await stage.blocked(read('h', 'a'));
    await stage.run('FLUSHDB');
    await stage.read(last);
  },

  async 'pipelined commands keep their order around a command that waits'(stage) {
    const client = await stage.blocked('RPUSH a 1', 'BLPOP a 0', 'BLPOP a 0', 'SET after 1');
    client.socket.send('RPUSH', 'a', 'x'.repeat(1 << 20));
    client.socket.send('LLEN', 'a');
    await stage.run('GET after', 'RPUSH a 2');
    await stage.read(client, client, client, client, client, client);
  },

  async 'CLIENT UNBLOCK ends the waiting, and INFO counts who waits'(stage) {
    const client = await stage.client();
    for (const reason of [[], ['ERROR']]) {
      await client.block('BLPOP a 0');
      stage.note(
        'INFO',
        /blocked_clients:\d+/.exec(textOf(await client.beside.command('INFO', 'clients')))![0],
      );
      for (const _ of ['waits', 'waits no more'])
        stage.note('UNBLOCK', await client.beside.command('CLIENT', 'UNBLOCK', client.id, ...reason));
      await stage.read(client);
    }
    await stage.run('RPUSH a 1', 'LLEN a');
  },

  async 'a connection that has ended takes nothing'(stage) {
    const clients = [];
    for (let count = 0; count < 4; count++) clients.push(await stage.blocked('BLPOP a 0', 'SET after 1'));
    const [ended, reset, killed, last] = clients as [Client, Client, Client, Client];
    ended.socket.send('PING');
    ended.socket.socket.end();
    reset.socket.socket.resetAndDestroy();
    await killed.beside.command('CLIENT', 'KILL', 'ID', killed.id);
    for (const client of [ended, reset, killed]) await client.until(/^$/);
    await ended.socket.untilClosed();
    stage.note('bytes', ended.socket.received.toString());
    await stage.run('GET after', 'RPUSH a 1 2');
    await stage.read(last);
    await stage.run('LRANGE a 0 -1');
  },

  async 'a client that ends its side at once still gets what is there'(stage) {
    await stage.run('RPUSH a 1');
    const client = await stage.client();
    client.socket.socket.end(encodeCommand('BLPOP', 'a', '0'));
    await stage.read(client);
  },
};

test.each(Object.entries(SCENES))('blocking commands behave as in Redis: %s', async (_name, scene) => {
  const expected = await Stage.play([`127.0.0.1:${redis.port}`], scene);
  const addresses = cluster.nodes.map(({ resp }) => resp);
  expect(await Stage.play(addresses, scene)).toEqual(expected);
});

test('BLPOP in a script does not block', async () => {
  const { socket, beside } = await Client.at(cluster.nodes[0]!.resp);
  expect(await socket.command('EVAL', "return type(redis.call('BLPOP', 'none', 0))", '0')).toBe('boolean');
  for (const each of [socket, beside]) each.close();
});
