/** The client metrics that `/metrics` reports for each server. */

import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { METRICS } from '../../../src/api/http/metrics/index.js';
import { type RunningRespServer, startRespServer } from '../../../src/api/resp/server.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { RespClient } from '../../support/resp-client.js';
import { clientOf, type GrpcServer, call as grpcCall, startGrpcServer } from '../grpc/grpc-fixture.js';
import { call, KEY, node, openServerForEachTest } from './http-fixture.js';

openServerForEachTest();

let resp: RunningRespServer;
let grpc: GrpcServer;

beforeEach(async () => {
  resp = await startRespServer({ node, address: '127.0.0.1:0' });
  grpc = await startGrpcServer(() => node);
});
afterEach(async () => {
  await resp.close();
  await grpc.close();
});

/** The samples of a metric by their labels, without the node's. */
async function samplesOf(name: string): Promise<Readonly<Record<string, number>>> {
  const text = await (await call('GET', '/metrics')).text();
  const lines = text.matchAll(new RegExp(`^${name}(?:\\{(.*)\\})? (\\S+)$`, 'gm'));
  return Object.fromEntries(
    [...lines].map(([, labels = '', value]) => [labels.replace(/,?node="n1"/, ''), Number(value)]),
  );
}

test('requests, errors and connections of all servers are counted alike', async () => {
  const redis = await RespClient.open(splitAddress(resp.address).port);
  await redis.call('SET', 'a', '1');
  await redis.call('GET', 'a');
  await redis.call('GET', 'a');
  await redis.call('PING');
  await redis.call('INCR', 'a', 'b');
  await call('PUT', KEY, { body: 'v' });
  await call('GET', `${KEY}-that-is-absent`);
  await call('GET', '/v1/kv/no-such-bucket/key');
  const kv = clientOf('quoin.v1.KV', grpc.address);
  await grpcCall(kv, 'Insert', { key: Buffer.from('k'), value: Buffer.from('v') });
  await expect(grpcCall(kv, 'Get', { bucket: 'no-such-bucket' })).rejects.toThrow();

  expect(await samplesOf('quoin_client_request_duration_seconds_count')).toEqual({
    'server="embedded",kind="read"': 0,
    'server="embedded",kind="write"': 0,
    'server="resp",kind="read"': 2,
    'server="resp",kind="write"': 1,
    'server="http",kind="read"': 2,
    'server="http",kind="write"': 1,
    'server="grpc",kind="read"': 1,
    'server="grpc",kind="write"': 1,
  });
  expect(await samplesOf('quoin_client_errors_total')).toEqual({
    'server="resp",code="WRONG_ARGUMENTS",cause="request"': 1,
    'server="http",code="UNKNOWN_BUCKET",cause="request"': 1,
    'server="grpc",code="UNKNOWN_BUCKET",cause="request"': 1,
  });
  const open = await samplesOf('quoin_client_connections');
  expect(open['server="resp"']).toBe(1);
  expect(open['server="http"']).toBeGreaterThan(0);
  redis.close();
  kv.close();
});

describe('waiting that a client asks for', () => {
  const countTimed = (): number =>
    node.status.traffic.http.reads.count + node.status.traffic.http.writes.count;

  test.each([
    ['POST', '/v1/commands/default/ready?wait=20ms', '["BLPOP", "jobs", 0]', 0],
    ['POST', '/v1/locks/default?key=gate&wait=20ms', null, 0],
    ['POST', '/v1/locks/default?key=gate', null, 1],
    ['GET', '/v1/changed/default?wait=20ms', null, 0],
    ['GET', '/v1/changed/default', null, 1],
    ['GET', '/v1/watch/default?wait=20ms', null, 0],
  ])('decides whether %s %s counts as latency', async (method, path, body, count) => {
    const response = await call(method, path, { body });
    expect(response.status, await response.text()).toBe(200);
    expect(countTimed()).toBe(count);
  });

  test.each(['BLPOP jobs 0.4', 'WAIT 9 400'])('keeps %s out of the slow log', async (line) => {
    const redis = await RespClient.open(splitAddress(resp.address).port);
    vi.spyOn(node.data, 'waitForReplicas').mockImplementation((_slot, _count, waitMs) => sleep(waitMs, 0));
    await redis.call('CONFIG', 'SET', 'slowlog-log-slower-than', '390000');
    await redis.call('SLOWLOG', 'RESET');
    await redis.call(...line.split(' '));
    expect(await redis.call('SLOWLOG', 'LEN')).toBe(0);
    redis.close();
  });
});

test('a histogram counts a request in each bucket whose bound is above its duration', async () => {
  node.status.traffic.resp.writes.add(0.3);
  node.status.traffic.resp.writes.add(1.5);
  const buckets = await samplesOf('quoin_client_request_duration_seconds_bucket');
  const ofWrites = (le: string): number | undefined => buckets[`server="resp",kind="write",le="${le}"`];
  expect(['0.00025', '0.0005', '0.001', '0.002', '16.384', '+Inf'].map(ofWrites)).toEqual([0, 1, 1, 2, 2, 2]);
  expect(await samplesOf('quoin_client_request_duration_seconds_sum')).toMatchObject({
    'server="resp",kind="write"': 0.0018,
  });
});

test('each metric of the list is there, with the labels that the list says', async () => {
  await call('GET', KEY);
  const text = await (await call('GET', '/metrics')).text();
  for (const { name, type, help, labels = [] } of METRICS) {
    expect(text).toContain(`# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`);
    const samples = text.matchAll(new RegExp(`^${name}(?:_bucket|_sum|_count)?\\{(.*)\\} `, 'gm'));
    const found = [...samples]
      .flatMap(([, pairs = '']) => [...pairs.matchAll(/(\w+)="/g)])
      .map(([, label]) => label);
    const unknown = found.filter((label = '') => !['node', 'le', ...labels].includes(label));
    expect([name, unknown]).toEqual([name, []]);
  }
});
