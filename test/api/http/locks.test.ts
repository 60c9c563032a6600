/** Locks over HTTP, and writes guarded by fencing tokens. */
import { beforeEach, expect, test } from 'vitest';
import { call, expectProblem, node, openServerForEachTest } from './http-fixture.js';

interface Place {
  readonly token: number;
  readonly held: boolean;
}

openServerForEachTest();
beforeEach(() => {
  const bucket = { ...node.store.bucket('default'), slot: 77 };
  node.store.drop('default');
  node.store.add(bucket);
});

async function take(query: string): Promise<Place> {
  const response = await call('POST', `/v1/locks/default?key=gate&${query}`);
  expect(response.status).toBe(200);
  return (await response.json()) as Place;
}

test('a released lock goes to the next waiter, and its old token gets LOCK_LOST', async () => {
  const holder = await take('ttl=30s');
  const next = await take('');
  expect([holder.held, next.held]).toEqual([true, false]);
  const waiting = take(`token=${next.token}&wait=20s`);
  expect((await call('DELETE', `/v1/locks/default?key=gate&token=${holder.token}`)).status).toBe(204);
  expect(await waiting).toEqual({ token: next.token, held: true });
  await expectProblem(
    await call('POST', `/v1/locks/default?key=gate&token=${holder.token}`),
    409,
    'LOCK_LOST',
  );
  await expectProblem(
    await call('DELETE', `/v1/locks/default?key=gate&token=${holder.token}`),
    409,
    'LOCK_LOST',
  );
});

test('a lock request passes its session and sequence number to the node', async () => {
  const headers = { 'quoin-session': '0123456789abcdef', 'quoin-sequence': '7' };
  node.recording = true;
  await call('POST', '/v1/locks/default?key=gate', { headers });
  expect(node.requests[0]?.session).toMatchObject({ sequence: 7 });
});

test('writes with a fencing token are accepted only while it holds the lock', async () => {
  const { token } = await take('');
  const send = async (under: number): Promise<number[]> => {
    const list = JSON.stringify([{ op: 'put', key: 'list', value: 'x' }]);
    const responses = [
      await call('PUT', `/v1/kv/default/key?token=${under}`, { body: 'x' }),
      await call('PUT', `/v1/kv/default/key?token=${under}`, { body: 'y', headers: { 'if-match': '"1"' } }),
      await call('DELETE', `/v1/kv/default/key?token=${under}`),
      await call('POST', `/v1/kv/default?token=${under}`, { body: list }),
    ];
    return responses.map(({ status }) => status);
  };
  expect(await send(token)).toEqual([204, 412, 204, 200]);
  await call('DELETE', `/v1/locks/default?key=gate&token=${token}`);
  expect(await send(token)).toEqual([409, 409, 409, 409]);
});

test.each([
  'POST /v1/locks/default',
  'POST /v1/locks/default?key=gate&ttl=5',
  'POST /v1/locks/default?key=gate&ttl=2h',
  'POST /v1/locks/default?key=gate&wait=5m',
  'POST /v1/locks/default?key=gate&token=x',
  'DELETE /v1/locks/default?key=gate',
  'PUT /v1/kv/default/key?token=0',
])('%s is refused', async (request) => {
  const [method = '', path = ''] = request.split(' ');
  await expectProblem(await call(method, path), 400, 'WRONG_ARGUMENTS');
});

test('a bucket that cannot check tokens refuses them', async () => {
  node.store.create({ name: 'spread', replication: 'raft', engine: 'memory', ttlMs: 0 });
  for (const [method, path] of [
    ['PUT', '/v1/kv/spread/key?token=1'],
    ['DELETE', '/v1/kv/spread/key?token=1'],
    ['POST', '/v1/kv/spread?token=1'],
  ] as const)
    await expectProblem(
      await call(method, path, method === 'POST' ? { body: '[]' } : {}),
      501,
      'NOT_SUPPORTED',
    );
});
