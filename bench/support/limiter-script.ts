/** A typical Redis rate limiter script. It counts a request for a key and returns the key's remaining TTL. */
import { redisCli } from './redis-cli.js';

const SOURCE = `
redis.call('SET', KEYS[1], 0, 'EX', ARGV[2], 'NX')
local count = redis.call('INCRBY', KEYS[1], ARGV[1])
local leftMs = redis.call('PTTL', KEYS[1])
if leftMs == -1 then
  redis.call('EXPIRE', KEYS[1], ARGV[2])
  leftMs = 1000 * ARGV[2]
end
return { count, leftMs }`;
const POINTS = 1;
const SECONDS = 60;

/** For loads with a single key. */
export const HOT_KEY = 'limit:hot';

/** Loads the script into a server. Returns a function that builds the command for a key. */
export async function loadLimiterScript(port: number): Promise<(key: string) => string[]> {
  const hash = await redisCli(port, 'SCRIPT', 'LOAD', SOURCE);
  return (key) => ['EVALSHA', hash, '1', key, String(POINTS), String(SECONDS)];
}
