/** A node sets aside what may be the last copy of an acknowledged write, and an ordinary failover pays for no copy. */

import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { patchHidden, undoAll } from '../../../sim/patch.js';
import { LIMITS } from '../../../src/base/limits.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { computeSlot } from '../../../src/base/slots.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import { getTableKeyMapping, getTableRange } from '../../../src/engine/disk/table-names.js';
import { emptyDirectory } from '../../../src/node/directory/empty-directory.js';
import { Replica } from '../../../src/replication/log/replica/replica.js';
import { SetAsideGate } from '../../../src/replication/log/set-aside/gate.js';
import { describeReadinessReasons } from '../../../src/replication/readiness-reason.js';
import { readBackup } from '../../../src/services/backup/format.js';
import { variants } from '../../support/effort.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';
import { BUCKETS, shardsOn } from '../../support/nodes/shards.js';

const PAIR: StartOptions = { shards: shardsOn([0, 1]) };
const KEYS = Array.from({ length: 20 }, (_, number) => `k${number}`);
const FOLDER = '/data/set-aside';

async function startCluster(count: number, options: StartOptions) {
  const world = new NodeWorld('set aside', count);
  const errors: { readonly fields: object; readonly message: string }[] = [];
  const all: StartOptions = {
    checkpointIntervalMs: 300,
    rebuildsStores: true,
    logger: { ...SILENT_LOGGER, error: (fields, message) => errors.push({ fields, message }) },
    ...options,
  };
  await world.startAll(all);
  const node = (number: number) => world.nodes.get(number)!;
  return {
    world,
    node,
    errors,
    start: (number: number, changes: StartOptions = {}) =>
      world.settled(world.start(number, { ...all, ...changes })),
    write: async (at: number, value: string, keys = KEYS) => {
      for (const key of keys) expect(await world.run(node(at), ['SET', key, value])).toBe('+OK');
    },
    failOver: (to: number, force = false) =>
      world.settled(node(to).admin.failovers.order(1, node(to).id, { force })),
    /** Returns the keys with this value in the files that the node names. */
    readAside: async (number: number, value: string) => {
      const keys: string[] = [];
      for (const path of node(number).status.listSetAsideFiles())
        for await (const chunk of readBackup(toSource(viewDisk(world, number).read(path))))
          if (chunk.kind === 'records')
            keys.push(
              ...chunk.records.flatMap((one) => (one.value.includes(value) ? one.key.toString() : [])),
            );
      return keys.sort();
    },
  };
}

function viewDisk({ machines }: NodeWorld, number: number) {
  const { disk, process } = machines[number]!;
  return disk.view(process!);
}

async function* toSource(bytes: Buffer): AsyncGenerator<Buffer> {
  yield bytes;
}

type Cluster = Awaited<ReturnType<typeof startCluster>>;
const SORTED_KEYS = [...KEYS].sort();

describe('the last node is away for longer than the logs reach, and the stores of all others are damaged', () => {
  async function damageOthers(
    { world, start, write }: Cluster,
    beforeReturn = () => {},
    withShortLogs?: number[],
  ): Promise<void> {
    const away = world.machines.length - 1;
    const others = [...Array(away).keys()];
    if (withShortLogs === undefined)
      onTestFinished(changeLimits({ retainedLogEntries: 0, recentLogEntries: 0 }));
    world.crash(away, 'keep');
    await world.pass(2500);
    // A Mencius log always keeps some hundred instances.
    const isMencius = world.nodes.get(0)!.data.bucketByName('default')!.replication === 'mencius';
    await write(0, 'missed', Array<string>(isMencius ? 400 : 1).fill('missed'));
    for (let round = 0; round < 5; round++) await write(0, 'v'.repeat(25_000), ['later']);
    for (const number of withShortLogs ?? others)
      world.machines[number]!.disk.freeBytes = LIMITS.minFreeDiskBytes / 2;
    await world.pass(2500);
    await world.run(world.nodes.get(0)!, ['DEL', 'later']);
    await world.pass(2500);
    for (const number of others) {
      world.crash(number, 'keep');
      world.machines[number]!.disk.empty();
      const contents = world.contents[number]!;
      for (const name of contents.tables.keys())
        if (getTableKeyMapping(name) !== undefined) contents.loseRange(name, getTableRange(name));
    }
    beforeReturn();
    for (const number of [...others, away]) await start(number);
    for (let second = 0; second < 12; second++) {
      await world.pass(1000);
      for (const number of [...world.failures.keys()]) {
        world.failures.delete(number);
        world.ended(number);
        await start(number);
      }
    }
    await world.run(world.nodes.get(0)!, ['DEL', 'later']);
    expect(await world.run(world.nodes.get(0)!, ['GET', 'later'])).toBeNull();
  }

  const clusters: [string, number, StartOptions][] = [
    ['three nodes with the bucket default', 3, {}],
    ['a shard of two', 2, PAIR],
  ];

  test('its keys are set aside if their slot has several parts', async () => {
    onTestFinished(changeLimits({ maxFrameBytes: 4096 }));
    const cluster = await startCluster(3, {});
    await cluster.write(0, 'intact'.repeat(100));
    await cluster.world.pass(2500);
    await damageOthers(cluster);
    expect(await cluster.readAside(2, 'intact')).toEqual(SORTED_KEYS);
  });

  test.each(variants(clusters))(
    'in %s its keys are set aside, and outlive a power loss and its data',
    async (_, count, options) => {
      const cluster = await startCluster(count, options);
      const { world, node, errors, start, write, readAside } = cluster;
      const away = count - 1;
      await write(0, 'intact');
      await world.pass(2500);
      await damageOthers(cluster);
      const files = node(away).status.listSetAsideFiles();
      expect(files).toHaveLength(1);
      expect(errors.map(({ fields }) => fields)).toContainEqual(expect.objectContaining({ file: files[0] }));
      expect(await world.run(node(0), ['GET', 'k0'])).not.toBe('intact');

      world.crash(away, 'lose');
      const { env } = world.machines[away]!.start();
      emptyDirectory(env.disk, '/data');
      world.crash(away, 'keep');
      world.contents[away]!.wipe();
      await start(away);
      expect(await readAside(away, 'intact')).toEqual(SORTED_KEYS);
      viewDisk(world, away).remove(files[0]!);
      expect(node(away).status.listSetAsideFiles()).toEqual([]);
    },
  );

  const MENCIUS: StartOptions = {
    buckets: [{ ...defaultConfiguration().buckets[0]!, replication: 'mencius' }],
  };
  const logs: typeof clusters = [...clusters, ['three nodes with Mencius', 3, MENCIUS]];

  test.each(variants(logs, 2))(
    'in %s the file has the writes since the last checkpoint',
    async (_, count, options) => {
      const cluster = await startCluster(count, options);
      const { world, node, start, write, readAside } = cluster;
      const away = count - 1;
      await write(0, 'stored', ['kept', 'deleted', 'k0']);
      await world.pass(1000);
      world.crash(away, 'keep');
      await start(away, { checkpointIntervalMs: 60_000 });
      await world.until('it is ready', () => node(away).status.ready());
      await write(0, 'in the log');
      await world.run(node(0), ['DEL', 'deleted']);
      await world.pass(1000);
      await damageOthers(cluster);
      expect(await readAside(away, 'in the log')).toEqual(SORTED_KEYS);
      expect(await readAside(away, 'stored')).toEqual(['kept']);
    },
  );

  /** Leaves the last node waiting with a copy that does not fit its disk. The others serve again. */
  async function returnWithoutSpace(count: number, options: StartOptions) {
    const cluster = await startCluster(count, options);
    const { world, node, errors, write } = cluster;
    const away = count - 1;
    const { disk } = world.machines[away]!;
    await write(0, 'intact'.repeat(12_000));
    await world.pass(2500);
    await damageOthers(cluster, () => {
      disk.freeBytes = LIMITS.minFreeDiskBytes + 2 * 1024 * 1024;
    });
    const command = `quoin cluster discard-copy ${node(away).id} --accept-loss`;
    const namesCommand = () =>
      describeReadinessReasons(node(away).status.lifecycle.readinessReasons()).join().includes(command);
    expect(namesCommand()).toBe(true);
    expect(errors.filter(({ message }) => message.includes(command))).toHaveLength(1);
    expect(disk.list(FOLDER)).toEqual([]);
    return { ...cluster, away, disk, namesCommand };
  }

  test.each(variants(logs))(
    'in %s a node without space keeps its copy through a restart, and sets it aside later',
    async (_, count, options) => {
      const { world, node, start, write, readAside, away, disk, namesCommand } = await returnWithoutSpace(
        count,
        options,
      );
      world.crash(away, 'lose');
      await start(away);
      await world.until('it waits again', namesCommand);
      // The remaining member needs the vote of the waiting one.
      if (count === 3) world.crash(0, 'keep');
      await world.pass(3000);
      await world.until('it waits under a leader', namesCommand, 3000);
      disk.empty();
      await world.until('it has a file', () => node(away).status.listSetAsideFiles().length > 0, 10_000);
      expect(await readAside(away, 'intact')).toEqual(SORTED_KEYS);
      await world.pass(2500);
      await write(away, 'served again', ['k0']);
      expect(namesCommand()).toBe(false);
    },
  );

  test.each(variants([logs[0]!, logs[2]!]))(
    'in %s a slot migrates only after the node without space has set it aside',
    async (_, count, options) => {
      const { world, node, start, readAside, away, disk } = await returnWithoutSpace(count, options);
      const { admin, data } = node(0);
      const slot = data.bucketByName('default')!.slot ?? computeSlot(Buffer.from('k0'));
      const group = (data.locate(slot).group % count) + 1;
      await world.settled(admin.slots.plan([{ first: slot, last: slot, group }]));
      await world.pass(2000);
      world.crash(away, 'keep');
      await world.pass(3000);
      disk.empty();
      await start(away);
      await world.until('it has migrated', () => data.locate(slot).group === group);
      await world.until('it is ready', () => node(away).status.ready());
      expect(await readAside(away, 'intact')).toEqual(SORTED_KEYS);
    },
  );

  test.each(variants(['it has set its keys aside', 'it is stopped']))(
    'a node without space is removed only when %s',
    async (when) => {
      const { world, node, away, disk } = await returnWithoutSpace(3, {});
      const hasLeft = () => node(0).status.map()!.nodes.length === 2;
      await world.settled(node(0).admin.nodes.remove('n3'));
      await world.pass(5000);
      expect(hasLeft()).toBe(false);
      if (when === 'it is stopped') world.crash(away, 'keep');
      else disk.empty();
      await world.until('it has left', hasLeft);
      expect(disk.list(FOLDER)).toHaveLength(when === 'it is stopped' ? 0 : 1);
    },
  );

  test('with Mencius the file has the entries that the node learns while it is written', async () => {
    const cluster = await startCluster(3, MENCIUS);
    const { world, write, readAside } = cluster;
    await write(0, 'intact');
    await world.pass(2500);
    let slowTurns = 0;
    // The log of n2 reaches back far enough, but its entries come after the file has begun.
    const delayEntries = () => {
      const undos = [
        patchHidden(Replica.prototype, 'receive', (replica, args, next) => {
          const isAway = replica instanceof Replica && replica.host.self === 'n3' && replica.group === 1;
          return slowTurns > 30 || args[0] !== 'n2' || !isAway ? next(args) : undefined;
        }),
        patchHidden(SetAsideGate.prototype, 'advance', (_, args, next) =>
          ++slowTurns > 100 ? next(args) : undefined,
        ),
      ];
      onTestFinished(undoAll(undos));
    };
    await damageOthers(cluster, delayEntries, [0]);
    expect(slowTurns).toBeGreaterThan(100);
    expect(await readAside(2, 'missed')).toEqual(['missed']);
  });

  test('a node without space catches up when the operator accepts the loss', async () => {
    const { world, node, errors, disk } = await returnWithoutSpace(2, PAIR);
    const { admin, status } = node(1);
    expect(() => admin.discardKeptCopy(false)).toThrow('may have the last copy');
    expect(admin.discardKeptCopy(true)).toEqual([1]);
    await world.until('it is ready', () => status.ready(), 10_000);
    expect(errors.map(({ message }) => message)).toContainEqual(expect.stringContaining('are erased'));
    expect(disk.list(FOLDER)).toEqual([]);
    expect(() => admin.discardKeptCopy(true)).toThrow('does not wait');
  });
});

describe('a replaced primary', () => {
  const UNCHECKPOINTED: StartOptions = { ...PAIR, checkpointIntervalMs: 60_000 };

  async function expectAside({ world, node, readAside }: Cluster, keys: readonly string[]): Promise<void> {
    await world.until('it has discarded its writes', () => node(0).status.counters().discardedWrites > 0);
    await world.until('it follows', () => node(0).status.ready());
    expect(await readAside(0, 'discarded')).toEqual(keys);
    expect(await readAside(0, 'replicated')).toEqual([]);
    expect(await world.run(node(0), ['GET', 'k0'])).toBeNull();
    expect(await world.run(node(0), ['GET', 'shared'])).toBe('replicated');
  }

  async function startPair(options = UNCHECKPOINTED): Promise<Cluster> {
    const cluster = await startCluster(2, options);
    await cluster.write(0, 'replicated', ['shared']);
    await cluster.world.pass(200);
    return cluster;
  }

  test.each([false, true])('that starts first sets aside its writes (killed again: %s)', async (isKilled) => {
    const cluster = await startPair();
    const { world, start, write, failOver } = cluster;
    world.crash(0, 'keep');
    await failOver(1);
    await write(1, 'later', ['other']);
    world.crash(1, 'keep');
    await start(0);
    await world.pass(5000);
    await write(0, 'discarded');
    if (isKilled) world.crash(0, 'keep');
    await start(1);
    if (isKilled) await start(0);
    await expectAside(cluster, SORTED_KEYS);
  });

  test('without space for a snapshot keeps its writes until it can set them aside', async () => {
    const { world, node, start, write, failOver, readAside } = await startCluster(2, {
      ...PAIR,
      checkpointIntervalMs: 60_000,
    });
    await write(0, 'v'.repeat(100_000));
    await world.pass(500);
    world.separate([0], [1]);
    for (const key of KEYS) {
      await write(0, 'discarded', [`{${key}}late`]);
      await world.pass(100);
    }
    world.crash(0, 'keep');
    world.fabric.healAll();
    await world.pass(2000);
    await failOver(1);
    await write(1, 'new', ['new']);
    world.machines[0]!.disk.freeBytes = LIMITS.minFreeDiskBytes + 1024 * 1024;
    await start(0);
    await world.pass(3000);
    expect(describeReadinessReasons(node(0).status.lifecycle.readinessReasons()).join()).toContain(
      'disk space',
    );
    world.machines[0]!.disk.empty();
    await world.until('it is ready', () => node(0).status.ready(), 20_000);
    expect(await readAside(0, 'discarded')).toHaveLength(KEYS.length);
  });

  test('that was only cut off sets aside its writes', async () => {
    const cluster = await startPair();
    cluster.world.separate([0], [1]);
    await cluster.world.pass(2000);
    await cluster.failOver(1);
    await cluster.write(0, 'discarded');
    cluster.world.fabric.healAll();
    await expectAside(cluster, SORTED_KEYS);
  });

  test.each([
    ['sets aside the writes of a long time without its replica', 100, SORTED_KEYS],
    ['sets nothing aside if only its last writes with acks 0 were not replicated', 0, []],
  ])('that was killed %s', async (_, pauseMs, expected) => {
    const cluster = await startPair();
    const { world, start, write, failOver } = cluster;
    world.separate([0], [1]);
    for (const key of KEYS) {
      await write(0, 'discarded', [key]);
      if (pauseMs > 0) await world.pass(pauseMs);
    }
    world.crash(0, 'keep');
    world.fabric.healAll();
    await world.pass(2000);
    await failOver(1);
    await start(0);
    await expectAside(cluster, expected);
  });

  test('sets aside the writes with acks 1 that a forced failover drops', async () => {
    const buckets = [
      { ...BUCKETS[0]!, primary: { acks: 1 as const } },
      { ...BUCKETS[0]!, name: 'alone' },
    ];
    const cluster = await startCluster(3, { ...UNCHECKPOINTED, shards: shardsOn([0, 1, 2]), buckets });
    const { world, start, write, failOver } = cluster;
    await write(0, 'replicated', ['shared']);
    await world.pass(200);
    world.crash(1, 'keep');
    await write(0, 'discarded');
    for (const number of [0, 2]) world.crash(number, 'keep');
    await start(1);
    await world.pass(1500);
    await failOver(1, true);
    await start(0);
    await expectAside(cluster, SORTED_KEYS);
  });
});
