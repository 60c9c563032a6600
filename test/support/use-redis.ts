import { beforeAll } from 'vitest';
import { type RedisServer, startRedisServer } from './processes/redis-server.js';

/** Runs a redis-server during the tests of the calling file or suite. */
export function useRedisServer(): Omit<RedisServer, 'stop'> {
  let server: RedisServer;
  beforeAll(async () => {
    server = await startRedisServer();
    return () => server.stop();
  });
  return {
    get port() {
      return server.port;
    },
    get client() {
      return server.client;
    },
  };
}
