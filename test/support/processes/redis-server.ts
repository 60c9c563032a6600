/** A real redis-server for comparison, on loopback, ended by its own process id. */
import { spawn } from 'node:child_process';
import { freeBasePort } from '../../../bench/support/ports.js';
import { RespClient } from '../resp-client.js';

export interface RedisServer {
  readonly port: number;
  readonly client: RespClient;
  stop(): Promise<void>;
}

/** A port that the system has picked could be picked again before Redis listens on it, or while Redis restarts. */
export function freePort(): Promise<number> {
  return freeBasePort([0]);
}

const START_DEADLINE_MS = 20_000;

/** `options` are further arguments, such as `--requirepass secret`. */
export async function startRedisServer(...options: string[]): Promise<RedisServer> {
  const port = options.includes('--port') ? Number(options[options.indexOf('--port') + 1]) : await freePort();
  const child = spawn(
    'redis-server',
    [
      '--port',
      String(port),
      '--bind',
      '127.0.0.1',
      '--save',
      '',
      '--appendonly',
      'no',
      '--daemonize',
      'no',
      ...options,
    ],
    { stdio: 'ignore' },
  );
  const start: { failure?: Error } = {};
  child.once('error', (error: NodeJS.ErrnoException) => {
    start.failure =
      error.code === 'ENOENT'
        ? new Error(
            'redis-server is missing: install the Debian package redis-server (apt-get install redis-server)',
          )
        : error;
  });
  const exited = new Promise<void>((resolve) => {
    child.once('exit', () => {
      start.failure ??= new Error('redis-server ended before it was ready');
      resolve();
    });
    child.once('error', () => resolve());
  });
  const throwFailure = (): void => {
    if (start.failure !== undefined) throw start.failure;
  };
  const deadline = Date.now() + START_DEADLINE_MS;
  for (;;) {
    throwFailure();
    try {
      const client = await RespClient.open(port);
      return {
        port,
        client,
        async stop() {
          client.close();
          child.kill('SIGKILL');
          await exited;
        },
      };
    } catch (error) {
      throwFailure();
      if (Date.now() > deadline) {
        child.kill('SIGKILL');
        throw error;
      }
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }
}
