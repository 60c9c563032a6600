/** The router keeps a client's requests behind its large ones, and answers all that it holds when the node stops. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { SLOT_COUNT } from '../../../src/base/slots.js';
import type { Request } from '../../../src/replication/request.js';
import { routerOf } from '../../support/fakes/router.js';
import { createRequest } from '../../support/fakes/scripted-routes.js';
import { bucketOf } from '../../support/nodes/test-machine.js';

const LARGE_WRITE = `set a ${'v'.repeat(LIMITS.maxSmallRequestBytes)}`;

/** Group 1 owns all slots, and group 2 none. */
function createRouter() {
  const sent: (Request & { readonly group: number })[] = [];
  const owners = new Uint16Array(SLOT_COUNT).fill(1);
  const routes = new Map(
    [1, 2].map((group) => [group, { submit: (request: Request) => void sent.push({ ...request, group }) }]),
  );
  const router = routerOf({ routes, owners: () => owners });
  const client = {};
  const submit = (line: string): unknown[] => {
    const { request, replies } = createRequest(line, { client, bucket: { ...bucketOf(0), slot: 7 } });
    router.submit(request);
    return replies;
  };
  return { router, sent, submit };
}

test('requests to one group or to all stay behind a large write, and a count goes only to the owner', async () => {
  const { sent, submit } = createRouter();
  for (const line of [LARGE_WRITE, 'get a', 'dbsize', 'flushall']) submit(line);
  await nextIteration();
  const expected = ['set 1', 'get 1', 'dbsize 1', 'flushall 1', 'flushall 2'];
  expect(sent.map(({ definition, group }) => `${definition.name} ${group}`)).toEqual(expected);
});

test('a stop fails a held write, and a read that would have to run again', async () => {
  const { router, sent, submit } = createRouter();
  const replies = ['get a', 'get a', LARGE_WRITE].map(submit);
  for (const [at, { completion }] of sent.splice(0).entries())
    completion.complete(null, { logNumber: 1, term: 1, index: 2 - at, offset: 0 });
  router.stop();
  await nextIteration();
  expect([replies, sent]).toEqual([[[null], ['SHUTTING_DOWN'], ['SHUTTING_DOWN']], []]);
});
