/** Applies the same rules to a real Redis 7 (Debian: redis-server) and to this server: the resulting rights must be equal. */
import { expect, test } from 'vitest';
import { startRedisServer } from '../../support/processes/redis-server.js';
import { RespError, RespSocket } from '../../support/resp-socket.js';
import { requireTools } from '../../support/tools.js';
import { openServer } from './test-server.js';

requireTools('redis-server');

const RULES = [
  ['on', 'nopass', '~app:*', '%R~ro:*', '%W~wo:*', '+@read', '+set', '-get'],
  ['+@write'],
  ['-@all', '+@keyspace', '+@geo', '+@stream', '-@blocking', '-xgroup|destroy'],
  ['+@all', '-@dangerous', '-config|get', 'resetkeys', '~*'],
  ['-@all', '+config|get', '+@string', '-@write'],
  ['nocommands', '+client', '-client|kill', '+acl|whoami'],
  ['reset', '(+get ~a*)', '(+set %W~b*)'],
  ['clearselectors', 'allcommands', 'allkeys'],
  ['~foo'],
  ['resetkeys', '~foo', '~foo', '%RW~bar'],
  ['+nosuch'],
  ['+@nosuch'],
  ['+config|nosuch'],
  ['nonsense'],
  ['__proto__'],
  ['constructor'],
  ['%X~a'],
  ['#123'],
  ['<none'],
  ['(+get'],
  ['(on)'],
] as const;

const REQUESTS = [
  ...[
    'get app:1',
    'get ro:1',
    'get wo:1',
    'get other',
    'mget app:1 ro:1',
    'set app:1 v',
    'set ro:1 v',
    'set wo:1 v',
  ],
  ...[
    'set wo:1 v get',
    'strlen wo:1',
    'incr wo:1',
    'getdel app:1',
    'copy ro:1 wo:1',
    'copy wo:1 ro:1',
    'rename app:1 app:2',
  ],
  ...[
    'bitfield ro:1 get u8 0',
    'bitfield ro:1 set u8 0 1',
    'del ro:1',
    'keys *',
    'scan 0',
    'config get port',
  ],
  ...[
    'config set timeout 0',
    'client id',
    'client list',
    'client kill x',
    'acl whoami',
    'acl list',
    'ping',
    'auth x',
    'get a1',
  ],
  ...[
    'set b1 v',
    'set a1 v',
    'get foo',
    'info',
    'multi',
    'object encoding wo:1',
    'object encoding other',
    'memory usage other',
  ],
  ...[
    'xadd wo:1 * f v',
    'xlen wo:1',
    'xrange wo:1 - +',
    'xread streams ro:1 app:1 0 0',
    'xread streams ro:1 wo:1 0 0',
  ],
  ...[
    'xreadgroup group g c streams ro:1 >',
    'xreadgroup group g c streams wo:1 >',
    'xack wo:1 g 1',
    'xclaim wo:1 g c 0 1',
  ],
  ...[
    'xgroup create wo:1 g 0',
    'xgroup destroy ro:1 g',
    'xinfo stream ro:1',
    'xinfo groups wo:1',
    'xpending wo:1 g',
  ],
  ...[
    'sort ro:1',
    'sort ro:1 store wo:1',
    'sort ro:1 store ro:2',
    'sort_ro wo:1',
    'geoadd wo:1 1 1 m',
    'geopos wo:1 m',
  ],
  ...[
    'georadius ro:1 1 1 1 m store wo:1',
    'georadius ro:1 1 1 1 m store ro:2',
    'geosearchstore wo:1 ro:1 frommember m byradius 1 m',
  ],
];

/** Rules, and whether their user may run FLUSHALL here and in Redis, where key patterns do not limit it. */
const FLUSHING = [
  [['~*', '+@write'], 'OK', 'OK'],
  [['%W~*', '%R~app:*', '+@write'], 'OK', 'OK'],
  [['~*', '+@all', '-@dangerous'], 'no command', 'no command'],
  [['~app:*', '+flushall'], 'OK', 'OK'],
  [['~app:*', '+@write'], 'no command', 'OK'],
  [['~app:*', '+@all', '-@admin'], 'no command', 'OK'],
  [['%R~*', '+@keyspace'], 'no command', 'OK'],
] as const;

/** Texts differ between versions, but not which commands are refused and why. */
function kindOf(reply: unknown): string {
  const text = reply instanceof RespError ? reply.message : String(reply);
  if (/has no permissions to run the/.test(text)) return 'no command';
  if (/has no permissions to access the/.test(text)) return 'no key';
  return text;
}

test('rules behave as in Redis, except that a category cannot flush keys that the user may not write', async () => {
  const redis = await startRedisServer();
  try {
    const theirs = await RespSocket.connect(`127.0.0.1:${redis.port}`);
    const ours = await (await openServer()).connect();
    for (const rules of RULES) {
      const setUser = ['ACL', 'SETUSER', 'alice', ...rules];
      expect([rules, await ours.command(...setUser)]).toEqual([rules, await theirs.command(...setUser)]);
      for (const request of REQUESTS) {
        const words = ['ACL', 'DRYRUN', 'alice', ...request.split(' ')];
        const answers = [kindOf(await ours.command(...words)), kindOf(await theirs.command(...words))];
        expect([rules, request, answers[0]]).toEqual([rules, request, answers[1]]);
      }
    }
    const mayFlush = async (client: RespSocket, rules: readonly string[]): Promise<string> => {
      expect(await client.command('ACL', 'SETUSER', 'alice', 'reset', ...rules)).toBe('OK');
      return kindOf(await client.command('ACL', 'DRYRUN', 'alice', 'FLUSHALL'));
    };
    for (const [rules, here, inRedis] of FLUSHING) {
      const answers = [await mayFlush(ours, rules), await mayFlush(theirs, rules)];
      expect([rules, ...answers]).toEqual([rules, here, inRedis]);
    }
    theirs.close();
  } finally {
    await redis.stop();
  }
});
