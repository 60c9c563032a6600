/** The time of one ZUNIONSTORE of two stored sorted sets without common members, in a single node and in a single Redis. */
import { RespClient } from '../../src/client/transport/resp-client.js';
import type { Contender, Load } from '../compare/rounds.js';
import { formatNumber, sendInBatches } from '../support/elements.js';
import { FILLING, StoredNode } from '../support/stored-node.js';
import { startQuietRedis } from './single-redis.js';

const MEMBERS_PER_COMMAND = 500;
const WARM_UP_MEMBERS = 10_000;
const WARM_UP_UNIONS = 3;
const REPLY_TIMEOUT_MS = 120_000;

export interface UnionSample {
  readonly durationMs: number;
}

/** One source gets the even numbers and the other the odd ones, with scores in another order than the members. */
function fillSources(port: number, prefix: string, members: number): Promise<void> {
  return sendInBatches(port, { count: members / MEMBERS_PER_COMMAND / 2, batchSize: 1 }, (batch) =>
    [0, 1].map((source) => {
      const pairs = Array.from({ length: MEMBERS_PER_COMMAND }, (_, index) => {
        const number = 2 * (batch * MEMBERS_PER_COMMAND + index) + source;
        return [String((number * 7919) % members), formatNumber(number)];
      });
      return ['ZADD', `${prefix}:${source}`, ...pairs.flat()];
    }),
  );
}

/** `settle` resolves when the server has finished the background work of its writes. */
function createUnionLoad(port: number, members: number, settle: () => Promise<void>): Load<UnionSample> {
  let results = 0;
  const unite = async (prefix: string, expected: number): Promise<UnionSample> => {
    const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: REPLY_TIMEOUT_MS });
    const startedMs = performance.now();
    // Each result has a new key, so that the time does not include removing the one before.
    const stored = await client
      .command('ZUNIONSTORE', `union:${results++}`, '2', `${prefix}:0`, `${prefix}:1`)
      .finally(() => client.close());
    if (stored !== expected) throw new Error(`ZUNIONSTORE stored ${String(stored)} of ${expected} members`);
    return { durationMs: performance.now() - startedMs };
  };
  return {
    name: 'ZUNIONSTORE',
    prepare: async () => {
      await fillSources(port, 'small', WARM_UP_MEMBERS);
      await fillSources(port, 'large', members);
      for (let count = 0; count < WARM_UP_UNIONS; count++) await unite('small', WARM_UP_MEMBERS);
      await settle();
    },
    run: async () => {
      const sample = await unite('large', members);
      await settle();
      return sample;
    },
  };
}

export function listUnionContenders(members: number): Contender<UnionSample>[] {
  const once = { seconds: 0, warmUpSeconds: 0 };
  return [
    {
      name: 'quoin',
      ...once,
      start: async () => {
        const node = await StoredNode.create();
        await node.start(FILLING);
        return {
          loads: [createUnionLoad(node.port, members, () => node.waitUntilStored())],
          stop: () => node.remove(),
        };
      },
    },
    {
      name: 'redis',
      ...once,
      start: async () => {
        const redis = await startQuietRedis();
        return {
          loads: [createUnionLoad(redis.port, members, () => Promise.resolve())],
          stop: () => redis.stop(),
        };
      },
    },
  ];
}
