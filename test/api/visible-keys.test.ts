/** A user sees only the names of keys that it may read: in listings, cursors, errors and logs, over every protocol. */
import { type ClientReadableStream, Metadata } from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startHttpServer } from '../../src/api/http/index.js';
import { encodeCommitOperations } from '../../src/base/encoding/commit-operations.js';
import { computeSlot } from '../../src/base/slots.js';
import { ErrorReply } from '../../src/keyspace/reply.js';
import { FakeStore } from '../support/fake-store.js';
import { FakeNode } from '../support/fakes/fake-node.js';
import { RespError } from '../support/resp-socket.js';
import { ADMINISTRATOR, CLOSED_DEFAULT, userWith } from '../support/users.js';
import { clientOf, startGrpcServer } from './grpc/grpc-fixture.js';
import { openServer } from './resp/test-server.js';

const OWN = ['app:1', 'app:2', 'app:3:public', 'config', 'm:1:public', 'shared:1', 'z:public'];
/** They lie before, between and after the others, and fill more than one read of the store. */
const HIDDEN = [
  ...['a-secret', 'app;secret', 'config-secret', 'inbox:secret', 'zz-secret'],
  ...Array.from({ length: 1100 }, (_, number) => `m:${number}:secret`),
];
const RULES = {
  narrow:
    '~app:* ~config ~m:*:public %W~inbox:* &app:* &__keyspace* +@all (%R~shared:* ~z:*) (~* bucket:other)',
  app: '~app:* +@all',
  suffix: '~*:public +@all',
  blind: '+@all',
  reader: '%R~* &* +@all',
  tenant: '~* &* +@all bucket:default',
};
type User = keyof typeof RULES;
const VISIBLE: Record<User, readonly string[]> = {
  narrow: OWN,
  app: OWN.filter((key) => key.startsWith('app:')),
  suffix: OWN.filter((key) => key.endsWith(':public')),
  blind: [],
  reader: [...OWN, ...HIDDEN].sort(),
  tenant: [...OWN, ...HIDDEN].sort(),
};
const RESTRICTED = ['narrow', 'app', 'suffix', 'blind'] as const;

interface Page {
  readonly keys?: readonly string[];
  readonly entries?: readonly { readonly key: string }[];
  readonly cursor: string | null;
}

async function open(keys: 'together' | 'spread' = 'together') {
  const node = new FakeNode({ store: new FakeStore(keys === 'spread' ? { keys } : {}) });
  const { connect } = await openServer({}, node);
  const writer = await connect();
  writer.write(VISIBLE.reader.map((key) => `SET ${key} v\r\n`).join(''));
  await writer.replies(VISIBLE.reader.length);
  const users = Object.entries(RULES).map(([name, rules]) => userWith(name, 'pass', rules));
  node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT, ...users];
  const http = await startHttpServer({ node, address: '127.0.0.1:0', warnings: () => ['a warning'] });
  onTestFinished(() => http.close());
  const request = (user: string | undefined, path: string, body?: unknown) =>
    fetch(`http://${http.address}${path}`, {
      headers: { ...(user && { authorization: `Bearer ${user}.pass` }), 'content-type': 'application/json' },
      ...(body !== undefined && { method: 'POST', body: JSON.stringify(body) }),
    });
  return {
    node,
    request,
    logIn: async (user: User) => {
      const client = await connect();
      await client.command('AUTH', user, 'pass');
      return client;
    },
    readPages: async (user: User, path: string): Promise<Page[]> => {
      const pages: Page[] = [];
      for (let cursor: string | null = ''; cursor !== null; cursor = pages.at(-1)!.cursor) {
        const response = await request(user, cursor === '' ? path : `${path}&cursor=${cursor}`);
        expect(response.status).toBe(200);
        pages.push((await response.json()) as Page);
      }
      return pages;
    },
  };
}

const sorted = (keys: unknown): string[] => (keys as string[]).toSorted();
const listNames = ({ keys, entries = [] }: Page): readonly string[] => keys ?? entries.map(({ key }) => key);

describe.each(['together', 'spread'] as const)('in a bucket whose keys are %s', (keys) => {
  test('SCAN, KEYS, RANDOMKEY and GETKEYSINSLOT return the keys that the user may read', async () => {
    const { logIn } = await open(keys);
    for (const user of [...RESTRICTED, 'reader'] as const) {
      const client = await logIn(user);
      const scanAll = async (...options: string[]): Promise<string[]> => {
        const found: string[] = [];
        let cursor = '0';
        do {
          const page = (await client.command('SCAN', cursor, 'COUNT', '400', ...options)) as [
            string,
            string[],
          ];
          found.push(...page[1]);
          [cursor] = page;
        } while (cursor !== '0');
        return found.sort();
      };
      const visible = VISIBLE[user];
      expect(await scanAll()).toEqual(visible);
      expect(await scanAll('MATCH', 'x', 'MATCH', '*:1*')).toEqual(
        visible.filter((key) => key.includes(':1')),
      );
      expect(sorted(await client.command('KEYS', '*'))).toEqual(visible);
      for (let draw = 0; draw < 5; draw++)
        expect(user === 'blind' ? [null] : visible).toContain(await client.command('RANDOMKEY'));
      for (const key of ['app:1', 'a-secret']) {
        const slot = String(computeSlot(Buffer.from(key)));
        const inSlot = (await client.command('CLUSTER', 'GETKEYSINSLOT', slot, '10')) as string[];
        expect(inSlot.includes(key)).toBe(visible.includes(key));
      }
    }
  });

  test('pages of HTTP have each visible key once, within their limit', async () => {
    const { readPages } = await open(keys);
    for (const user of RESTRICTED)
      for (const prefix of ['', 'app', 'app:3', 'm:1', 'inbox:']) {
        const pages = await readPages(user, `/v1/kv/default?limit=2&prefix=${prefix}`);
        expect(sorted(pages.flatMap(listNames))).toEqual(
          VISIBLE[user].filter((key) => key.startsWith(prefix)),
        );
        expect(pages.filter((page) => listNames(page).length > 2)).toEqual([]);
      }
  });

  test('ordered pages of HTTP are full, and their cursors name only visible keys', async () => {
    const { readPages } = await open(keys);
    for (const user of ['narrow', 'app', 'suffix'] as const)
      for (const options of ['', '&reverse=true', '&keysOnly=true']) {
        if (user === 'narrow' && !options.includes('keysOnly')) continue;
        const pages = await readPages(user, `/v1/entries/default?limit=1${options}`);
        const expected = options.includes('reverse') ? VISIBLE[user].toReversed() : VISIBLE[user];
        expect(pages.map(listNames)).toEqual(expected.map((key) => [key]));
        const cursors = pages.flatMap(({ cursor }) => cursor ?? []);
        expect(cursors.map((cursor) => Buffer.from(cursor, 'base64url').toString())).toEqual(
          expected.slice(1),
        );
      }
    const backwards = await readPages(
      'narrow',
      '/v1/entries/default?limit=3&keysOnly=true&reverse=true&to=z',
    );
    expect(backwards.flatMap(listNames)).toEqual(OWN.slice(0, -1).reverse());
  });
});

test('an ordered listing is rejected if the user may read no key with its prefix', async () => {
  const { request, readPages } = await open();
  for (const query of ['prefix=inbox:', 'prefix=inbox:&keysOnly=true', 'prefix=absent:'])
    expect((await request('app', `/v1/entries/default?${query}`)).status).toBe(403);
  expect((await readPages('app', '/v1/entries/default?prefix=a&from=app;')).map(listNames)).toEqual([[]]);
});

test('RANDOMKEY chooses each of the few keys of a user', async () => {
  const client = await (await open()).logIn('app');
  const drawn = new Set<unknown>();
  for (let draw = 0; draw < 200 && drawn.size < 3; draw++) drawn.add(await client.command('RANDOMKEY'));
  expect(sorted([...drawn])).toEqual(VISIBLE.app);
});

test('the store is not asked to search for a text that hidden keys may match', async () => {
  const { node, logIn, request } = await open();
  const searches: string[] = [];
  const submit = node.data.submit.bind(node.data);
  node.data.submit = (call) => {
    searches.push(String(call.definition.name === 'scan' ? call.args.at(-1) : call.args[1]));
    submit(call);
  };
  await (await logIn('narrow')).command('SCAN', '0', 'MATCH', 'm:7:s*');
  await request('narrow', '/v1/kv/default?prefix=m:7:s&limit=1');
  expect(new Set(searches)).toEqual(new Set(['*', 'm:']));
});

test('the streams of gRPC have the keys that the user may read', async () => {
  const { node } = await open();
  const server = await startGrpcServer(() => node);
  const kv = clientOf('quoin.v1.KV', server.address);
  onTestFinished(async () => {
    kv.close();
    await server.close();
  });
  for (const user of ['app', 'suffix'] as const)
    for (const method of ['Scan', 'Range']) {
      const metadata = new Metadata();
      metadata.set('authorization', `Bearer ${user}.pass`);
      const start = kv[method] as (request: object, metadata: Metadata) => ClientReadableStream<Page>;
      const pages: Page[] = await start.call(kv, {}, metadata).toArray();
      expect(sorted(pages.flatMap(listNames).map(String))).toEqual(VISIBLE[user]);
    }
});

test('a transaction filters SCAN and KEYS, and rejects RANDOMKEY', async () => {
  const client = await (await open()).logIn('app');
  client.write(
    'MULTI\r\nPING\r\nKEYS *\r\nSET app:1 v\r\nSCAN 0 COUNT 5000\r\nEXEC\r\nMULTI\r\nRANDOMKEY\r\n',
  );
  const replies = await client.replies(8);
  const [, listed, , [, scanned]] = replies[5] as [string, string[], string, [string, string[]]];
  expect([sorted(listed), sorted(scanned)]).toEqual([VISIBLE.app, VISIBLE.app]);
  expect(replies[7]).toMatchObject({ message: expect.stringMatching(/^NOPERM .*outside of MULTI/) });
});

test('a script lists keys only for a user that may read all', async () => {
  const { logIn } = await open();
  const [narrow, reader] = [await logIn('narrow'), await logIn('reader')];
  for (const call of ["'scan', 0", "'keys', '*'", "'randomkey'"]) {
    const words = ['EVAL_RO', `return redis.call(${call})`, '0'];
    expect(await narrow.command(...words)).toMatchObject({ message: expect.stringContaining("can't run") });
    expect(await reader.command(...words)).not.toBeInstanceOf(RespError);
  }
  expect(await narrow.command('EVAL', "return redis.call('pubsub', 'channels')", '0')).toMatchObject({
    message: expect.stringContaining("can't run"),
  });
  expect(await narrow.command('EVAL', "return redis.call('get', KEYS[1])", '1', 'app:1')).toBe('v');
});

test('a range check counts the keys that the user lists, or is rejected', async () => {
  const { request, logIn } = await open();
  for (const [user, from, to, count, outcome] of [
    ['app', '', '', 3, 'met'],
    ['app', '', '', 4, 'failed'],
    ['app', 'app:2', 'zz', 2, 'met'],
    ['app', 'inbox:', 'inbox;', 0, 'met'],
    ['app', 'inbox:', 'inbox;', 1, 'failed'],
    ['narrow', 'app:', 'app;', 3, 'met'],
    ['narrow', 'app:', 'd', 4, 'denied'],
    ['suffix', 'm:', 'm:5', 1, 'denied'],
    ['reader', 'inbox:', 'inbox;', 1, 'met'],
  ] as const) {
    const response = await request(user, '/v1/kv/default', [{ op: 'checkRange', from, to, count }]);
    expect(response.status, `${user} ${from}`).toBe({ met: 200, failed: 412, denied: 403 }[outcome]);
    const commit = encodeCommitOperations([
      { op: 'checkRange', key: Buffer.from(from), to: Buffer.from(to), count },
    ]);
    const reply = await (await logIn(user)).command('QUOIN.COMMIT', 'default', commit);
    expect(reply).toEqual({ met: 1, failed: 0, denied: expect.any(RespError) }[outcome]);
  }
});

test('an error about damage that a listing meets names only a visible key', async () => {
  const { node, logIn, request } = await open();
  const client = await logIn('app');
  for (const [key, shown] of [
    ['a-secret', '(redacted)'],
    ['app:1', '"app:1"'],
  ]) {
    node.data.submit = ({ completion }) =>
      completion.complete(ErrorReply.of('VALUE_DAMAGED', `the record of key "${key}" is damaged`));
    const detail = `the record of key ${shown} is damaged`;
    for (const line of ['SCAN 0', 'KEYS *', 'RANDOMKEY', 'CLUSTER GETKEYSINSLOT 1 1'])
      expect(await client.command(...line.split(' '))).toMatchObject({
        message: expect.stringContaining(detail),
      });
    for (const path of ['/v1/kv/default', '/v1/entries/default', '/v1/big-keys/default'])
      expect(await (await request('app', path)).json()).toMatchObject({ detail });
  }
});

test('PUBSUB CHANNELS leaves out the channels of others and of hidden keys', async () => {
  const { logIn } = await open();
  const channels = ['__keyspace@0__:a-secret', '__keyspace@0__:app:1', 'app:news', 'secret'];
  const subscriber = await logIn('reader');
  for (const channel of channels) await subscriber.command('SUBSCRIBE', channel);
  const list = async (user: User) => sorted(await (await logIn(user)).command('PUBSUB', 'CHANNELS'));
  expect(await list('narrow')).toEqual(['__keyspace@0__:app:1', 'app:news']);
  expect(await list('reader')).toEqual(channels);
});

test('the slow log hides a keyspace channel from a user that may not read all buckets', async () => {
  const { logIn } = await open();
  const [reader, tenant] = [await logIn('reader'), await logIn('tenant')];
  await reader.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
  // The tenant may see slow writes of its own bucket, so this key has a name that none of those has.
  await reader.command('PUBSUB', 'NUMSUB', 'news', '__keyspace@1__:foreign');
  await reader.command('PUBLISH', 'weather', 'rain');
  const entries = JSON.stringify(await tenant.command('SLOWLOG', 'GET'));
  expect(entries).toContain('weather');
  expect(entries).not.toContain('foreign');
  expect(JSON.stringify(await reader.command('SLOWLOG', 'GET'))).toContain('foreign');
});

test('ACL LOG and the slow log hide the keys that other users have named', async () => {
  const { logIn } = await open();
  const [app, blind, reader] = [await logIn('app'), await logIn('blind'), await logIn('reader')];
  await reader.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
  await reader.command('GET', 'a-secret');
  await blind.command('GET', 'zz-secret');
  await app.command('GET', 'config');
  for (const words of [
    ['ACL', 'LOG'],
    ['SLOWLOG', 'GET'],
  ]) {
    expect(JSON.stringify(await app.command(...words))).not.toContain('secret');
    expect(JSON.stringify(await reader.command(...words))).toContain('secret');
  }
  expect(JSON.stringify(await app.command('ACL', 'LOG'))).toContain('config');
});

test('/readyz?verbose has warnings only after a login, and its status for all', async () => {
  const { node, request } = await open();
  const read = async (user?: string, path = '/readyz?verbose') => {
    const response = await request(user, path);
    return [response.status, ((await response.json()) as { warnings?: unknown }).warnings];
  };
  expect(await read()).toEqual([200, undefined]);
  expect(await read('blind')).toEqual([200, ['a warning']]);
  expect(await read('nobody')).toEqual([401, undefined]);
  expect(await read('nobody', '/readyz')).toEqual([200, undefined]);
  node.leaders.clear();
  expect(await read()).toEqual([503, undefined]);
  expect(await read('blind')).toEqual([503, ['a warning']]);
  node.store.users = undefined;
  expect(await read()).toEqual([503, ['a warning']]);
});
