/** Real nodes with TLS between them: no script causes a leader change or a crash. */
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { callOnce } from '../../../bench/support/redis-cli.js';
import { TestAuthority } from '../../support/certificates.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { ELECTION_TIMEOUT_MS, Fleet, portOf } from '../../support/processes/fleet.js';
import { RespClient, RespError } from '../../support/resp-client.js';

/** Even the smaller number is long work. */
const MEMBERS = IS_CAMPAIGN ? 50_000 : 11_000;

const authority = new TestAuthority();
let fleet: Fleet;

async function startNodes(ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const tls = JSON.stringify({ ...authority.node(id), optional: true });
    fleet.startNode(id, { words: ['--set', `security.tls=${tls}`] });
  }
  await fleet.untilReady();
  await fleet.untilPreferredLeaders();
}

/** Returns a connection to a node that does not lead the keys of `default`, and the node that does. */
async function connectToFollower(): Promise<{ client: RespClient; leader: string }> {
  const first = await RespClient.open(portOf(fleet.node('n1').resp));
  const [[, , [, port]]] = (await first.call('CLUSTER', 'SLOTS')) as [[number, number, [Buffer, number]]];
  first.close();
  const leader = fleet.nodes.find(({ resp }) => portOf(resp) === port)!.id;
  const client = await RespClient.open(portOf(fleet.nodes.find(({ id }) => id !== leader)!.resp));
  onTestFinished(() => client.close());
  return { client, leader };
}

beforeAll(async () => {
  // The election timeout outlasts the delays of a busy machine, but not an endless script. A small budget is used up sooner.
  fleet = await Fleet.prepare({
    cluster: { electionTimeout: `${ELECTION_TIMEOUT_MS}ms` },
    sections: { limits: { scriptTimeout: '10s', ...(IS_CAMPAIGN ? {} : { memory: '512mb' }) } },
  });
  await startNodes(fleet.nodes.map(({ id }) => id));
});

afterAll(async () => {
  await fleet?.stop();
  authority.remove();
});

test('runaway scripts fail without effect, cause no election, and are not replayed on restart', async () => {
  const { client, leader } = await connectToFollower();
  const terms = await fleet.listTerms();
  for (const source of [
    "redis.call('set', KEYS[1], 1) while true do end",
    "redis.call('set', KEYS[1], 1) local s = 'x' while true do s = s .. s end",
    "for i = 1, 1e9 do redis.call('set', KEYS[1] .. i, string.rep('x', 1e7)) end",
    'local t = {} while true do t[#t + 1] = {#t} end',
    'error(setmetatable({}, {__tostring = function(e) return e.message end}))',
  ])
    expect(await client.call('EVAL', source, 1, 'k'), source).toBeInstanceOf(RespError);
  expect(await client.call('DBSIZE')).toBe(0);
  const fill =
    "for i = 1, ARGV[1] do redis.call('zadd', KEYS[1], i, i) end return redis.call('zcard', KEYS[1])";
  expect(await client.call('EVAL', fill, 1, 'large', MEMBERS)).toBe(MEMBERS);
  expect(await fleet.listTerms()).toEqual(terms);

  const ids = IS_CAMPAIGN ? fleet.nodes.map(({ id }) => id) : [leader];
  await fleet.kill(...ids);
  await startNodes(ids);
  const again = await connectToFollower();
  expect([await again.client.call('ZCARD', 'large'), await again.client.call('DBSIZE')]).toEqual([
    MEMBERS,
    1,
  ]);
});

test('a leader that freezes during a script is replaced before the script time limit', async () => {
  const { leader } = await connectToFollower();
  const port = portOf(fleet.node(leader).resp);
  const [caller, probe] = [await RespClient.open(port), await RespClient.open(port)];
  const fill = "for i = 1, 6000 do redis.call('set', KEYS[1] .. i, i) end";
  const isAnswered = (): Promise<boolean> =>
    Promise.race([probe.call('PING').then(Boolean, () => false), delay(3000, false)]);
  caller.call('EVAL', `${fill} while true do end`, 1, 'endless').catch(() => {});
  await expect.poll(isAnswered, { timeout: 40_000 }).toBe(false);
  fleet.process(leader).signal('SIGSTOP');
  onTestFinished(() => fleet.kill(leader));
  const follower = portOf(fleet.nodes.find(({ id }) => id !== leader)!.resp);
  await expect.poll(() => callOnce(follower, 'INCR', 'after'), { timeout: 45_000 }).toBeTypeOf('number');
});
