/** The remedies that the client and the command line show when no node responds as expected. */
import { createServer } from 'node:net';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { readNodeUrls } from '../../src/client/discovery/node-urls.js';
import { connect, type QuoinError } from '../../src/client/index.js';
import { NoResponseError, unreachable } from '../../src/client/transport/http-exchange.js';
import { quoin } from '../cli/memory-io.js';
import { useLoopTime } from '../support/fakes/loop-time.js';

const TIMEOUT_MS = 300;

beforeEach(useLoopTime);

/** Opens a Redis port that sends the same reply to any request and then closes the connection. */
async function portThatAnswers(line: string): Promise<string> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', () => socket.end(`${line}\r\n`));
  });
  onTestFinished(() => void server.close());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const bound = server.address();
  return `127.0.0.1:${typeof bound === 'object' && bound !== null ? bound.port : 0}`;
}

async function failureOfProgram(url: string): Promise<QuoinError> {
  const client = connect({ nodes: [url], timeoutMs: TIMEOUT_MS });
  onTestFinished(() => client.close());
  return await client
    .bucket()
    .get('key')
    .then(
      () => expect.fail('it was answered'),
      (error: QuoinError) => error,
    );
}

async function failureOfCommand(url: string): Promise<string> {
  return (await quoin(['get', 'key', '--url', url, '--timeout', `${TIMEOUT_MS}ms`])).err;
}

test.each(['redis://127.0.0.1:1', 'http://127.0.0.1:1'])(
  'when nothing listens at %s, only the remedy of the CLI mentions its flags',
  async (url) => {
    const { code, remedy } = await failureOfProgram(url);
    expect([code, remedy]).toEqual(['UNREACHABLE', 'Check that a node runs at that address, then retry.']);
    expect(await failureOfCommand(url)).toMatch(/^quoin: UNREACHABLE: .*--url, QUOIN_URL/);
  },
);

test.each(['', 'app:secret@'])(
  'on a TLS port, the remedy for %s suggests rediss://, not a password',
  async (login) => {
    const url = `redis://${login}${await portThatAnswers('-ERR this port needs TLS: connect with rediss://')}`;
    const { code, remedy } = await failureOfProgram(url);
    expect([code, remedy]).toEqual(['UNREACHABLE', expect.stringMatching(/rediss:.*ca, cert and key/)]);
    expect(await failureOfCommand(url)).toMatch(
      /^quoin: UNREACHABLE: .*needs TLS.*rediss:.*ca, cert and key/,
    );
  },
);

test('with redis:// on an HTTP port, the remedy suggests http://', async () => {
  const url = `redis://${await portThatAnswers('HTTP/1.1 400 Bad Request')}`;
  const { code, remedy } = await failureOfProgram(url);
  expect([code, remedy]).toEqual(['PROTOCOL_ERROR', expect.stringContaining('http://')]);
  expect(await failureOfCommand(url)).toMatch(/^quoin: PROTOCOL_ERROR: .*http:/);
});

test('a DOMException timeout, whose code is a number, maps to UNREACHABLE', () => {
  const [node] = readNodeUrls('http://127.0.0.1:1', false);
  const timeout = new NoResponseError('timed out', false, new DOMException('timed out', 'TimeoutError'));
  expect(unreachable(node!, timeout)).toMatchObject({
    code: 'UNREACHABLE',
    remedy: expect.stringContaining('a node runs'),
  });
});
