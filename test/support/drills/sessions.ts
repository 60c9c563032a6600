/** Workloads whose state passes from node to node. They run beside faults during which every group keeps serving. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { setTimeout as delay } from 'node:timers/promises';
import { type ClientReadableStream, credentials, Metadata } from '@grpc/grpc-js';
import { expect, onTestFinished } from 'vitest';
import type { WatchReply } from '../../../src/api/grpc/messages.js';
import { hasErrorCode } from '../../../src/client/bucket/key-errors.js';
import { clientOf } from '../../api/grpc/grpc-fixture.js';
import type { FleetNode } from '../processes/fleet.js';
import type { SecureLogin } from '../processes/real-clients.js';
import type { Workload } from './workload.js';

const RECONNECT_MS = 200;
const LEASE_MS = 30_000;
const PROBE_INTERVAL_MS = 2000;

interface WatchRequest {
  readonly bucket: string;
  readonly prefix: string;
  readonly login: SecureLogin;
  readonly signal: AbortSignal;
}

/** Yields the changes after a position, each as `KEY=VALUE`, with the position to resume from. */
type Watch = (node: FleetNode, request: WatchRequest, after: string) => AsyncIterable<[string[], string]>;

const formatAuthorization = ({ username, password }: SecureLogin): string => `Bearer ${username}.${password}`;

const WATCHES: Readonly<Record<string, Watch>> = {
  async *HTTP({ http }, { bucket, prefix, login, signal }, after) {
    const headers = {
      authorization: formatAuthorization(login),
      ...(after === '' ? {} : { 'last-event-id': after }),
    };
    const url = `https://${http}/v1/watch/${bucket}?prefix=${encodeURIComponent(prefix)}`;
    const request = get(url, { ...login.tls, headers, signal, agent: false }).on('error', () => undefined);
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    let text = '';
    const changes: string[] = [];
    for await (const chunk of response.setEncoding('utf8')) {
      const events = `${text}${String(chunk)}`.split('\n\n');
      text = events.pop()!;
      for (const event of events) {
        const [data, position] = [/^data: (.*)/m.exec(event)?.[1], /^id: (.*)/m.exec(event)?.[1]];
        const { type, key, value } = JSON.parse(data ?? '{}') as Record<string, string>;
        if (type !== undefined) changes.push(`${key}=${value}`);
        if (position !== undefined) yield [changes.splice(0), position];
      }
    }
  },

  async *gRPC({ grpc }, { bucket, prefix, login, signal }, after) {
    const options = { 'grpc.ssl_target_name_override': 'localhost' };
    const kv = clientOf('quoin.v1.KV', grpc, undefined, options, credentials.createSsl(login.tls.ca));
    const metadata = Metadata.fromHttp2Headers({ authorization: formatAuthorization(login) });
    const watch = kv.Watch as (request: object, metadata: Metadata) => ClientReadableStream<WatchReply>;
    const call = watch.call(kv, { bucket, prefix: Buffer.from(prefix), after }, metadata);
    const cancel = (): void => call.cancel();
    signal.addEventListener('abort', cancel);
    try {
      for await (const { changes = [], position } of call as AsyncIterable<WatchReply>)
        yield [
          changes.map(({ key, value }) =>
            [key, value].map((bytes) => Buffer.from(bytes ?? '').toString()).join('='),
          ),
          position,
        ];
    } finally {
      signal.removeEventListener('abort', cancel);
      kv.close();
    }
  },
};

/** Watches at one node after the other. Resolves, once the watch has begun, with the list to which it adds the changes. */
async function followAtAnyNode(
  watch: Watch,
  nodes: readonly FleetNode[],
  request: WatchRequest,
): Promise<string[]> {
  const seen: string[] = [];
  let after = '';
  let lastError: unknown;
  const follow = async (): Promise<void> => {
    for (let attempt = 0; !request.signal.aborted; attempt++) {
      try {
        for await (const [changes, position] of watch(nodes[attempt % nodes.length]!, request, after)) {
          seen.push(...changes);
          after = position;
        }
      } catch (error) {
        lastError = error;
      }
      await delay(RECONNECT_MS);
    }
  };
  void follow();
  await expect.poll(() => after !== '' || lastError).toBe(true);
  return seen;
}

export const SESSIONS: Readonly<Record<string, Workload>> = {
  /** Watchers of each protocol get every change once and in order. None is reset, not even one whose keys rest. */
  async watches(context) {
    const { buckets, linearizable, nodes, login, loops, tags } = context;
    if (linearizable === undefined) return undefined;
    // The keys of the bucket `raft` are in all groups.
    const bucket = context.client.bucket(buckets.some(({ name }) => name === 'raft') ? 'raft' : linearizable);
    const ending = new AbortController();
    onTestFinished(() => ending.abort());
    const follow = async (prefix: string): Promise<string[]> => {
      const seen: string[] = [];
      const changes = bucket.watch({ prefix });
      await changes.ready();
      (async () => {
        for await (const { key, value } of changes) seen.push(`${key}=${String(value)}`);
      })().catch((error: unknown) => seen.push(String(error)));
      return seen;
    };
    const quiet = await follow('quiet:');
    const watchers = new Map([['quoin/client', await follow('seen:')]]);
    const request = { bucket: bucket.name, prefix: 'seen:', login, signal: ending.signal };
    for (const [name, watch] of Object.entries(WATCHES))
      watchers.set(name, await followAtAnyNode(watch, nodes, request));
    const written: string[] = [];
    loops.repeat('watches', async (round) => {
      await Promise.all(tags.map((tag) => bucket.set(`seen:${tag}`, `${round}`)));
      written.push(...tags.map((tag) => `seen:${tag}=${round}`));
    });
    const sortByKey = (changes: readonly string[]): string[] =>
      changes.toSorted((one, other) => one.split('=')[0]!.localeCompare(other.split('=')[0]!));
    return async () => {
      for (const [name, seen] of watchers)
        await expect.poll(() => sortByKey(seen), { message: name }).toEqual(sortByKey(written));
      await bucket.set('quiet:key', 'last');
      await expect.poll(() => quiet).toEqual(['quiet:key=last']);
    };
  },

  /** A lock stays with its holder, whose writes with the fencing token succeed, unless writes stall for much of its lease. */
  async lock(context) {
    const { linearizable, loops, tags } = context;
    if (linearizable === undefined) return undefined;
    const bucket = context.client.bucket(linearizable);
    const name = `${tags[0]}lock`;
    let release = (): void => undefined;
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    onTestFinished(release);
    const { token, signal } = await new Promise<{ token: number; signal: AbortSignal }>((resolve, reject) => {
      bucket
        .lock(
          name,
          (held) => {
            resolve(held);
            return released;
          },
          { ttlMs: LEASE_MS },
        )
        .catch(reject);
    });
    const { slot } = await context.fleet.fetchJson<{ slot?: number | null }>(`/v1/buckets/${linearizable}`);
    // Only a bucket whose keys live together can check a token.
    const options = typeof slot === 'number' ? { token } : {};
    let writtenAtMs = performance.now();
    let hasStalled = false;
    const write = async (): Promise<void> => {
      await bucket.set(`${name}:value`, 'written', options).finally(() => {
        hasStalled ||= performance.now() - writtenAtMs > LEASE_MS / 2;
        writtenAtMs = performance.now();
      });
    };
    const keepWriting = async (): Promise<unknown> => {
      for (; !loops.isOver; await delay(PROBE_INTERVAL_MS)) await write();
      await write();
      return signal.reason;
    };
    const outcome = keepWriting().catch((error: unknown) => error);
    return async () => {
      const error = await outcome;
      if (!hasStalled || !hasErrorCode(error, 'LOCK_LOST')) expect(error).toBeUndefined();
    };
  },
};
