/** `QUOIN.COMMIT`: retries that change the protocol, rights, fallbacks to HTTP, and malformed operations. */
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { StoreRequest } from '../../../src/api/resp/session/pending.js';
import {
  type CommitOperation,
  decodeCommitOperations,
  encodeCommitOperations,
} from '../../../src/base/encoding/commit-operations.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { Transaction } from '../../../src/client/index.js';
import { RespClient } from '../../../src/client/transport/resp-client.js';
import { ErrorReply } from '../../../src/keyspace/reply.js';
import { type OpenWay, openWay } from '../../support/bucket-ways.js';
import { countRequests } from '../../support/fakes/request-counts.js';
import { MachineStore } from '../../support/nodes/machine-store.js';
import { CLOSED_DEFAULT, userWith } from '../../support/users.js';

const [key, value] = [Buffer.from('k'), Buffer.from('v')];
const BY_RIGHT = {
  exists: { op: 'check', key, version: 0 },
  del: { op: 'delete', key, version: 5 },
  set: { op: 'put', key, version: undefined, value, ttlMs: 'keep' },
  pexpire: { op: 'touch', key, ttlMs: 300 },
  sadd: { op: 'command', key, name: 'SADD', args: [value] },
  scan: { op: 'checkRange', key, to: value, count: 2 },
} satisfies Record<string, CommitOperation>;

let open: OpenWay;
afterEach(() => open.close());

async function connectToNode(): Promise<RespClient> {
  const port = Number(open.nodes[0]!.status.self().resp.split(':')[1]);
  const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  return client;
}

async function useEachOperation(tx: Transaction): Promise<void> {
  await tx.getMany(['checked', 'absent']);
  for await (const entry of tx.entries({ prefix: 'range:' })) expect.fail(entry.key);
  await tx.increment('counter');
  tx.delete('absent');
  tx.delete('unread');
  tx.set('kept', 'v', { keepTtl: true });
  tx.set('expiring', 'v', { ttlMs: 60_000 });
  tx.list('list').push('once');
  tx.touch('list', 3_600_000);
}

test('a commit whose reply is lost is retried over HTTP with the same commands, and applied once', async () => {
  open = await openWay('the Redis protocol', {}, new MachineStore());
  const committing = open.bucket().transaction(async (tx) => {
    await useEachOperation(tx);
    for (const node of open.nodes) node.holding = true;
  });
  const { request } = await waitFor('a node has the commit', 60_000, () =>
    open.nodes.find(({ held }) => held.length > 0)?.held.pop(),
  );
  for (const node of open.nodes) node.holding = false;
  request.completion.complete(ErrorReply.of('OUTCOME_UNKNOWN', 'the leader has failed'));
  await committing;
  const retries = open.nodes
    .flatMap(({ requests }) => requests)
    .filter((each) => each.definition.isWrite && !(each instanceof StoreRequest));
  expect(retries.map(({ args }) => args)).toEqual([request.args]);
  expect(await open.bucket().list('list').slice()).toEqual(['once']);
});

test('a commit uses HTTP if it is large, exceeds the value limit, or is for an eventual bucket', async () => {
  const store = new MachineStore();
  store.create({ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 });
  const { maxValueBytes } = LIMITS;
  Object.assign(LIMITS, { maxValueBytes: 1000 });
  onTestFinished(() => void Object.assign(LIMITS, { maxValueBytes }));
  open = await openWay('the Redis protocol', {}, store);
  for (const [name, count, httpRequests] of [
    ['default', 1, 0],
    ['default', 2, 1],
    ['default', 200, 1],
    ['eventual', 1, 1],
  ] as const) {
    const write = (tx: Transaction): void => {
      for (let at = 1; at <= count; at++) tx.set(`key${at}`, Buffer.alloc(600));
    };
    expect(await countRequests(store, () => open.bucket(name).transaction(write))).toMatchObject({
      httpRequests,
      writes: 1,
    });
    expect(await open.bucket(name).get(`key${count}`)).toHaveLength(600);
  }
});

test('each operation needs ACL permission for its command, key and bucket', async () => {
  const store = new MachineStore();
  store.createTogether('other');
  const rights = Object.keys(BY_RIGHT);
  store.users = [
    CLOSED_DEFAULT,
    userWith('narrow', 'secret', 'bucket:default ~[abc] +@all'),
    ...rights.map((right) => userWith(right, 'secret', `bucket:default ~* +${right}`)),
  ];
  open = await openWay('the Redis protocol', { username: 'narrow', password: 'secret' }, store);
  const client = await connectToNode();
  const isDenied = (bucket: string, ...operations: CommitOperation[]) =>
    client.command('QUOIN.COMMIT', bucket, encodeCommitOperations(operations)).then(
      () => false,
      (error: Error) => error.message.startsWith('NOPERM'),
    );
  for (const [user, own] of Object.entries(BY_RIGHT)) {
    await client.command('AUTH', user, 'secret');
    for (const operation of Object.values(BY_RIGHT))
      expect([user, operation.op, await isDenied('default', own, operation)]).toEqual([
        user,
        operation.op,
        operation !== own,
      ]);
    expect(await isDenied('other', own)).toBe(true);
  }
  await client.command('AUTH', 'narrow', 'secret');
  for (const operation of Object.values(BY_RIGHT))
    if (operation.op !== 'checkRange') expect(await isDenied('default', operation)).toBe(true);
});

test('commit operations keep their wire format, and malformed ones are rejected without a write', async () => {
  const store = new MachineStore();
  open = await openWay('the Redis protocol', {}, store);
  const encoded = encodeCommitOperations(Object.values(BY_RIGHT));
  expect(encoded.toString('hex')).toBe(
    '00016b01 01016b06 02016b00017601 03016bac02 04016b0453414444010176 05016b017602'.replaceAll(' ', ''),
  );
  expect(decodeCommitOperations(encoded)).toEqual(Object.values(BY_RIGHT));
  const client = await connectToNode();
  await client.command('CLIENT', 'ERRORS', 'CODES');
  const encodeAfterPut = (operation: CommitOperation, length = 1) =>
    encodeCommitOperations([BY_RIGHT.set, ...Array.from({ length }, () => operation)]);
  for (const [bytes, code] of [
    [Buffer.alloc(0), 'WRONG_ARGUMENTS'],
    [Buffer.from([9, 0]), 'WRONG_ARGUMENTS'],
    [encoded.subarray(0, -1), 'WRONG_ARGUMENTS'],
    [encodeAfterPut({ ...BY_RIGHT.sadd, name: 'FLUSHALL' }), 'UNKNOWN_COMMAND'],
    [encodeAfterPut({ ...BY_RIGHT.sadd, name: 'SUNIONSTORE' }), 'WRONG_ARGUMENTS'],
    [encodeAfterPut(BY_RIGHT.exists, LIMITS.maxPostedOperations), 'REQUEST_TOO_LARGE'],
    [encodeAfterPut({ ...BY_RIGHT.scan, count: LIMITS.maxPostedOperations }, 2), 'REQUEST_TOO_LARGE'],
    [
      encodeAfterPut({ ...BY_RIGHT.set, value: Buffer.alloc(LIMITS.maxPipelinedValueBytes) }),
      'REQUEST_TOO_LARGE',
    ],
  ] as const)
    await expect(client.command('QUOIN.COMMIT', 'default', bytes)).rejects.toThrow(`[${code}]`);
  expect(await open.bucket().has(key)).toBe(false);
});
