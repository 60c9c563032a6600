/**
 * Each design meets the same faults on one cluster of its preset, while clients use the interface of its paper. Their replies must
 * fit the bucket's model, and no fault may lose a key that was written before an earlier one.
 * Only a campaign and `npm run test:release` run every fault on every preset. `kill.test.ts` and `network.test.ts` kill and pause
 * the nodes of `practical`, and the simulator gives all these faults to all designs.
 */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { computeSlot, SLOT_COUNT } from '../../../src/base/slots.js';
import { getPreset } from '../../../src/cli/up/presets.js';
import { proxyCertificate } from '../../../src/cli/up/secured.js';
import { campaignSuite, campaignTest } from '../../support/campaign-test.js';
import { Drill, type Scope } from '../../support/drills/drill.js';
import { isolate, wrapForPartitions } from '../../support/drills/partitions.js';
import { checkDesignProgram, runReadmeProgram } from '../../support/drills/programs.js';
import { speakGetAndPut, speakGrpc, speakRest } from '../../support/drills/protocols.js';
import { addAndRemoveNode, doubleAndHalveShards } from '../../support/drills/resizing.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { type SecureLogin, within } from '../../support/processes/real-clients.js';
import { type ClientProtocol, expectEqualReplicas } from '../../support/recorded-load.js';

type Fault = 'kill' | 'partition' | 'lost disk';

interface Design {
  readonly preset: string;
  /** The faults that also run outside a campaign. */
  readonly faults: readonly Fault[];
  /** Values of `--set`. */
  readonly settings?: readonly string[];
  /** Default: the Redis protocol. */
  readonly protocol?: (login: SecureLogin, proxy: string) => ClientProtocol;
  /** Whether one copy acknowledges a write. A node then serves without the others, and its latest writes are lost with its disk. */
  readonly isAsynchronous?: boolean;
  /** The bucket in which the design's program keeps its table, if it can have one. */
  readonly tables?: string;
}

const PRACTICAL: Design = { preset: 'practical', faults: ['partition', 'lost disk'], tables: 'default' };
const MEMORY: Design = { preset: 'memory', faults: ['lost disk'], protocol: speakRest, tables: 'shop' };
const PRESETS: readonly Design[] = [
  PRACTICAL,
  { preset: 'simple', faults: ['lost disk'], protocol: speakGetAndPut, isAsynchronous: true },
  { preset: 'chord', faults: ['partition'], protocol: speakGrpc, isAsynchronous: true },
  { preset: 'mencius', faults: ['kill'], protocol: speakGrpc, tables: 'shop' },
  MEMORY,
];
/** With frequent checkpoints, a start finds some writes in the engine's files and others in the log. */
const withEngine = (engine: string): Design => ({
  ...PRACTICAL,
  settings: [`buckets[0].engine=${engine}`, 'storage.checkpointInterval=3s'],
});
const VARIANTS: Readonly<Record<string, Design>> = {
  'engine memory': withEngine('memory'),
  'engine rocksdb': withEngine('rocksdb'),
  'clean-up and midpoint placement': {
    ...MEMORY,
    settings: ['buckets[0].maxIdle=1h', 'cluster.placement=midpoint'],
  },
};

const WORKLOADS = ['registers', 'retries', 'table', 'http'];
/** The keys are in few slots, because empty slots migrate much faster. These are evenly spaced, so a new node gets some. */
const TAGS = Array.from({ length: 12 }, (_, index) => findTag(Math.floor(((index + 0.5) * SLOT_COUNT) / 12)));
const FIRST_KEYS = Array.from(
  { length: 80 },
  (_, index) => `${TAGS[index % TAGS.length]}first once:${index}`,
);
const DELETED_KEYS = FIRST_KEYS.slice(0, 20);
/** A fault lasts longer than an election timeout, also where no client has to wait for one. */
const MIN_FAULT_MS = 2000;
/** The clients work when a fault wakes them, and leave the processors to up to eight nodes in between. */
const MEAN_PAUSE_MS = 15_000;
const EVERYTHING: Scope = { nodes: 'all', groups: 'all' };

/** Returns a hash tag whose slot is close to this one. */
function findTag(slot: number): string {
  for (let number = 0; ; number++)
    if (Math.abs(computeSlot(Buffer.from(`${number}`)) - slot) < 10) return `{${number}}`;
}

/** Runs `quoin proxy` for the enclosing suite, and returns a function that gives its address. */
function useProxy(drill: Drill): () => string {
  let proxy: QuoinProcess | undefined;
  const readAddress = (): string => (JSON.parse(proxy!.stdout) as { http: string }).http;
  beforeAll(async () => {
    const { nodes, directory, login } = drill.fleet;
    const listener = ['--listen', '127.0.0.1:0', '--listen-cert', proxyCertificate(directory, 'n1').cert];
    proxy = new QuoinProcess(
      [
        'proxy',
        '--json',
        ...listener,
        '--user',
        login!.username,
        '--nodes',
        nodes.map(({ http }) => http).join(),
      ],
      ['env', ...Object.entries(drill.environment).map((variable) => variable.join('='))],
    );
    await waitFor('the proxy to serve', TIMEOUT_MS, readAddress);
  });
  afterAll(() => {
    proxy?.signal('SIGKILL');
    return proxy?.exited;
  });
  return readAddress;
}

function drillDesign(design: Design): void {
  const { preset, faults, settings = [], protocol, isAsynchronous = false, tables } = design;
  const testOf = (fault: Fault) => (faults.includes(fault) ? test : campaignTest);
  const { isSharded = false, proxy: hasProxy } = getPreset(preset);
  const drill: Drill = new Drill({
    preset,
    buckets: ['default'],
    meanPauseMs: MEAN_PAUSE_MS,
    settings: () => settings,
    wrapper: wrapForPartitions,
    protocol: protocol && ((login) => protocol(login, readProxyAddress())),
  });
  const readProxyAddress = hasProxy ? useProxy(drill) : () => '';
  /** The keys that are written only once, as they were after the last fault. */
  let kept: Record<string, string> = {};

  async function readBucket(name = 'default', ids = drill.ids): Promise<Record<string, string>> {
    const entries: Record<string, string> = {};
    for await (const { key, value } of drill.openBucket(name, ids).entries()) entries[key] = String(value);
    return entries;
  }

  async function expectKept(ids?: string[]): Promise<Record<string, string>> {
    const entries = await readBucket('default', ids);
    expect(entries).toMatchObject(kept);
    expect(DELETED_KEYS.filter((key) => key in entries)).toEqual([]);
    return entries;
  }

  async function run(scope: Scope, fault: () => Promise<void>): Promise<void> {
    await drill.run({ workloads: WORKLOADS, ...scope }, fault);
    kept = Object.fromEntries(Object.entries(await expectKept()).filter(([key]) => key.includes('once:')));
  }

  /** Returns the leader, the primary or the first replica of the key `key`, another replica, and what its failure touches. */
  async function findVictim(): Promise<{ victim: string; replica: string; scope: Scope }> {
    const group = await drill.fleet.findGroup('key');
    const { leader, members } = (await drill.fleet.groups(drill.ids[0]!)).find(({ id }) => id === group)!;
    const victim = leader ?? members[0]!;
    const scope = isSharded ? { nodes: members, groups: [group] } : { nodes: [victim] };
    return { victim, replica: members.find((id) => id !== victim)!, scope };
  }

  /** A shard of two nodes waits for its primary or an operator, so only the other shard serves. */
  async function untilOthersServe(): Promise<void> {
    await delay(MIN_FAULT_MS);
    await (isSharded ? drill.bystanders : drill).untilAllWork(1);
  }

  test("the design's program runs, and the README's program runs or names a remedy that works", async () => {
    await checkDesignProgram(drill, preset);
    if (tables === undefined)
      expect(await runReadmeProgram(drill)).toContain('this design cannot hold a table');
    else if (tables !== 'default') {
      expect(await runReadmeProgram(drill)).toContain("createBucket({ name, keys: 'together' })");
      await drill.quoin('bucket', 'create', 'remedy', '--keys', 'together');
      expect(await runReadmeProgram(drill, '/remedy')).toBe('welcome, ada@example.com\n');
      await drill.quoin('bucket', 'drop', 'remedy', '--yes');
    }
  });

  test('keys are written and deleted on all replicas', async () => {
    const bucket = drill.openBucket('default');
    await Promise.all(FIRST_KEYS.map((key) => bucket.set(key, key)));
    await expectEqualReplicas(drill.fleet);
    await Promise.all(DELETED_KEYS.map((key) => bucket.delete(key)));
    await expectEqualReplicas(drill.fleet);
    kept = Object.fromEntries(FIRST_KEYS.slice(DELETED_KEYS.length).map((key) => [key, key]));
    await expectKept();
  });

  testOf('kill')('the others serve while a node is killed, and it returns with all writes', async () => {
    const { victim, scope } = await findVictim();
    await run(
      { ...scope, ...(IS_CAMPAIGN && { workloads: undefined, buckets: [tables ?? 'quorum'] }) },
      async () => {
        await drill.kill(victim);
        await untilOthersServe();
        if (IS_CAMPAIGN && !isSharded)
          await drill.createBucket(
            'later',
            '--replication',
            preset === 'mencius' ? preset : 'quorum',
            '--keys',
            'spread',
          );
      },
    );
  });

  campaignTest('the others serve while a node is paused, and it catches up', async () => {
    const { victim, scope } = await findVictim();
    await run(scope, async () => {
      await drill.hurry();
      await drill.fleet.process(victim).pause();
      await untilOthersServe().finally(() => drill.fleet.process(victim).signal('SIGCONT'));
    });
  });

  testOf('partition')(
    `a node that is cut off ${isAsynchronous ? 'takes writes, which the others get later' : 'serves no stale read and acknowledges no write'}`,
    async () => {
      const { victim, replica, scope } = await findVictim();
      const send = async (id: string, path: string): Promise<string> =>
        String((await drill.fleet.get(id, path)).body);
      const put = (id: string, value: string): Promise<void> =>
        expect.poll(() => send(id, `/put?key=key&value=${value}`), { interval: 500 }).toBe('OK\n');
      await put(victim, 'before');
      await expectEqualReplicas(drill.fleet);
      await run(scope, async () => {
        const [reader, writer] = [await drill.connect(victim), await drill.connect(victim)];
        await drill.hurry();
        await isolate(drill.fleet, victim, async () => {
          if (isAsynchronous) {
            await put(victim, 'during');
            await untilOthersServe();
            // The old value proves that the links are cut.
            expect(await send(replica, `/get?key=key${isSharded ? '&consistency=stale' : ''}`)).toBe(
              'before',
            );
            return;
          }
          const write = writer.call('SET', '{key}alone', 'acknowledged');
          write.catch(() => undefined);
          await put(replica, 'during');
          const read = reader.call('GET', 'key');
          read.catch(() => undefined);
          await untilOthersServe();
          for (const reply of [write, read]) await expect(within(0, reply)).rejects.toThrow();
        });
      });
      expect(await drill.openBucket('default').getText('key')).toBe('during');
    },
  );

  campaignTest('nothing is lost when all nodes are killed at once and restarted', () =>
    run(EVERYTHING, () => drill.kill(...drill.ids)),
  );

  testOf('lost disk')('a node that has lost its disk is refilled', async () => {
    const { victim, replica, scope } = await findVictim();
    await run({ ...scope, nodes: isAsynchronous ? 'all' : [victim, replica] }, async () => {
      if (isAsynchronous)
        await drill.clients.suspend(() =>
          expectEqualReplicas(drill.fleet).then(() => drill.fleet.kill(victim)),
        );
      else await drill.kill(victim);
      drill.wipe(victim);
      // The command refuses to replace a primary that its replica has just heard.
      if (isSharded)
        await waitFor('the failover', TIMEOUT_MS, () => drill.quoin('cluster', 'failover', victim), 500);
      await drill.untilAllWork();
      if (!IS_CAMPAIGN || preset !== 'memory') return;
      // An eventual replica counts for quorums again once it is filled.
      await drill.start(victim);
      await expect
        .poll(() => drill.fleet.fetchJson('/v1/cluster', victim), { timeout: TIMEOUT_MS, interval: 500 })
        .toMatchObject({ filling: false });
      await drill.kill(replica);
      await drill.untilAllWork();
    });
  });

  campaignTest(
    'a backup under load has all earlier writes, and restores them after the loss of all disks',
    async () => {
      const file = join(drill.fleet.directory, 'backup.quoin');
      const earlier = kept;
      const rows =
        tables === undefined
          ? []
          : Object.entries(await readBucket(tables)).filter(([key]) => key.startsWith('table:'));
      await run({ nodes: [] }, async () => {
        await drill.hurry();
        await drill.quoin('backup', file);
      });
      await drill.fleet.kill(...drill.ids);
      for (const id of drill.ids) drill.wipe(id);
      await drill.formCluster();
      expect(await readBucket()).toEqual({});
      await drill.quoin('restore', file);
      await expectEqualReplicas(drill.fleet);
      kept = earlier;
      await expectKept();
      expect(await readBucket(tables)).toMatchObject(Object.fromEntries(rows));
    },
  );

  campaignTest('all keys are served while the cluster grows and shrinks', () =>
    run({ nodes: [], tags: TAGS }, async () => {
      await (isSharded ? doubleAndHalveShards : addAndRemoveNode)(drill, async (id) => {
        const ranges = (await drill.fleet.groups(id)).flatMap(({ members, slots }) =>
          members.includes(id) ? slots : [],
        );
        const isHeld = (slot: number): boolean => ranges.some(({ from, to }) => from <= slot && slot <= to);
        expect(TAGS.map((tag) => computeSlot(Buffer.from(tag))).filter(isHeld)).not.toEqual([]);
        await expectKept([id]);
      });
    }),
  );
}

for (const design of PRESETS) describe(`preset ${design.preset}`, () => drillDesign(design));
for (const [name, design] of Object.entries(VARIANTS)) campaignSuite(name, () => drillDesign(design));
