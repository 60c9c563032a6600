/**
 * Data written by released versions opens without loss: data directories of nodes that were killed, a backup, an archive.
 *
 * `fixtures/version-0.1.tar.gz` has the directories of a cluster of three nodes with the buckets `default`, `raft`, `quorum`,
 * `ledger` (raft, memory), `sessions` (quorum, memory) and `cache` (the same with eviction). `fixtures/version-0.2.tar.gz` has
 * those of a managed cluster with each replication on each engine, of a ring and of a sharded store; `content.json` names their
 * buckets, and how many keys `writing:*` of each were acknowledged before the nodes were killed. Their `reserve-small` is left
 * out: random bytes, which nodes write again. `fixtures/moving-0.2.tar.gz` has two nodes that were killed while a large slot
 * moved, of which some parts had come.
 *
 * Keys `early:*` were written before the last checkpoint and `late:*` after it. Each bucket has some that are numbered, one that
 * was replaced, one that was deleted, one with a time to live, and from 0.2 on a large one.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { QUOIN } from '../../../bench/support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { computeSlot } from '../../../src/base/slots.js';
import { connect } from '../../../src/client/index.js';
import { quoin } from '../../cli/memory-io.js';
import { campaignTest } from '../../support/campaign-test.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { Fleet, type FleetOptions, QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux', 'tar');

interface Content {
  readonly buckets: readonly string[];
  /** The last of the keys `writing:1`, `writing:2`, ... of each bucket that was acknowledged. */
  readonly written: Readonly<Record<string, number>>;
}

let released: string;
let content: {
  readonly managed: Content & { readonly moment: string };
  readonly ring: Content;
  readonly shards: Content;
};

function unpack(name: string, directory: string): void {
  const fixture = fileURLToPath(new URL(`../fixtures/${name}.tar.gz`, import.meta.url));
  execFileSync('tar', ['-xzf', fixture, '-C', directory]);
}

beforeAll(() => {
  released = mkdtempSync(join(tmpdir(), 'quoin-released-'));
  unpack('version-0.2', released);
  content = JSON.parse(readFileSync(join(released, 'content.json'), 'utf8')) as typeof content;
});
afterAll(() => rmSync(released, { recursive: true, force: true }));

/** Reads keys through each of some nodes in turn. */
class Reader {
  readonly #hosts: readonly string[];
  #reads = 0;

  /** `hosts`: the nodes' HTTP addresses. */
  constructor(hosts: readonly string[]) {
    this.#hosts = hosts;
  }

  #pickUrl(): string {
    return `http://${this.#hosts[this.#reads++ % this.#hosts.length]}`;
  }

  async get(bucket: string, key: string): Promise<Response> {
    return await fetch(`${this.#pickUrl()}/v1/kv/${bucket}/${key}`, {
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
  }

  async text(bucket: string, key: string): Promise<string> {
    return await (await this.get(bucket, key)).text();
  }

  /** The keys `PHASE:1`, `PHASE:2`, ... of a bucket. */
  async #expectNumbered(bucket: string, phase: string, count: number): Promise<void> {
    const numbers = Array.from({ length: count }, (_, index) => index + 1);
    const client = connect({ nodes: [this.#pickUrl()], timeoutMs: TIMEOUT_MS });
    const keys = numbers.map((number) => `${phase}:${number}`);
    const values = await client
      .bucket(bucket)
      .getMany(keys)
      .finally(() => client.close());
    expect(values.map(String)).toEqual(numbers.map((number) => `${bucket}-${phase}-${number}`));
  }

  /** The keys `early:*` or `late:*` of a bucket. */
  async expectPhase(bucket: string, phase: string, numbered: number, replacement = 'new'): Promise<void> {
    await this.#expectNumbered(bucket, phase, numbered);
    expect(await this.text(bucket, `${phase}:replaced`)).toBe(replacement);
    expect((await this.get(bucket, `${phase}:deleted`)).status).toBe(404);
    const expiring = await this.get(bucket, `${phase}:expiring`);
    expect([await expiring.text(), Number(expiring.headers.get('quoin-ttl')) > 1e9]).toEqual(['soon', true]);
  }

  /** All that a cluster of version 0.2 held; `replacement`: what `early:replaced` was in the end. */
  async expectContent({ buckets, written }: Content, replacement = 'new'): Promise<void> {
    for (const bucket of buckets) {
      await this.expectPhase(bucket, 'early', 20, replacement);
      await this.expectPhase(bucket, 'late', 20);
      for (const phase of ['early', 'late'])
        expect((await this.text(bucket, `${phase}:large`)) === bucket.repeat(40_000)).toBe(true);
      await this.#expectNumbered(bucket, 'writing', written[bucket]!);
    }
  }
}

/** Opens directories at other ports. A second start checks that they still open after this version has written to them. */
async function openDirectories(
  { startsTwice = IS_CAMPAIGN, ...options }: FleetOptions & { readonly startsTwice?: boolean },
  fill: (directory: string) => void,
  read: (reader: Reader, fleet: Fleet) => Promise<void>,
): Promise<void> {
  const fleet = await Fleet.prepare({ hasElections: true, ...options });
  try {
    fill(fleet.directory);
    for (const start of startsTwice ? ['first', 'second'] : ['first']) {
      if (start === 'second') await fleet.kill(...fleet.nodes.map(({ id }) => id));
      for (const { id } of fleet.nodes) fleet.startNode(id);
      await fleet.untilReady();
      await read(new Reader(fleet.nodes.map(({ http }) => http)), fleet);
    }
  } catch (error) {
    process.stderr.write(fleet.output());
    throw error;
  } finally {
    await fleet.stop();
  }
}

const copyOf =
  (cluster: string) =>
  (directory: string): void =>
    void execFileSync('cp', ['-r', `${join(released, cluster)}/.`, directory]);

async function bucketsOf(fleet: Fleet): Promise<[number, string][]> {
  const answer = await fetch(`http://${fleet.nodes[0]!.http}/v1/buckets`);
  const { buckets } = (await answer.json()) as { buckets: { id: number; name: string }[] };
  return buckets.map(({ id, name }) => [id, name]);
}

/** The user `app`, made by version 0.2, may read the keys `early:*`. */
async function expectUser(fleet: Fleet): Promise<void> {
  const authorization = `Basic ${Buffer.from('app:secret-0.2').toString('base64')}`;
  const statuses = ['early:1', 'late:1'].map(async (key) => {
    const url = `http://${fleet.nodes.at(-1)!.http}/v1/kv/default/${key}`;
    return (await fetch(url, { headers: { authorization } })).status;
  });
  expect(await Promise.all(statuses)).toEqual([200, 403]);
}

test('the directories of a 0.1 cluster open with all keys and bucket ids', async () => {
  await openDirectories(
    { cluster: { name: 'released' } },
    (directory) => unpack('version-0.1', directory),
    async (reader, fleet) => {
      for (const bucket of ['default', 'ledger', 'quorum', 'sessions', 'cache'])
        for (const phase of ['early', 'late']) await reader.expectPhase(bucket, phase, 40);
      expect([await reader.text('default', 'visits'), await reader.text('default', 'long')]).toEqual([
        '2',
        'aaaa',
      ]);
      // Number 3 was dropped.
      expect(await bucketsOf(fleet)).toEqual([
        [0, 'default'],
        [1, 'raft'],
        [2, 'quorum'],
        [4, 'ledger'],
        [5, 'sessions'],
        [6, 'cache'],
      ]);
    },
  );
});

test('a managed 0.2 cluster opens with its user and the keys of each replication on each engine', async () => {
  await openDirectories({ cluster: { name: 'managed' } }, copyOf('managed'), async (reader, fleet) => {
    await reader.expectContent(content.managed, 'newer');
    await expectUser(fleet);
  });
});

// The test above opens the same directory, and `operating/recover.test.ts` proves the command.
campaignTest('one node of a 0.2 cluster serves its keys alone after `quoin recover`', async () => {
  const recover = (directory: string): void => {
    copyOf('managed')(directory);
    execFileSync(process.execPath, [QUOIN, 'recover', join(directory, 'n1'), '--yes']);
  };
  // The last acknowledged write may have been on the other two nodes alone.
  const written = Object.fromEntries(
    Object.entries(content.managed.written).map(([name, count]) => [name, count - 1]),
  );
  await openDirectories(
    { nodes: 1, cluster: { name: 'managed' }, startsTwice: true },
    recover,
    async (reader, fleet) => {
      await reader.expectContent({ ...content.managed, written }, 'newer');
      await expectUser(fleet);
    },
  );
});

test('a 0.2 cluster that was killed during a slot migration keeps all keys and completes the migration', async () => {
  const options = { nodes: 2, cluster: { name: 'moving', replicas: 1 } };
  await openDirectories(
    options,
    (directory) => unpack('moving-0.2', directory),
    async (reader, fleet) => {
      for (let key = 0; key < 63; key++)
        expect((await reader.text('default', `{big}:${key}`)) === `${key}:`.padEnd(500_000, 'x')).toBe(true);
      expect(await reader.text('default', 'small')).toBe('one');
      const slot = computeSlot(Buffer.from('big'));
      await waitFor('the slot to move', TIMEOUT_MS, async () => {
        const owner = (await fleet.groups('n1')).find(({ slots }) =>
          slots.some(({ from, to }) => from <= slot && slot <= to),
        );
        return owner?.id === 2 || undefined;
      });
    },
  );
});

// `cluster/ring-parts.test.ts` opens a ring of 0.2 too.
campaignTest('a 0.2 ring opens with all keys and its user', async () => {
  const options = { cluster: { name: 'ring', topology: 'chord' }, sections: { buckets: [] } };
  await openDirectories(options, copyOf('ring'), async (reader, fleet) => {
    await reader.expectContent(content.ring);
    await expectUser(fleet);
  });
});

test('a 0.2 sharded store opens with all keys', async () => {
  const port = (await freeBasePort(quoinPortOffsets(1))) + 1000;
  const nodes = { shard0: '127.0.0.2', 'shard0-replica': '127.0.0.22', shard1: '127.0.0.3' };
  const file = join(released, 'shards.yaml');
  writeFileSync(
    file,
    `Shard: { Name: shard0, Index: 0, Address: 127.0.0.2:${port}, Replicas: [127.0.0.22:${port}] }\n---\nShard: { Name: shard1, Index: 1, Address: 127.0.0.3:${port} }\n`,
  );
  const processes = Object.entries(nodes).map(([name, host]) => {
    const who =
      name === 'shard0-replica' ? ['--shard', 'shard0', '--replica', `${host}:${port}`] : ['--shard', name];
    return new QuoinProcess([
      'start',
      '--config',
      file,
      ...who,
      '--db-location',
      join(released, 'shards', name),
    ]);
  });
  try {
    const hosts = Object.values(nodes).map((host) => `${host}:${port}`);
    for (const host of hosts)
      await waitFor(`the node at ${host} to serve`, TIMEOUT_MS, async () => {
        return (await fetch(`http://${host}/readyz`)).ok || undefined;
      });
    await new Reader(hosts).expectContent(content.shards);
  } catch (error) {
    process.stderr.write(processes.map(({ stderr }) => stderr).join('\n'));
    throw error;
  } finally {
    for (const one of processes) one.signal('SIGKILL');
    await Promise.all(processes.map((one) => one.exited));
  }
});

test('a backup and an archive of 0.2 are restored, also to a point in time', async () => {
  const fleet = await Fleet.start({ nodes: 1 });
  try {
    const reader = new Reader([fleet.nodes[0]!.http]);
    const restore = async (...words: readonly string[]): Promise<void> => {
      const { code, err } = await quoin(['restore', ...words, '--url', `redis://${fleet.nodes[0]!.resp}`]);
      expect(code, err).toBe(0);
    };
    await restore(join(released, 'backup.quoin'));
    for (const bucket of content.managed.buckets) await reader.expectPhase(bucket, 'early', 20);

    const archive = join(released, 'archive');
    await restore(archive, '--bucket', 'default=latest');
    await restore(archive, '--at', content.managed.moment, '--bucket', 'default=before');
    expect(await reader.text('latest', 'early:replaced')).toBe('newer');
    expect(await reader.text('before', 'early:replaced')).toBe('new');
  } finally {
    await fleet.stop();
  }
});
