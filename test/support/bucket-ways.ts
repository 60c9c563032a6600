/**
 * The transports to a bucket, each over the same three fake nodes: HTTP only, the Redis protocol, a proxy, and an embedded node.
 * A handle's guarantees hold for all of them (`test/client/conformance.full.test.ts`).
 */

import { waitFor } from '../../bench/support/wait.js';
import { startHttpServer } from '../../src/api/http/index.js';
import { startRespServer } from '../../src/api/resp/server.js';
import { StoreRequest } from '../../src/api/resp/session/pending.js';
import { QuoinError } from '../../src/base/errors.js';
import { LIMITS } from '../../src/base/limits.js';
import { openProxy } from '../../src/cli/open-proxy.js';
import type { Bucket } from '../../src/client/bucket/bucket.js';
import { BucketHandle } from '../../src/client/bucket/bucket-handle.js';
import { type ConnectOptions, connect } from '../../src/client/index.js';
import { NearCaches } from '../../src/client/near-cache/near-caches.js';
import type { HandleOptions } from '../../src/client/near-cache/options.js';
import { CallHost } from '../../src/embed/call-host.js';
import { type CallResult, CallWriter, readResponses } from '../../src/embed/packet.js';
import { type CallSender, WorkerTransport } from '../../src/embed/worker-transport.js';
import { FakeStore } from './fake-store.js';
import { createFakeCluster, type FakeNode, setAddresses } from './fakes/fake-node.js';

export const WAYS = ['HTTP', 'the Redis protocol', 'a proxy', 'an embedded node'] as const;
export type Way = (typeof WAYS)[number];

export interface OpenWay {
  /** They share one store. */
  readonly nodes: readonly FakeNode[];
  /** Further clients can connect to these. */
  readonly urls: string[];
  bucket(name?: string, options?: HandleOptions): Bucket;
  /** Closes the client alone. */
  end(): void;
  close(): Promise<void>;
}

/** Calls as an application's thread makes them. */
export function embeddedCaller(node: FakeNode): CallSender {
  const waiting = new Map<number, PromiseWithResolvers<CallResult>>();
  let calls = 0;
  const take = (id: number): PromiseWithResolvers<CallResult> => {
    const call = waiting.get(id)!;
    waiting.delete(id);
    return call;
  };
  const host = new CallHost(node, LIMITS, (packet) =>
    readResponses(packet, {
      value: (id, value) => take(id).resolve(value),
      error: (id, { code, message }) => take(id).reject(new QuoinError(code, message)),
    }),
  );
  return (bucket, command, args, quorum) => {
    const call = Promise.withResolvers<CallResult>();
    const id = ++calls;
    waiting.set(id, call);
    const writer = new CallWriter();
    writer.add({ id, bucket, command, args, ...(quorum && { quorum }) });
    host.receive(writer.take());
    return call.promise;
  };
}

/** Resolves once such calls arrive over the Redis protocol at the nodes that lead their keys. */
async function untilPipelined(
  nodes: readonly FakeNode[],
  call: (key: string) => Promise<unknown>,
): Promise<void> {
  for (const node of nodes) node.recording = true;
  const { slot } = nodes[0]!.store.bucket('default');
  const leaders = nodes.filter(({ id, data }) => slot === undefined || data.locate(slot).leader === id);
  const arrived = (): boolean => leaders.every(({ requests }) => requests.at(-1) instanceof StoreRequest);
  // Some tests give their client a timeout that is too short for opening its connections on a busy machine.
  await waitFor(
    'calls over the Redis protocol',
    120_000,
    async () => {
      // These keys are of three different thirds of the slots.
      await Promise.all(['a', 'b', 'c'].map(call));
      return arrived() || undefined;
    },
    0,
  );
  for (const node of nodes) node.requests.length = 0;
}

/** `resp`: false where the nodes' Redis ports cannot be reached. By default each node leads some keys, so that clients must route. */
async function openNodes(resp: boolean, store = new FakeStore({ keys: 'spread' })) {
  const nodes = createFakeCluster(3, store);
  const http = await Promise.all(nodes.map((node) => startHttpServer({ node, address: '127.0.0.1:0' })));
  const redis = await Promise.all(
    resp ? nodes.map((node) => startRespServer({ node, address: '127.0.0.1:0' })) : [],
  );
  const addresses = http.map(({ address }) => address);
  setAddresses(
    nodes,
    nodes.map((_, index) => redis[index]?.address ?? '127.0.0.1:0'),
    addresses,
  );
  return { nodes, addresses, servers: [...http, ...redis] };
}

export async function openWay(
  way: Way,
  options: Partial<ConnectOptions> = {},
  store?: FakeStore,
): Promise<OpenWay> {
  const { nodes, addresses, servers } = await openNodes(way !== 'HTTP', store);
  const urls = addresses.map((address) => `http://${address}`);
  const closeAll = async (): Promise<void> => {
    await Promise.all(servers.map((server) => server.close()));
  };
  if (way === 'an embedded node') {
    const caller = embeddedCaller(nodes[0]!);
    const nearCaches = new NearCaches();
    return {
      nodes,
      urls,
      bucket: (name = 'default', handling) =>
        nearCaches.getHandle(new BucketHandle(new WorkerTransport(name, caller)), handling),
      end: () => undefined,
      close: closeAll,
    };
  }
  const plan = { listen: { host: '127.0.0.1', port: 0 }, seeds: addresses };
  const proxy = way === 'a proxy' ? await openProxy(plan) : undefined;
  await proxy?.until((rotation) => rotation.healthy);
  const given = proxy === undefined ? addresses : [`127.0.0.1:${proxy.port}`];
  const client = connect({ nodes: given.map((address) => `http://${address}`), ...options });
  if (way !== 'HTTP') {
    await untilPipelined(nodes, (key) => client.bucket().get(key));
    // Writes have their own connections, which open later. A named user may lack the right to this one.
    if (options.username === undefined) await untilPipelined(nodes, (key) => client.bucket().delete(key));
  }
  return {
    nodes,
    urls,
    bucket: (name, handling) => client.bucket(name, handling),
    end: () => client.close(),
    close: async () => {
      client.close();
      await proxy?.close();
      await closeAll();
    },
  };
}
