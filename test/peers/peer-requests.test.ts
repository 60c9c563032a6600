import { expect, test } from 'vitest';
import { PeerPolls } from '../../src/peers/peer-polls.js';
import { countIdsFrom, PeerRequests, type PeerRequestsOptions } from '../../src/peers/peer-requests.js';
import { ConditionWaiter } from '../../src/replication/condition-waiter.js';
import { ManualClock } from '../support/fakes/manual-env.js';

function createRequests(options: Partial<PeerRequestsOptions<string, number>> = {}) {
  const clock = new ManualClock();
  const sent: number[] = [];
  const failed: string[] = [];
  const requests = new PeerRequests<string>({
    clock,
    timers: clock,
    nextId: countIdsFrom(1),
    send: (id, request) => {
      sent.push(id);
      return request !== 'unlinked';
    },
    onFailure: (request, failure) => failed.push(`${request} ${failure}`),
    ...options,
  });
  return { clock, sent, failed, requests };
}

test('a request is answered once, and only by the node that got it', () => {
  const { clock, failed, requests } = createRequests();
  const id = requests.start('a', 100, 'n2');
  expect(['n3', 'n2', 'n2'].map((from) => requests.take(id, from))).toEqual([undefined, 'a', undefined]);
  clock.advance(100);
  expect(failed).toEqual([]);
});

test('each request fails at its own deadline', () => {
  const { clock, failed, requests } = createRequests();
  requests.start('long', 300);
  requests.start('short', 100);
  requests.extendDeadline(requests.start('extended', 100), 100);
  for (const request of ['short', 'extended', 'long']) {
    clock.advance(99);
    expect(failed).toEqual([]);
    clock.advance(1);
    expect(failed.splice(0)).toEqual([`${request} timeout`]);
  }
});

test('a shortened deadline is never later than the first one', () => {
  const { clock, failed, requests } = createRequests();
  requests.shortenDeadline(requests.start('long', 300), 50);
  requests.shortenDeadline(requests.start('short', 100), 200);
  for (const request of ['long', 'short']) {
    clock.advance(50);
    expect(failed.splice(0)).toEqual([`${request} timeout`]);
  }
});

test('requests fail without a link, when their peer is reset, and when the node stops', () => {
  const { failed, requests } = createRequests();
  requests.start('a', 100, 'n3');
  requests.start('b', 100, 'n2');
  requests.start('unlinked', 100, 'n4');
  requests.peerReset('n2');
  requests.stop();
  expect([failed, requests.size]).toEqual([['unlinked unsent', 'b reset', 'a stopped'], 0]);
});

test('a request is sent again with its id until its deadline, also if it could not be sent', () => {
  const { clock, sent, failed, requests } = createRequests({ resendMs: 100 });
  requests.start('unlinked', 300);
  for (let step = 0; step < 5; step++) clock.advance(100);
  expect([sent, failed]).toEqual([[1, 1, 1], ['unlinked timeout']]);
});

test('a retry that starts during a reset survives it', () => {
  const { requests } = createRequests({
    onFailure: (request): void => {
      if (request === 'first') requests.start('retry', 100, 'n2');
    },
  });
  requests.start('first', 100, 'n2');
  requests.peerReset('n2');
  expect(requests.find(2)).toBe('retry');
});

test('a poll asks silent nodes again, and ignores responses to an earlier process', async () => {
  const clock = new ManualClock();
  const conditions = new ConditionWaiter(clock);
  const startPoll = (boot: string) => {
    const polls = new PeerPolls<string>({ clock, conditions, peers: { boot } }, 100);
    const responses = new Map<string, string>();
    const sent: { to: string; id: number }[] = [];
    const done = polls.run(1000, {
      responses,
      listRecipients: () => ['n2', 'n3'].filter((node) => !responses.has(node)),
      send: (to, id) => sent.push({ to, id }),
    });
    return { polls, responses, sent, done, id: sent[0]!.id };
  };
  const earlier = startPoll('aaaaaaaaaaaaaaaa');
  const { polls, responses, sent, done, id } = startPoll('bbbbbbbbbbbbbbbb');
  polls.receive(id, 'n2', 'two');
  polls.receive(earlier.id, 'n3', 'outdated');
  clock.advance(100);
  conditions.tick();
  expect(sent.map(({ to }) => to)).toEqual(['n2', 'n3', 'n3']);
  polls.receive(id, 'n3', 'three');
  conditions.tick();
  await done;
  expect([[...responses.values()], polls.size]).toEqual([['two', 'three'], 0]);
});
