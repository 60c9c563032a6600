/** A sharded store with TLS and users, from the files that `quoin init` makes for it, which is then doubled, and halved again. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { ShardedStoreFile } from '../../../src/cli/shards/store-file.js';
import { connect } from '../../../src/client/index.js';
import { formatShardFile } from '../../../src/config/index.js';
import { quoin } from '../../cli/memory-io.js';
import { campaignTest } from '../../support/campaign-test.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';

interface Made {
  readonly ca: string;
  readonly nodes: readonly { readonly id: string; readonly configuration: string }[];
  readonly url: string;
  readonly password: string;
}

/** The pause between a client's requests, which leaves most of the processors to the nodes. */
const PAUSE_MS = 5;
const processes: QuoinProcess[] = [];
let directory: string;
let addresses: readonly string[];
let made: Made;
const keys = Array.from({ length: IS_CAMPAIGN ? 8 : 2 }, (_, index) => `key:${index}`);

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-secure-shards-'));
  const basePort = await freeBasePort(quoinPortOffsets(4));
  addresses = [0, 1, 2, 3].map((index) => `127.0.0.1:${basePort + 1000 + index}`);
});

afterAll(async () => {
  for (const one of processes) one.signal('SIGKILL');
  await Promise.all(processes.map((one) => one.end()));
  rmSync(directory, { recursive: true, force: true });
});

function start(configuration: string): QuoinProcess {
  const one = new QuoinProcess(['start', '--config', configuration]);
  processes.push(one);
  return one;
}

async function untilServing(nodes: readonly QuoinProcess[]): Promise<void> {
  for (const one of nodes)
    await waitFor('the node to serve', TIMEOUT_MS, () => {
      if (!one.alive) throw new Error(one.stderr);
      return (/the node serves/.test(one.stderr) && one.stdout.includes(' ready: ')) || undefined;
    });
}

const login = () => ({ QUOIN_URL: made.url, QUOIN_CA: made.ca, QUOIN_PASSWORD: made.password });

async function done(...words: readonly string[]): Promise<string> {
  const { code, out, err } = await quoin([...words, '--timeout', '60s'], login());
  if (code !== 0) expect.fail(`${words.join(' ')}: ${err}`);
  return out;
}

test('each node has a certificate and requires a login, also in shards that are added later', async () => {
  const [primary = '', replica = '', ...more] = addresses;
  const file = join(directory, 'shards.yaml');
  writeFileSync(file, formatShardFile([{ name: 'shard0', address: primary, replicas: [replica] }]));
  const dir = join(directory, 'store');
  const init = await quoin(['init', '--shards', file, '--dir', dir, '--json']);
  if (init.code !== 0) expect.fail(init.err);
  made = JSON.parse(init.out) as Made;
  expect(made.nodes.map(({ id }) => id)).toEqual(['shard0', 'shard0-replica1']);
  await untilServing(made.nodes.map(({ configuration }) => start(configuration)));

  for (const key of keys) await done('put', key, `value of ${key}`);
  const stranger = await quoin(['get', 'key:0'], { ...login(), QUOIN_PASSWORD: 'wrong' });
  expect([stranger.code, stranger.err]).toEqual([1, expect.stringContaining('NOT_AUTHENTICATED')]);

  const { configuration } = made.nodes[0]!;
  const reshard = ['cluster', 'reshard', '--config', configuration, '--add', more.join()];
  const begun = await done(...reshard, '--no-wait', '--json').catch(String);
  expect(JSON.parse(begun)).toMatchObject({ shards: [{ name: 'shard0' }, { name: 'shard1' }] });
  const added = ['shard1', 'shard1-replica1'].map((id) => join(dir, id, 'quoin.yaml'));
  await untilServing(added.map(start));
  // `static-store.test.ts` and `fewer-shards.test.ts` of `test/node/topologies` migrate the slots in virtual time.
  if (!IS_CAMPAIGN) return;
  expect(await done(...reshard)).toContain(`The store has 2 shards, as ${configuration} says.`);
  for (const key of keys) expect(await done('get', key)).toBe(`value of ${key}\n`);

  // All have the new file, and find each other with it.
  for (const one of processes) one.signal('SIGTERM');
  await Promise.all(processes.map((one) => one.end()));
  await untilServing([...made.nodes.map((node) => node.configuration), ...added].map(start));
  for (const key of keys) expect(await done('get', key)).toBe(`value of ${key}\n`);
});

campaignTest('the store shrinks to one shard under client load, and loses no write', async () => {
  const client = connect({
    nodes: [made.url],
    password: made.password,
    tls: { ca: readFileSync(made.ca, 'utf8') },
  });
  const bucket = client.bucket('default');
  let isOver = false;
  let written = 0;
  const write = async (): Promise<void> => {
    for (; !isOver; written++) {
      await bucket.set(`during:${written}`, String(written));
      await pause(PAUSE_MS);
    }
  };
  const read = async (): Promise<void> => {
    for (let turn = 0; !isOver; turn++) {
      const key = keys[turn % keys.length]!;
      const value = String(await bucket.get(key));
      if (value !== `value of ${key}`) expect.fail(`${key} is ${value}`);
      await pause(PAUSE_MS);
    }
  };
  const { configuration } = made.nodes[0]!;
  const halve = done('cluster', 'reshard', '--config', configuration, '--shards', '1').finally(() => {
    isOver = true;
  });
  const [said] = await Promise.all([halve, write(), read()]);
  expect(said).toContain(`The store has 1 shard, as ${configuration} says.`);
  // The nodes that have left end by themselves.
  await Promise.all(processes.slice(-2).map((one) => one.end()));
  for (let number = 0; number < written; number++) {
    const value = String(await bucket.get(`during:${number}`));
    if (value !== String(number)) expect.fail(`during:${number} is ${value}`);
  }
  client.close();
  for (const node of made.nodes) expect(new ShardedStoreFile(node.configuration).shards).toHaveLength(1);
});
