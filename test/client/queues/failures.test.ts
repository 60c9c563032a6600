/** What a dead job keeps of its handler's error. */
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { describeJobFailure, toReportedError } from '../../../src/client/queues/failures.js';

const refused = Object.assign(new AggregateError([new Error('IPv4'), new Error('IPv6')]), {
  code: 'ECONNREFUSED',
});
const REFUSED = 'AggregateError (code: ECONNREFUSED); caused by IPv4; caused by IPv6';

test.each<[string, unknown, string | undefined]>([
  ['plain', Object.assign(new Error('plain'), { authorization: 'secret' }), undefined],
  ['text', 'text', undefined],
  ['undefined', undefined, undefined],
  ['of another realm', runInNewContext('new Error("of another realm")'), undefined],
  ['declined', { message: 'declined', status: 402 }, 'declined (status: 402)'],
  ['Object (reason: quota)', { reason: 'quota' }, 'Object (reason: quota)'],
  ['Response (status: 503)', new Response(null, { status: 503 }), 'Response (status: 503)'],
  [REFUSED, refused, REFUSED],
  [
    'fetch failed',
    new TypeError('fetch failed', { cause: refused }),
    `TypeError: fetch failed; caused by ${REFUSED}`,
  ],
])('a job failure is described as "%s"', (error, thrown, details) => {
  expect(describeJobFailure(thrown)).toEqual({ error, details });
});

test('the description of any thrown value is non-empty and bounded in length', () => {
  const cycle = new Error('x'.repeat(100_000));
  cycle.cause = cycle;
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  const many = new AggregateError(Array.from({ length: 100 }, () => new Error(cycle.message)));
  for (const thrown of [
    cycle,
    proxy,
    many,
    '',
    Symbol('s'),
    Object.create(null),
    Object.assign(new Error('a'), { message: 5 }),
  ]) {
    const { error, details = '' } = describeJobFailure(thrown);
    expect([error.length > 0, error.length <= 1000, details.length <= 4000]).toEqual([true, true, true]);
    expect(toReportedError(thrown)).toBeInstanceOf(Error);
  }
});
