/** Requests for a bucket whose logs have not started: a count is 0 only if no write can have preceded it. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { LogsWait } from '../../../src/node/routing/logs-wait.js';
import type { Route } from '../../../src/replication/request.js';
import { createRequest } from '../../support/fakes/scripted-routes.js';
import { bucketOf } from '../../support/nodes/test-machine.js';

function createWait(replication: 'mencius' | 'raft' = 'mencius') {
  const bucket = { ...bucketOf(0), replication };
  const confirmations: ((isNewest: boolean) => void)[] = [];
  const routes = new Map<number, Route>();
  const state = { canStart: true };
  const plan = () =>
    new Promise<void>((resolve, reject) => {
      confirmations.push((isNewest) => (isNewest ? resolve() : reject(new Error('the map has changed'))));
    });
  const update = async () => state.canStart && routes.set(1, { submit: () => {} });
  const wait = new LogsWait(
    {
      conditions: { until: async (condition) => condition() },
      known: { current: { epoch: 1 } },
      topology: { buckets: { update }, slots: { plan } },
    },
    { getRoutes: () => routes },
  );
  const hold = (line: string): unknown[] => {
    const { request, replies } = createRequest(line, { bucket });
    wait.hold(request, () => replies.push('sent'));
    return replies;
  };
  const confirm = async (isNewest: boolean): Promise<void> => {
    confirmations.shift()!(isNewest);
    await nextIteration();
  };
  return { state, routes, hold, confirm };
}

test('a count needs a confirmation that began after it, and starts no logs', async () => {
  const { routes, hold, confirm } = createWait();
  const replies = [hold('dbsize'), hold('dbsize')];
  await confirm(true);
  expect(replies).toEqual([[0], []]);
  await confirm(true);
  expect([replies, routes.size]).toEqual([[[0], [0]], 0]);
});

test('a count goes to the logs if the map has changed', async () => {
  const { hold, confirm } = createWait();
  const replies = hold('dbsize');
  await confirm(false);
  expect(replies).toEqual(['sent']);
});

test('a count goes to logs that the map has already', async () => {
  const replies = createWait('raft').hold('dbsize');
  await nextIteration();
  expect(replies).toEqual(['sent']);
});

test('a count behind a write goes to the logs', async () => {
  const { hold, confirm } = createWait();
  const replies = ['dbsize', 'set a 1', 'dbsize'].map(hold);
  await confirm(true);
  expect(replies).toEqual([[0], ['sent'], ['sent']]);
});

test('a request fails if the logs do not appear, and the next one tries again', async () => {
  const { state, hold } = createWait();
  state.canStart = false;
  const first = hold('get a');
  await nextIteration();
  state.canStart = true;
  const second = hold('get a');
  await nextIteration();
  expect([first, second]).toEqual([['NO_LEADER'], ['sent']]);
});
