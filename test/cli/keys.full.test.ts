/** `get`, `put`, `del` and `scan`, over HTTP and where only the Redis port can be reached. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type HttpServer, startHttpServer } from '../../src/api/http/index.js';
import { type RunningRespServer, startRespServer } from '../../src/api/resp/server.js';
import { LIMITS } from '../../src/base/limits.js';
import { splitAddress } from '../../src/base/network/address.js';
import { RespClient } from '../../src/client/transport/resp-client.js';
import { createFakeCluster, FakeNode, setAddresses } from '../support/fakes/fake-node.js';
import { useLoopTime } from '../support/fakes/loop-time.js';
import { expectFailure, quoin } from './memory-io.js';

/** Nothing listens there. */
const NOWHERE = '127.0.0.1:1';

describe.each([
  ['HTTP', true],
  ['the Redis protocol alone', false],
])('a command on keys over %s', (_protocol, hasHttp) => {
  let node: FakeNode;
  let resp: RunningRespServer;
  let http: HttpServer | undefined;
  let environment: Record<string, string>;
  const call = (...argv: string[]) => quoin(argv, environment);

  beforeEach(async () => {
    node = new FakeNode();
    resp = await startRespServer({ node, address: '127.0.0.1:0' });
    http = hasHttp ? await startHttpServer({ node, address: '127.0.0.1:0' }) : undefined;
    setAddresses([node], [resp.address], [http?.address ?? NOWHERE]);
    environment = { QUOIN_URL: `redis://${resp.address}` };
  });

  afterEach(async () => {
    await Promise.all([resp.close(), http?.close()]);
  });

  test('puts, gets and deletes a key', async () => {
    expect(await call('put', 'greeting', 'hello')).toMatchObject({ code: 0, out: 'OK\n', err: '' });
    expect(await call('get', 'greeting')).toMatchObject({ code: 0, out: 'hello\n' });
    expect(await call('get', 'greeting', '--raw')).toMatchObject({ code: 0, out: 'hello' });
    expect(await call('get', 'greeting', '--json')).toMatchObject({
      code: 0,
      out: '{"key":"greeting","found":true,"value":"hello"}\n',
    });
    expect(await call('del', 'greeting', 'absent')).toMatchObject({ code: 0, out: '1\n' });
    expect(await call('del', 'greeting', '--json')).toMatchObject({ code: 0, out: '{"deleted":0}\n' });
  });

  test('fails for a key that is not there', async () => {
    expectFailure(await call('get', 'absent'), 1, 'NOT_FOUND');
    const json = await call('get', 'absent', '--json');
    expect([json.code, JSON.parse(json.err)]).toEqual([1, expect.objectContaining({ error: 'NOT_FOUND' })]);
    expect(JSON.parse(json.out)).toEqual({ key: 'absent', found: false, value: null });
  });

  test('round-trips any bytes from stdin', async () => {
    const bytes = Buffer.from([0, 255, 13, 10, 128, 0, 36]);
    expect((await quoin(['put', 'blob', '-'], environment, bytes)).code).toBe(0);
    expect((await call('get', 'blob', '--raw')).outBytes).toEqual(bytes);
    expect(JSON.parse((await call('get', 'blob', '--json')).out)).toEqual({
      key: 'blob',
      found: true,
      value: { base64: bytes.toString('base64') },
    });
  });

  test('puts a value that looks like an option', async () => {
    expect((await call('put', 'number', '--', '-5')).code).toBe(0);
    expect((await call('get', 'number')).out).toBe('-5\n');
  });

  test('puts with a time to live and on a condition', async () => {
    await call('put', 'a', '1', '--ttl', '90s');
    const expiresAtMs = node.store.keyspace().get(Buffer.from('a'))?.expiresAtMs ?? 0;
    expect(expiresAtMs).toBeGreaterThan(Date.now());
    expectFailure(await call('put', 'a', '2', '--if-absent'), 1, 'CONDITION_FAILED');
    expectFailure(await call('put', 'b', '2', '--if-present'), 1, 'CONDITION_FAILED');
    expect((await call('put', 'a', '3', '--if-present', '--json')).out).toBe('{"key":"a","written":true}\n');
  });

  test('scans keys with a prefix that holds pattern characters', async () => {
    for (const key of ['a*1', 'a*2', 'ab1', '[x]', '\\y']) await call('put', key, 'v');
    const lines = async (...argv: string[]) => (await call('scan', ...argv)).out.trimEnd().split('\n').sort();
    expect(await lines('a*')).toEqual(['a*1', 'a*2']);
    expect(await lines('[x')).toEqual(['[x]']);
    expect(await lines('\\')).toEqual(['\\y']);
    expect(await lines()).toHaveLength(5);
    expect(await lines('--limit', '2')).toHaveLength(2);
    expect((JSON.parse((await call('scan', 'a*', '--json')).out) as string[]).sort()).toEqual(['a*1', 'a*2']);
    expect((await call('scan', 'none', '--json')).out).toBe('[]\n');
  });

  test('scans keys in order, with their values, where there is HTTP', async () => {
    if (!hasHttp) {
      expectFailure(await call('scan', '--reverse'), 1, 'NOT_SUPPORTED');
      return;
    }
    for (const key of ['d', 'b', 'a', 'c', 'two\nlines']) await call('put', key, `value ${key}`);
    const scan = async (...argv: string[]) => (await call('scan', ...argv)).out;
    expect(await scan('--from', 'b', '--to', 'd')).toBe('b\nc\n');
    expect(await scan('--reverse', '--limit', '2')).toBe('"two\\nlines"\nd\n');
    expect(await scan('--values', '--to', 'c')).toBe('a\tvalue a\nb\tvalue b\n');
    expect(await scan('two', '--values')).toBe('"two\\nlines"\t"value two\\nlines"\n');
    expect(JSON.parse(await scan('--reverse', '--json', '--to', 'c'))).toEqual(['b', 'a']);
    expect(JSON.parse(await scan('a', '--values', '--json'))).toEqual([
      { key: 'a', value: 'value a', version: expect.any(Number) },
    ]);
  });

  test('uses the bucket of --bucket or of the URL', async () => {
    await node.admin.buckets.create({ name: 'other', replication: 'raft', engine: 'lmdb', ttlMs: 0 });
    await call('put', 'a', 'in other', '--bucket', 'other');
    expectFailure(await call('get', 'a'), 1, 'NOT_FOUND');
    const url = `${environment.QUOIN_URL}/other`;
    expect((await call('get', 'a', '--url', url)).out).toBe('in other\n');
    // The number that SELECT takes.
    expect((await call('get', 'a', '--bucket', '1')).out).toBe('in other\n');
    expectFailure(await call('get', 'a', '--bucket', 'nowhere'), 1, 'UNKNOWN_BUCKET');
  });

  test('passes on the server’s errors with their codes', async () => {
    useLoopTime();
    node.phase = { phase: 'starting', reason: 'reading the log' };
    expectFailure(await call('get', 'a', '--timeout', '500ms'), 1, 'STARTING');
  });

  test('prints the codes that the documentation promises', async () => {
    expectFailure(await call('get', 'k'.repeat(LIMITS.maxKeyBytes + 1)), 1, 'KEY_TOO_LARGE');
  });

  test('takes and gives keys of any bytes in base64', async () => {
    const key = Buffer.from([0, 255, 10]).toString('base64');
    expect((await call('put', key, 'v', '--base64')).code).toBe(0);
    expect((await call('get', key, '--base64')).out).toBe('v\n');
    expect((await call('scan', '--base64')).out).toBe(`${key}\n`);
    expect((await call('scan')).out).toBe('"\\x00\\xff\\x0a"\n');
    expect(JSON.parse((await call('scan', '--json')).out)).toEqual([{ base64: key }]);
    expect((await call('del', key, '--base64')).out).toBe('1\n');
    expectFailure(await call('get', 'no base64!', '--base64'), 2, 'USAGE');
    // Node.js decodes an argument that is not UTF-8 like this.
    expectFailure(await call('get', 'caf\uFFFD'), 2, 'USAGE');
  });

  test('quotes keys that would break their line', async () => {
    for (const key of ['two\nlines', 'plain "text"', 'naïve']) await call('put', key, 'v');
    expect((await call('scan')).out.trimEnd().split('\n').sort()).toEqual([
      '"two\\nlines"',
      'naïve',
      'plain "text"',
    ]);
  });
});

describe('where only the Redis ports can be reached', () => {
  let nodes: FakeNode[];
  let servers: RunningRespServer[];
  const url = (index: number): string => `redis://${servers[index]!.address}`;
  const call = (...argv: string[]) => quoin(argv, { QUOIN_URL: url(0) });

  beforeEach(async () => {
    nodes = createFakeCluster(3);
    servers = await Promise.all(nodes.map((node) => startRespServer({ node, address: '127.0.0.1:0' })));
    const addresses = servers.map(({ address }) => address);
    setAddresses(nodes, addresses, [NOWHERE, NOWHERE, NOWHERE]);
  });

  afterEach(async () => {
    await Promise.all(servers.map((server) => server.close()));
  });

  test('follows redirections, and finds the keys of all nodes that redirect', async () => {
    for (let number = 0; number < 30; number++) await call('put', `key:${number}`, 'v');
    for (const [index] of nodes.entries()) {
      const client = await RespClient.connect({ ...splitAddress(servers[index]!.address), timeoutMs: 5000 });
      await client.command('CONFIG', 'SET', 'cluster-redirects', 'yes');
      client.close();
    }
    for (let number = 0; number < 30; number++) expect((await call('get', `key:${number}`)).out).toBe('v\n');
    expect((await call('scan')).out.trimEnd().split('\n')).toHaveLength(30);
  });

  test('tries the next node after a rejection, and never resends a write with an unknown outcome', async () => {
    useLoopTime();
    nodes[0]!.phase = { phase: 'stopping', reason: 'the node is stopping' };
    expect((await call('put', 'a', '1')).out).toBe('OK\n');
    nodes[0]!.phase = { phase: 'serving', reason: 'serving' };
    for (const node of nodes) {
      node.recording = true;
      node.holding = true;
    }
    expectFailure(await call('put', 'a', '2', '--timeout', '1s'), 1, 'OUTCOME_UNKNOWN');
    expect(nodes.flatMap(({ requests }) => requests)).toHaveLength(1);
  });

  test('rejects --ttl 0, and says that it needs the HTTP ports', async () => {
    const refused = await call('put', 'a', '1', '--ttl', '0');
    expectFailure(refused, 1, 'NOT_SUPPORTED');
    expect(refused.err).toContain('HTTP ports');
  });

  test('never speaks to another cluster that listens where a node reports its HTTP server', async () => {
    const other = new FakeNode();
    other.clusterId = 'another-cluster';
    const http = await startHttpServer({ node: other, address: '127.0.0.1:0' });
    try {
      const addresses = servers.map(({ address }) => address);
      setAddresses(nodes, addresses, [http.address, http.address, http.address]);
      await call('put', 'a', 'mine');
      expect(nodes[0]!.store.keyspace().get(Buffer.from('a'))?.value.toString()).toBe('mine');
      expect(other.store.keyspace().get(Buffer.from('a'))).toBeUndefined();
      const refused = await call('bucket', 'list');
      expectFailure(refused, 1, 'UNREACHABLE');
      expect(refused.err).toContain('name it with --url http://');
    } finally {
      await http.close();
    }
  });
});
