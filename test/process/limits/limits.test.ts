/** One real node with a capped heap meets each stated limit and one more, and then goes through a checkpoint and a restart. */

import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { LIMITS, type LimitName } from '../../../src/base/limits.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { RespClient } from '../../../src/client/transport/resp-client.js';
import { RespError, type RespValue } from '../../../src/client/transport/resp-reader.js';
import { parseConfiguration } from '../../../src/config/index.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { Fleet, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { BEFORE_LOGIN, NEARLY_FULL, PROBES, type ProbedNode, SETTINGS } from './probes.js';

/** A campaign stores a million members with one command. */
const HEAP_MB = IS_CAMPAIGN ? 1024 : 512;

let fleet: Fleet;

const node: ProbedNode = {
  async send(...commands) {
    const client = await RespClient.connect({
      ...splitAddress(fleet.node('n1').resp),
      timeoutMs: TIMEOUT_MS,
    });
    const replies = await Promise.all(
      commands.map(
        (words) =>
          new Promise<RespValue>((resolve, reject) =>
            client.send(words, (error, reply) => (error === undefined ? resolve(reply) : reject(error))),
          ),
      ),
    ).finally(() => client.close());
    const error = replies.flat().find((reply) => reply instanceof RespError);
    if (error !== undefined) throw error;
    return replies.at(-1) ?? null;
  },
  async http(path, body) {
    const post = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    };
    const response = await fetch(`http://${fleet.node('n1').http}${path}`, body === undefined ? {} : post);
    if (!response.ok) throw new Error(await response.text());
    return await response.json();
  },
};

function withLimits<Value>(table: Partial<Record<LimitName, Value>>): [string, number, Value][] {
  return Object.entries(table).map(([name, value]) => [name, LIMITS[name as LimitName], value]);
}

async function start(...settings: readonly string[]): Promise<void> {
  const wrapper = ['env', `NODE_OPTIONS=--max-old-space-size=${HEAP_MB}`];
  // A busy machine must not end a script before it has reached its limit.
  fleet.startNode('n1', {
    wrapper,
    words: ['--set', 'limits.scriptTimeout=60s', 'storage.checkpointInterval=10s', ...settings],
  });
  await fleet.untilReady();
}

async function listIndexes(kind: 'last' | 'durable'): Promise<number[]> {
  const info = String(await node.send(['INFO', 'everything']));
  return [...info.matchAll(new RegExp(`,${kind}=(\\d+)`, 'g'))].map(([, index]) => Number(index));
}

async function crashAfterCheckpoint(): Promise<void> {
  const last = await listIndexes('last');
  expect(last).not.toEqual([]);
  const isDurable = async () =>
    (await listIndexes('durable')).every((index, at) => index >= last[at]!) || undefined;
  await waitFor('a checkpoint', TIMEOUT_MS, isDurable, 500);
  await fleet.kill('n1');
}

beforeAll(async () => {
  fleet = await Fleet.prepare({ nodes: 1, sections: NEARLY_FULL });
  await start();
});
afterEach(() => expect(fleet.process('n1').alive, fleet.output()).toBe(true));
afterAll(() => fleet?.stop());

test.each(withLimits(PROBES))('%s: accepts %i, and rejects one more', async (_, limit, probe) => {
  await probe.attempt(node, limit);
  await expect(probe.attempt(node, limit + 1).then(() => 'accepted')).rejects.toThrow(probe.error);
});

test('all of it is there after a checkpoint and a crash', async () => {
  await crashAfterCheckpoint();
  await start();
  for (const [, limit, probe] of withLimits(PROBES)) await probe.verify?.(node, limit);
});

test('a request before the login is read up to its limits', async () => {
  await node.send(['ACL', 'SETUSER', 'default', '>secret']);
  for (const [, limit, build] of withLimits(BEFORE_LOGIN)) {
    await expect(node.send(build(limit))).rejects.toThrow('NOAUTH');
    await expect(node.send(build(limit + 1))).rejects.toThrow('unauthenticated');
  }
});

test.each(withLimits(SETTINGS))(
  '%s: the configuration accepts %i, and rejects one more',
  (_, limit, setting) => {
    const parse = (size: number) =>
      parseConfiguration('cluster: { placement: ring }', 'test', [setting.replace('#', `${size}`)]);
    parse(limit);
    expect(() => parse(limit + 1)).toThrow(setting.split('=')[0]);
  },
);

test('a new node with all settings at their limits keeps a stream in each database through a crash', async () => {
  await fleet.stop();
  fleet = await Fleet.prepare({ nodes: 1 });
  const settings = withLimits(SETTINGS).map(([, limit, setting]) => setting.replace('#', `${limit}`));
  const databases = Array.from({ length: LIMITS.maxDatabases }, (_, number) => `${number}`);
  await start('cluster.placement=ring', ...settings);
  for (const number of databases) await node.send(['SELECT', number], ['XADD', 's', '1-1', 'db', number]);
  await crashAfterCheckpoint();
  await start('cluster.placement=ring', ...settings);
  for (const number of databases)
    expect(String(await node.send(['SELECT', number], ['XRANGE', 's', '-', '+']))).toBe(`1-1,db,${number}`);
});
