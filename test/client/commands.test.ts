import { createServer, type Server } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { Commands } from '../../src/cli/clients/resp-commands.js';
import type { Seed } from '../../src/client/discovery/seeds.js';
import { RespReader } from '../../src/client/transport/resp-reader.js';

const CLOSE = Symbol('close');
/** Returns a server's reply to a command, or undefined for no reply. */
type Answer = (words: readonly string[]) => string | typeof CLOSE | undefined;

const servers: Server[] = [];

afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => new Promise((resolve) => server.close(resolve))));
});

/** Starts a server that handles a client's connection setup itself, and replies to all other commands with `answer`. */
async function serve(answer: Answer): Promise<Seed> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    const reader = new RespReader((request) => {
      const words = (request as Buffer[]).map(String);
      const isGreeting = words[0] === 'CLIENT' || words[0] === 'INFO' || words[0] === 'CLUSTER';
      const reply = isGreeting ? '-ERR unknown command\r\n' : answer(words);
      if (reply === CLOSE) socket.destroy();
      else if (reply !== undefined) socket.write(reply);
    });
    socket.on('data', (chunk: Buffer) => reader.push(chunk));
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const bound = server.address();
  const port = typeof bound === 'object' && bound !== null ? bound.port : 0;
  return { host: '127.0.0.1', port, username: '', password: '' };
}

async function withCommands<T>(
  seeds: readonly [Seed, ...Seed[]],
  action: (commands: Commands) => Promise<T>,
): Promise<T> {
  const commands = new Commands({ seeds, clusterId: undefined, timeoutMs: 2000 });
  try {
    return await action(commands);
  } finally {
    commands.close();
  }
}

const INDETERMINATE: readonly (readonly [string, Answer])[] = [
  ['hangs up', () => CLOSE],
  ['answers something other than RESP', () => 'HTTP/1.1 400\r\n\r\n'],
  ['stays silent', () => undefined],
  ['does not know', () => '-UNKNOWN no majority in time\r\n'],
];

describe('commands over Redis ports', () => {
  test('retry a read on the next node when one closes the connection', async () => {
    const seeds = [await serve(() => CLOSE), await serve(() => '$1\r\nx\r\n')] as const;
    await withCommands(seeds, async (commands) => {
      expect(await commands.read('GET', 'a')).toEqual(Buffer.from('x'));
      expect(await commands.read('GET', 'a')).toEqual(Buffer.from('x'));
    });
  });

  test.each(INDETERMINATE)('never send a write twice when a node %s', async (_what, answer) => {
    let writes = 0;
    const counted: Answer = (words) => {
      writes++;
      return answer(words);
    };
    await withCommands([await serve(counted), await serve(counted)], async (commands) => {
      await expect(commands.write('SET', 'a', 'b')).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    });
    expect(writes).toBe(1);
  });

  test('retry a write on the next node after LOADING', async () => {
    const seeds = [await serve(() => '-LOADING starting\r\n'), await serve(() => '+OK\r\n')] as const;
    expect(await withCommands(seeds, (commands) => commands.write('SET', 'a', 'b'))).toBe('OK');
  });

  test('retry an idempotent write whose outcome is unknown', async () => {
    const written: string[] = [];
    const store: Answer = ([, key = '', value = '']) => {
      written.push(`${key}=${value}`);
      return '+OK\r\n';
    };
    await withCommands([await serve(() => CLOSE), await serve(store)], async (commands) => {
      await commands.writeIdempotent([['SET', 'a', '1']]);
      await commands.writeIdempotent([['SET', 'a', '2']]);
    });
    expect(written).toEqual(['a=1', 'a=2']);
  });

  test('fail with NOT_LEADER at the deadline when MOVED redirects form a loop', async () => {
    const ports: number[] = [];
    const next =
      (index: number): Answer =>
      () =>
        `-MOVED 1 127.0.0.1:${ports[index]}\r\n`;
    const seeds = [await serve(next(1)), await serve(next(0))] as const;
    ports.push(...seeds.map(({ port }) => port));
    await withCommands(seeds, async (commands) => {
      await expect(commands.read('GET', 'a')).rejects.toMatchObject({ code: 'NOT_LEADER' });
    });
  });
});
