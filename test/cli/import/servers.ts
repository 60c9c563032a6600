/** The servers of a test of `quoin import` and `quoin export`: a node in this process for the file, and a redis-server for each test. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { run } from '../../../src/cli/run.js';
import { freePort, type RedisServer, startRedisServer } from '../../support/processes/redis-server.js';
import { type SingleNode, startSingleNode } from '../../support/processes/single-node.js';
import { RespClient } from '../../support/resp-client.js';
import { MemoryIo, type Outcome, quoin } from '../memory-io.js';
import { call, callAll, readContents } from '../redis-contents.js';

export const DEADLINE_MS = 240_000;

export let directory: string;
let node: SingleNode;
export let client: RespClient;
export let redis: RestartableRedis;
export let source: string;
export let environment: Record<string, string>;
export const cleanUps: (() => unknown)[] = [];

export interface RestartableRedis extends RedisServer {
  readonly url: string;
  readonly folder: string;
  /** Kills the server if it runs, and starts it at the same port with what it has saved. */
  restart(): Promise<void>;
}

export async function startRedis(...options: string[]): Promise<RestartableRedis> {
  const folder = mkdtempSync(join(directory, 'redis-'));
  const all = [
    '--dir',
    folder,
    '--repl-diskless-sync-delay',
    '0',
    '--enable-debug-command',
    'yes',
    ...options,
  ];
  const started = await startRedisServer(...all);
  const server: RestartableRedis = {
    ...started,
    url: `redis://127.0.0.1:${started.port}`,
    folder,
    async restart() {
      await server.stop();
      Object.assign(server, await startRedisServer(...all, '--port', String(server.port)));
      await waitForInfo(server, '\nloading:0');
    },
  };
  cleanUps.push(() => server.stop());
  return server;
}

export function useServers(): void {
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'quoin-import-test-'));
    // The tests use the databases up to 7, and each further bucket slows every FLUSHALL and every comparison.
    node = await startSingleNode({ cluster: { databases: 8 } });
    client = await RespClient.open(splitAddress(node.addresses.resp).port);
  });

  beforeEach(async () => {
    redis = await startRedis('--databases', '20');
    source = redis.url;
    environment = {
      QUOIN_URL: `redis://${node.addresses.resp}`,
      HOME: mkdtempSync(join(directory, 'home-')),
    };
    await call(client, 'FLUSHALL');
  });

  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
  });

  afterAll(async () => {
    client.close();
    await node.stop();
    rmSync(directory, { recursive: true });
  });
}

export const command = (...words: string[]): Promise<Outcome> => quoin(words, environment);

export async function succeed(...words: string[]): Promise<Outcome> {
  const outcome = await command(...words);
  expect(outcome.code, outcome.err + outcome.out).toBe(0);
  return outcome;
}

/** Progress and warnings may precede the error. */
export function expectError(outcome: Pick<Outcome, 'code' | 'err'>, code: string, text: string): void {
  expect(outcome.code).toBe(code === 'USAGE' ? 2 : 1);
  expect(outcome.err.trimEnd().split('\n').at(-1)).toContain(`quoin: ${code}: `);
  expect(outcome.err).toContain(text);
}

export async function expectSameContents(
  databases: readonly number[] = [0, 7],
  other = redis.client,
): Promise<void> {
  expect(await readContents(client, databases)).toEqual(await readContents(other, databases));
}

export async function saveSnapshot(): Promise<string> {
  // Redis rejects SAVE until it has reaped the child that made an import's snapshot.
  await waitFor('the snapshot', DEADLINE_MS, () => call(redis.client, 'SAVE'));
  return join(redis.folder, 'dump.rdb');
}

/** An import that runs until the test stops it. */
export class Following extends MemoryIo {
  readonly ended: Promise<number>;
  code: number | undefined;
  #onStop: ((again: boolean) => void) | undefined;

  constructor(...words: string[]) {
    super(environment);
    this.ended = run(['import', ...words, '--follow'], this).then((code) => {
      this.code = code;
      return code;
    });
    cleanUps.push(() => this.kill());
  }

  override onStop(callback?: (again: boolean) => void): () => void {
    this.#onStop = callback;
    return () => undefined;
  }

  async copied(times = 1): Promise<this> {
    await waitFor(
      'the copy',
      DEADLINE_MS,
      () => this.code ?? (this.out.split('imported').length > times || undefined),
    );
    expect(this.code, this.err).toBeUndefined();
    return this;
  }

  requestStop(): Promise<number> {
    this.#onStop?.(false);
    return this.ended;
  }

  async stop(): Promise<void> {
    expect(await this.requestStop(), this.err).toBe(0);
  }

  /** Expects the import to fail before it has made more than `copies` full copies. */
  async expectFailure(code: string, text: string, copies = 1): Promise<void> {
    await until(
      'the import to end',
      () => this.code !== undefined || this.out.split('imported').length > copies + 1,
    );
    expectError({ code: this.code ?? 0, err: this.err }, code, text);
  }

  kill(): Promise<number> {
    this.#onStop?.(true);
    return this.ended;
  }
}

/** Resolves when Quoin has all writes so far. */
export async function waitForReplica(): Promise<void> {
  expect(await call(redis.client, `WAIT 1 ${DEADLINE_MS}`)).toBe(1);
}

/** Starts a Redis Cluster. The first master has the key b, and the second has a. */
export async function startRedisCluster(): Promise<[RestartableRedis, RestartableRedis]> {
  const busPorts = [await freePort(), await freePort()];
  const [first, second] = [
    await startRedis('--cluster-enabled', 'yes', '--cluster-port', String(busPorts[0])),
    await startRedis('--cluster-enabled', 'yes', '--cluster-port', String(busPorts[1])),
  ];
  await callAll(first.client, 'CLUSTER SET-CONFIG-EPOCH 1', 'CLUSTER ADDSLOTSRANGE 0 8191');
  await callAll(second.client, 'CLUSTER SET-CONFIG-EPOCH 2', 'CLUSTER ADDSLOTSRANGE 8192 16383');
  await call(first.client, `CLUSTER MEET 127.0.0.1 ${second.port} ${busPorts[1]}`);
  for (const { client: master } of [first, second])
    await waitFor(
      'the cluster',
      DEADLINE_MS,
      async () => String(await call(master, 'CLUSTER INFO')).includes('state:ok') || undefined,
    );
  return [first, second];
}

export async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  await waitFor(what, DEADLINE_MS, async () => (await condition()) || undefined);
}

export function waitForInfo(server: RedisServer, text: string): Promise<void> {
  return until(text, async () => String(await call(server.client, 'INFO')).includes(text));
}

export async function restartQuoin(): Promise<void> {
  client.close();
  node = await node.restart();
  client = await RespClient.open(splitAddress(node.addresses.resp).port);
}
