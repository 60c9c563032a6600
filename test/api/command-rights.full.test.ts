/**
 * Compares the rights of every command with `ACL DRYRUN` of a real Redis 7 (Debian: redis-server). The calls are generated from Redis's own
 * documentation. A command that Redis lacks fails the first test until it is listed here.
 */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { CATEGORIES, COMMAND_RIGHTS } from '../../src/access/commands.js';
import { Rights } from '../../src/access/rights.js';
import { startHttpServer } from '../../src/api/http/index.js';
import { READS, WRITES } from '../../src/commands/key-use.js';
import { commandByName } from '../../src/commands/registry.js';
import { encodeRights, ScriptRights } from '../../src/store/scripts/script-rights.js';
import { type Example, fillKeys, KEY, readCommandExamples } from '../support/command-examples.js';
import { FakeNode } from '../support/fakes/fake-node.js';
import { MachineStore } from '../support/nodes/machine-store.js';
import { type RedisServer, startRedisServer } from '../support/processes/redis-server.js';
import { type Decoded, RespError, RespSocket } from '../support/resp-socket.js';
import { requireTools } from '../support/tools.js';
import { userWith } from '../support/users.js';
import { openServer } from './resp/test-server.js';

requireTools('redis-server');

/** The user may read and write `rw`, read `r`, write `w`, and do nothing with `no`. */
const RULES = '+@all +flushdb +flushall ~rw %R~r %W~w';
const KEYS = ['rw', 'r', 'w', 'no'];

/** Calls of commands that Redis 7.0 lacks, each with a call of Redis that needs the same rights. */
const EQUIVALENTS: readonly (readonly [ours: string, theirs: string])[] = [
  ...['hexpire', 'hpexpire', 'hexpireat', 'hpexpireat'].map(
    (name) => [`${name} ${KEY} 2 FIELDS 1 f`, `hdel ${KEY} f`] as const,
  ),
  ...['httl', 'hpttl', 'hexpiretime', 'hpexpiretime'].map(
    (name) => [`${name} ${KEY} FIELDS 1 f`, `hget ${KEY} f`] as const,
  ),
  [`hpersist ${KEY} FIELDS 1 f`, `hdel ${KEY} f`],
  [`hgetdel ${KEY} FIELDS 1 f`, `hincrby ${KEY} f 1`],
  [`hgetex ${KEY} FIELDS 1 f`, `hincrby ${KEY} f 1`],
  [`hsetex ${KEY} FIELDS 1 f v`, `hset ${KEY} f v`],
  ['client no-touch on', 'client setname x'],
  ['client setinfo lib-name x', 'client setname x'],
  ['debug sleep 0', 'debug sleep 0'],
  ['waitaof 0 0 0', 'wait 0 0'],
  [`quoin.entry default ${KEY}`, `get ${KEY}`],
  [`quoin.has default ${KEY}`, `exists ${KEY}`],
  [`quoin.hold default ${KEY} 1 off`, `set ${KEY} v`],
  [`quoin.increment default ${KEY} 1`, `incrby ${KEY} 1`],
  [`quoin.keyversion default ${KEY}`, `exists ${KEY}`],
  [`quoin.place ${KEY} element`, `restore ${KEY} 0 v`],
  [`quoin.read default ${KEY}`, `get ${KEY}`],
  [`quoin.recount ${KEY}`, `restore ${KEY} 0 v`],
  [`quoin.remove default ${KEY}`, `del ${KEY}`],
  [`quoin.restoreset ${KEY} v 1 keep 0`, `restore ${KEY} 0 v`],
  [`quoin.restorewrite ${KEY} 1 keep 0 end`, `restore ${KEY} 0 v`],
  [`quoin.take default ${KEY}`, `getdel ${KEY}`],
  [`quoin.touch default ${KEY} 1`, `pexpire ${KEY} 1`],
  [`quoin.write default ${KEY} get`, `set ${KEY} get`],
  [`quoin.call default lpop ${KEY}`, `lpop ${KEY}`],
];

/** Rights that every user has, and rights to what Redis does not offer. */
const WITHOUT_EQUIVALENT =
  /^(client\|(errors|node|quorum)|sentinel(\|.*)?|quoin\.(backup|commit|digest|raiseversion|restorerun|supervisor|(bucket|cluster)(\|.*)?))$/;

interface Comparison {
  readonly ours: Example;
  readonly theirs: Example;
}

let redis: RedisServer;
let theirs: RespSocket;
let examples: Map<string, Example[]>;

beforeAll(async () => {
  redis = await startRedisServer();
  theirs = await RespSocket.connect(`127.0.0.1:${redis.port}`);
  examples = await readCommandExamples(theirs);
});

afterAll(async () => {
  theirs.close();
  await redis.stop();
});

/** Returns the comparisons of a right: one for each of its examples. */
function listComparisons(name: string): Comparison[] {
  const own = examples.get(name)?.map((example) => ({ ours: example, theirs: example }));
  return (
    own ??
    EQUIVALENTS.filter(([call]) => call.startsWith(`${name.replace('|', ' ')} `)).map(([one, other]) => ({
      ours: one.split(' '),
      theirs: other.split(' '),
    }))
  );
}

function withKeys(comparison: Comparison, keys: readonly string[]): Comparison[] {
  const filled = fillKeys(comparison.theirs, keys);
  return fillKeys(comparison.ours, keys).map((ours, index) => ({ ours, theirs: filled[index]! }));
}

async function listNames(ours: RespSocket): Promise<string[]> {
  const commands = (await ours.command('COMMAND', 'LIST')) as string[];
  const names = new Set([...commands, ...COMMAND_RIGHTS.map(({ name }) => name)]);
  const helps = [...examples.keys()].filter((name) => names.has(/^(.*)\|help$/.exec(name)?.[1] ?? ''));
  return [...new Set([...names, ...helps])].filter((name) => !WITHOUT_EQUIVALENT.test(name));
}

function toText(reply: Decoded): string {
  return reply instanceof RespError ? reply.message : JSON.stringify(reply);
}

/** The texts differ between versions of Redis, but not what is denied and why. */
function toVerdict(reply: Decoded): string {
  const text = toText(reply);
  if (text.includes('permissions to run')) return 'command';
  if (text.includes('permissions to access')) return text.includes('channel') ? 'channel' : 'key';
  return reply === 'OK' ? 'OK' : text;
}

async function dryRun(server: RespSocket, rules: string, calls: readonly Example[]): Promise<string[]> {
  expect(await server.command('ACL', 'SETUSER', 'alice', 'reset', ...rules.split(' '))).toBe('OK');
  for (const call of calls) server.send('ACL', 'DRYRUN', 'alice', ...call);
  return (await server.replies(calls.length)).map(toVerdict);
}

async function findDifferences(
  ours: RespSocket,
  rules: string,
  comparisons: readonly Comparison[],
): Promise<string[]> {
  const calls = (side: keyof Comparison): Example[] => comparisons.map((comparison) => comparison[side]);
  const [here, there] = await Promise.all([
    dryRun(ours, rules, calls('ours')),
    dryRun(theirs, rules, calls('theirs')),
  ]);
  return comparisons.flatMap((comparison, index) =>
    here[index] === there[index] && !here[index]!.startsWith('ERR')
      ? []
      : `${comparison.ours.join(' ')}: ${here[index]} here, ${there[index]} in Redis`,
  );
}

describe('ACL DRYRUN', () => {
  test('is compared for every command', async () => {
    const names = await listNames(await (await openServer()).connect());
    expect(names.length).toBeGreaterThan(300);
    expect(names.filter((name) => listComparisons(name).length === 0)).toEqual([]);
  });

  test('needs the same access to each key and channel as in Redis', async () => {
    const ours = await (await openServer()).connect();
    const comparisons = (await listNames(ours))
      .flatMap(listComparisons)
      .flatMap((comparison) => withKeys(comparison, KEYS));
    // MONITOR reveals all values, so it needs read access to all keys.
    expect(await findDifferences(ours, RULES, comparisons)).toEqual(['monitor: key here, OK in Redis']);
  });

  test('finds each command in the same categories as in Redis', async () => {
    const ours = await (await openServer()).connect();
    const comparisons = (await listNames(ours)).flatMap((name) => withKeys(listComparisons(name)[0]!, ['k']));
    // Unlike in Redis, a new user has a few commands, which `-@all` leaves.
    for (const category of CATEGORIES)
      expect(await findDifferences(ours, `~* &* -@fast -@slow +@${category}`, comparisons), category).toEqual(
        [],
      );
  });
});

describe('what Redis denies, and nothing else, is denied', () => {
  const ALICE = userWith('alice', 'secret', RULES);

  /** Returns the first example of each chosen command of the store with all combinations of keys, and whether Redis denies it. */
  async function listCalls(
    category = /./,
  ): Promise<{ readonly call: Example; readonly isDenied: boolean }[]> {
    const comparisons = COMMAND_RIGHTS.flatMap(({ name }) => {
      const definition = commandByName(name.split('|')[0]!);
      const [first] = listComparisons(name);
      const isChosen = definition !== undefined && category.test(definition.category);
      return isChosen && first?.ours.includes(KEY) === true ? withKeys(first, ['r', 'w', 'rw']) : [];
    });
    const verdicts = await dryRun(
      theirs,
      RULES,
      comparisons.map((comparison) => comparison.theirs),
    );
    return comparisons.map(({ ours }, index) => ({ call: ours, isDenied: verdicts[index] !== 'OK' }));
  }

  async function openAsAlice(): Promise<{ readonly node: FakeNode; readonly client: RespSocket }> {
    const store = new MachineStore();
    store.createTogether('together');
    store.users = [ALICE];
    const { node, connect } = await openServer({}, new FakeNode({ store }));
    const client = await connect();
    await client.command('AUTH', 'alice', 'secret');
    expect(await client.command('SELECT', 'together')).toBe('OK');
    return { node, client };
  }

  test('in MULTI', async () => {
    const { client } = await openAsAlice();
    await client.command('MULTI');
    for (const { call, isDenied } of await listCalls())
      expect(toText(await client.command(...call)).startsWith('NOPERM'), call.join(' ')).toBe(isDenied);
  });

  test('through QUOIN.CALL and HTTP', async () => {
    const { node, client } = await openAsAlice();
    const http = await startHttpServer({ node, address: '127.0.0.1:0' });
    onTestFinished(() => http.close());
    for (const { call, isDenied } of await listCalls(/^(hash|list|set|sorted-set|stream)$/)) {
      const text = call.join(' ');
      const args = call.slice(1).map((word) => Buffer.from(word));
      // Both check the syntax before the rights.
      if (commandByName(call[0]!)?.validate?.(args) !== undefined) continue;
      const reply = await client.command('QUOIN.CALL', 'together', ...call);
      expect(toText(reply).startsWith('NOPERM'), text).toBe(isDenied);
      // HTTP shares the check, so the calls with a restricted key are enough.
      if (call.includes('rw')) continue;
      const response = await fetch(`http://${http.address}/v1/commands/together`, {
        method: 'POST',
        headers: { authorization: 'Bearer alice.secret', 'content-type': 'application/json' },
        body: JSON.stringify(call),
      });
      await response.arrayBuffer();
      expect(response.status === 403, text).toBe(isDenied);
    }
  });

  function isDeniedInScript(rights: Buffer, level: number, [name = '', ...words]: Example): boolean {
    const args = words.map((word) => Buffer.from(word));
    return new ScriptRights(rights, level).denial(name, commandByName(name), args) !== undefined;
  }

  test('in scripts', async () => {
    const rights = new Rights(ALICE).forScripts('together');
    for (const { call, isDenied } of await listCalls())
      expect(isDeniedInScript(rights, 2, call), call.join(' ')).toBe(isDenied);
    const { client } = await openAsAlice();
    const run = (...call: Example) => client.command('EVAL', 'return redis.call(unpack(ARGV))', '0', ...call);
    expect(await run('RPUSH', 'w', 'secret')).toBe(1);
    expect(toText(await run('LPOP', 'w'))).toContain("can't access at least one of the keys");
  });

  test('in scripts at level 1, which still decides older entries as it did', async () => {
    const calls = await listCalls();
    const listDiffering = (rights: Buffer): string[] => {
      const differing = calls.filter(({ call, isDenied }) => isDeniedInScript(rights, 1, call) !== isDenied);
      return [...new Set(differing.map(({ call }) => call[0]!))].sort();
    };
    // None of these returns stored data, which Redis would keep from this user.
    const remaining = 'hexists hlen hstrlen llen scard sismember smove zcard'.split(' ');
    expect(listDiffering(new Rights(ALICE).forScripts('together'))).toEqual(remaining);
    const keys = [
      { uses: READS | WRITES, pattern: 'rw' },
      { uses: READS, pattern: 'r' },
      { uses: WRITES, pattern: 'w' },
    ];
    const reading = 'hincrby hincrbyfloat lmpop lpop rpop spop zincrby zmpop zpopmax zpopmin'.split(' ');
    expect(listDiffering(encodeRights([{ commands: undefined, keys, channels: [] }]))).toEqual(
      [...remaining, ...reading].sort(),
    );
  });
});
