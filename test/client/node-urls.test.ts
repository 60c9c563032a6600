/** One address, such as that of QUOIN_URL, for `connect` and for the command line. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type HttpServer, startHttpServer } from '../../src/api/http/index.js';
import { type RunningRespServer, startRespServer } from '../../src/api/resp/server.js';
import { readNodeUrls } from '../../src/client/discovery/node-urls.js';
import { type Client, connect } from '../../src/client/index.js';
import { quoin } from '../cli/memory-io.js';
import { FakeNode, setAddresses } from '../support/fakes/fake-node.js';

/** Nothing listens there. */
const NOWHERE = '127.0.0.1:1';

describe('an address', () => {
  test.each([
    ['redis://db-1', { url: 'redis://db-1:7001', isHttp: false, isSecure: false, bucket: undefined }],
    ['rediss://db-1:7000/orders', { url: 'rediss://db-1:7000', isSecure: true, bucket: 'orders' }],
    ['redis://[::1]:7001', { url: 'redis://[::1]:7001', host: '::1' }],
    ['redis://db_1?family=0&db=0&ssl=false', { url: 'redis://db_1:7001' }],
    ['rediss://db-1?tls=true', { isSecure: true }],
    ['db-1:7001', { url: 'redis://db-1:7001' }],
    ['http://db-1:8001/', { url: 'http://db-1:8001', isHttp: true, isSecure: false }],
    ['https://db-1', { url: 'https://db-1', port: 443, isSecure: true }],
    ['redis://app:s%2Cecret@db-1', { username: 'app', password: 's,ecret' }],
    ['http://app:s,ecret@db-1:8001', { password: 's,ecret', port: 8001 }],
  ])('%s is parsed', (text, expected) => {
    expect(readNodeUrls(text, false)).toEqual([expect.objectContaining(expected)]);
  });

  test('without a scheme uses TLS if certificates are configured', () => {
    expect(readNodeUrls('db-1:7001', true)).toMatchObject([{ url: 'rediss://db-1:7001' }]);
  });

  test('may be one of a comma-separated list', () => {
    const urls = readNodeUrls('redis://u:p@a:7001, http://b:8001,c:7003', false).map(({ url }) => url);
    expect(urls).toEqual(['redis://a:7001', 'http://b:8001', 'redis://c:7003']);
  });

  test.each([
    'ftp://a',
    'redis://me:secret',
    'redis://a"',
    'a:7001,password=secret',
    'http://a:8001?password=secret',
    'redis://a?db=2',
    'redis://a?ssl=true',
    'http://a:8001/orders',
    'redis://a:99999',
    'redis://me:secret/1@a',
    'redis://me:secret,1@a',
  ])('%s is rejected, and the error shows no password', (text) => {
    const rejection = expect.objectContaining({ code: 'WRONG_ARGUMENTS' });
    expect(() => readNodeUrls(text, false)).toThrow(rejection);
    expect(() => readNodeUrls(text, false)).toThrow(/^(?!.*secret)/);
  });
});

describe('one QUOIN_URL', () => {
  let resp: RunningRespServer;
  let http: HttpServer;
  const clients: Client[] = [];

  beforeEach(async () => {
    const node = new FakeNode();
    resp = await startRespServer({ node, address: '127.0.0.1:0' });
    http = await startHttpServer({ node, address: '127.0.0.1:0' });
    setAddresses([node], [resp.address], [http.address]);
  });

  afterEach(async () => {
    for (const client of clients.splice(0)) client.close();
    await Promise.all([resp.close(), http.close()]);
  });

  test.each<readonly [string, () => string]>([
    ['a Redis address', () => `redis://${resp.address}`],
    ['an address without a scheme', () => resp.address],
    ['an HTTP address', () => `http://${http.address}`],
    ['several addresses', () => `redis://${NOWHERE},http://${NOWHERE},redis://${resp.address}`],
  ])('with %s works for both connect and the CLI', async (_what, urlOf) => {
    const url = urlOf();
    const client = connect({ nodes: [url] });
    clients.push(client);
    await client.bucket().set('greeting', 'hello');
    const environment = { QUOIN_URL: url };
    expect(await quoin(['get', 'greeting'], environment)).toMatchObject({ code: 0, out: 'hello\n' });
    expect((await quoin(['put', 'greeting', 'goodbye', '--bucket', '0'], environment)).code).toBe(0);
    expect((await quoin(['bucket', 'list'], environment)).code).toBe(0);
    expect((await quoin(['user', 'list', '--json'], environment)).code).toBe(0);
    expect(await client.bucket().getText('greeting')).toBe('goodbye');
  });

  test('selects the bucket by its path', () => {
    const bucketIn = (path: string): string => {
      const client = connect({ nodes: [`redis://${resp.address}${path}`] });
      clients.push(client);
      return client.bucket().name;
    };
    expect(['', '/0', '/orders'].map(bucketIn)).toEqual(['default', 'default', 'orders']);
    expect(() => bucketIn('/7')).toThrow('name of bucket 7');
  });
});
