/** The keys of a BullMQ queue as a node would describe them, for pictures of the dashboard. */
import type { KeyDetails } from '../../../src/api/status/key-details.js';

const PREFIX = 'bull:mail:';

const JOB = {
  atm: '1',
  data: '{"to":"carol@example.com","template":"welcome","order":{"id":58213,"total":41.5}}',
  finishedOn: '1798222800412',
  name: 'welcome',
  opts: '{"attempts":3}',
  processedOn: '1798222800127',
  returnvalue: '{"sent":true}',
  timestamp: '1798222800103',
};

const describe = (type: string, size: number, ttlMs: number | null = null): KeyDetails => ({
  type,
  size,
  ttlMs,
});

const KEYS = new Map([
  ['1041', describe('hash', 8)],
  ['1042', describe('hash', 8)],
  ['1043', describe('hash', 6)],
  ['1043:lock', describe('string', 38, 28_000)],
  ['1044', describe('hash', 4)],
  ['active', describe('list', 1)],
  ['completed', describe('zset', 1042)],
  ['delayed', describe('zset', 12)],
  ['events', describe('stream', 4210)],
  ['id', describe('string', 4)],
  ['meta', describe('hash', 2)],
  ['metrics:completed', describe('hash', 3)],
  ['metrics:failed', describe('hash', 3)],
  ['stalled', describe('set', 1)],
  ['wait', describe('list', 37)],
]);

/** Returns the answer to a request for keys, elements, the usage of buckets or the slow log. */
export function answerAboutData(url: string, body: unknown): object {
  if (url.includes('/v1/entries/'))
    return { entries: [...KEYS.keys()].map((key) => ({ key: PREFIX + key })), cursor: null };
  if (url.includes('/v1/describe/'))
    return { keys: (body as string[]).map((key) => KEYS.get(key.slice(PREFIX.length))) };
  if (url.includes('/v1/elements/')) {
    const elements = Object.entries(JOB).map(([name, start]) => ({
      name,
      value: { start, sizeBytes: start.length },
    }));
    return { elements, cursor: null, version: '1' };
  }
  if (url.includes('/v1/cluster/usage'))
    return { buckets: [{ name: 'orders', keys: 1_240_000, dataBytes: 9 * 1024 ** 3 }] };
  return { commands: [], thresholdMs: 10, missingNodes: [] };
}
