/** Counts what a call of the client costs at the fake nodes of `openWay`, so that tests assert counts instead of times. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { IncomingMessage } from 'node:http';
import type { FakeStore } from '../fake-store.js';

const HTTP_REQUESTS = 'http.server.request.start';

interface RequestCounts {
  /** The names of the commands that have reached the store. A call takes no more round trips than this has names. */
  readonly commands: string[];
  /** The commands that go through the log. A real node syncs at most once for each. */
  writes: number;
  /** The client's periodic requests for the cluster's view do not count. */
  httpRequests: number;
}

export async function countRequests(store: FakeStore, work: () => Promise<unknown>): Promise<RequestCounts> {
  const counts: RequestCounts = { commands: [], writes: 0, httpRequests: 0 };
  const execute = store.execute.bind(store);
  const countHttp = (message: unknown): void => {
    const { url = '' } = (message as { request: IncomingMessage }).request;
    if (!/^\/(v1\/(cluster|nodes)|readyz|healthz)/.test(url)) counts.httpRequests++;
  };
  store.execute = (request, slotOwners) => {
    counts.commands.push(request.definition.name);
    if (request.definition.isWrite) counts.writes++;
    return execute(request, slotOwners);
  };
  subscribe(HTTP_REQUESTS, countHttp);
  try {
    await work();
    return counts;
  } finally {
    unsubscribe(HTTP_REQUESTS, countHttp);
    store.execute = execute;
  }
}
