/**
 * What each fault of a node does to its Redis clients (`docs/internals/stalls.md`), with the shipped timers. Every case has clients
 * that wait, clients that leave, and clients that leave with a FIN that is late, each with writes at every stage of their way.
 */
import { describe, expect, onTestFinished, test } from 'vitest';
import { patchMethod } from '../../../sim/patch.js';
import { listShards } from '../../../sim/shards.js';
import { ClientConnection } from '../../../src/api/resp/session/connection.js';
import { RunningClock } from '../../../src/base/running-clock.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import { RoutedRequest } from '../../../src/replication/log/routing/routed-request.js';
import { SilentSenders } from '../../../src/replication/log/routing/silent-senders.js';
import { effort, IS_CAMPAIGN } from '../../support/effort.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';
import { VirtualRedisClient } from './redis-client.js';

const { buckets, cluster } = defaultConfiguration();
const FAULT_MS = 3000;
/** Clients leave after this time, which is longer than a node may be absent unnoticed. */
const LEAVE_MS = 1800;
/** Clients write at this interval, from a few round trips before the fault until just after its start. */
const WRITE_EVERY_MS = 0.2;
const WRITES = 30;
const WRITES_BEFORE_FAULT = 25;

const OUTCOMES = {
  drained: { isClosed: true, runsOnce: true, dropsAfterFin: true, dropsWithoutFin: true },
  kept: { isClosed: false, runsOnce: true, dropsAfterFin: true, dropsWithoutFin: false },
  dropped: { isClosed: true, runsOnce: false, dropsAfterFin: true, dropsWithoutFin: true },
  unnoticed: { isClosed: false, runsOnce: true, dropsAfterFin: false, dropsWithoutFin: false },
};
type Outcome = keyof typeof OUTCOMES;

interface Role {
  readonly nodes: number;
  readonly options?: StartOptions;
  readonly leads: boolean;
  /** Whether faults are made worse where the leader would otherwise stay. */
  readonly isDeposed?: boolean;
  /** The outcomes, in the order of `FAULTS`. */
  readonly outcomes: readonly Outcome[];
}

const ROLES: Readonly<Record<string, Role>> = {
  'a leader that stays': {
    nodes: 2,
    options: { replicas: 2 },
    leads: true,
    outcomes: ['kept', 'kept', 'kept', 'kept', 'dropped', 'kept', 'unnoticed'],
  },
  'a leader of three': {
    nodes: 3,
    leads: true,
    outcomes: ['drained', 'drained', 'kept', 'kept', 'dropped', 'kept', 'unnoticed'],
  },
  'a deposed leader': {
    nodes: 3,
    leads: true,
    isDeposed: true,
    outcomes: ['drained', 'drained', 'drained', 'drained', 'dropped', 'drained', 'unnoticed'],
  },
  'a follower': {
    nodes: 3,
    leads: false,
    outcomes: ['drained', 'drained', 'kept', 'kept', 'dropped', 'kept', 'unnoticed'],
  },
  'a Mencius member': {
    nodes: 3,
    options: { buckets: [{ ...buckets[0]!, replication: 'mencius' }] },
    leads: false,
    outcomes: ['drained', 'drained', 'drained', 'drained', 'dropped', 'kept', 'unnoticed'],
  },
  'an elected primary': {
    nodes: 3,
    options: { shards: listShards(3) },
    leads: true,
    outcomes: ['drained', 'drained', 'kept', 'kept', 'dropped', 'kept', 'unnoticed'],
  },
  'an appointed primary that stays': {
    nodes: 2,
    options: { shards: listShards(2) },
    leads: true,
    outcomes: ['kept', 'kept', 'kept', 'kept', 'unnoticed', 'kept', 'unnoticed'],
  },
};

/** Starts a fault of one machine, and returns its duration. */
type Fault = (world: NodeWorld, machine: number, role: Role) => number;

const pauseAll =
  (forMs: number): Fault =>
  ({ machines, scheduler }, machine, { isDeposed }) => {
    const lastMs = isDeposed === true ? forMs + 1300 : forMs;
    for (const [number, { process }] of machines.entries())
      process!.pauseUntil(scheduler.nowMs + (number === machine ? lastMs : forMs + 3 * number - 2));
    return lastMs;
  };

const cutOff: Fault = (world, machine) => {
  world.separate(
    [machine],
    [...world.machines.keys()].filter((other) => other !== machine),
  );
  world.scheduler.schedule(FAULT_MS, undefined, () => world.fabric.healAll());
  return FAULT_MS;
};

const FAULTS: Readonly<Record<string, Fault>> = {
  'is paused alone': ({ machines, scheduler }, machine) => {
    machines[machine]!.process!.pauseUntil(scheduler.nowMs + FAULT_MS);
    return FAULT_MS;
  },
  'has a blocked event loop': ({ machines, scheduler }, machine) => {
    machines[machine]!.process!.busyUntilMs = scheduler.nowMs + FAULT_MS;
    return FAULT_MS;
  },
  'is paused with all others': pauseAll(FAULT_MS),
  'is paused with all others beyond the request timeout': pauseAll(12_000),
  'is cut off': cutOff,
  'runs a long command': (world, machine, role) => {
    world.machines[machine]!.process!.workUntil(world.scheduler.nowMs + FAULT_MS);
    return role.isDeposed === true ? cutOff(world, machine, role) : FAULT_MS;
  },
  'has syncs that stall': ({ machines, scheduler }, machine, { isDeposed }) => {
    const { disk } = machines[machine]!;
    const forMs = isDeposed === true ? 2 * FAULT_MS : FAULT_MS;
    disk.hang();
    scheduler.schedule(forMs, undefined, () => disk.resume());
    return forMs;
  },
};

async function startCluster({ nodes: count, options, leads }: Role, seed: string) {
  const world = new NodeWorld(seed, count);
  const { electionTimeoutMs, heartbeatIntervalMs } = cluster;
  const [first] = await world.startAll({ electionTimeoutMs, heartbeatIntervalMs, ...options });
  await world.run(first!, ['set', 'counter', '0']);
  // The preferred leader takes over meanwhile.
  await world.pass(3000);
  const bucket = first!.data.bucketByName('default')!;
  const { leader } = first!.data.locate(bucket.slot ?? 0, bucket);
  const machine = [...world.nodes.values()].findIndex(({ id }) => (id === leader) === leads);
  return { world, machine, other: (machine + 1) % count };
}

/** Starts clients that wait for their node: a counter, a script, a reader, a producer and workers. */
function startWaiters(world: NodeWorld, machine: number, other: number) {
  const writer = new VirtualRedisClient(world, machine);
  const producer = new VirtualRedisClient(world, other);
  const workers = Array.from({ length: 5 }, () => new VirtualRedisClient(world, machine));
  const counts: unknown[] = [];
  const jobs: number[] = [];
  const take = (worker: VirtualRedisClient): void =>
    worker.send('BLPOP jobs 0', (reply) => {
      if (Array.isArray(reply)) jobs.push(Number(reply[1]));
      take(worker);
    });
  for (const worker of workers) take(worker);
  const write = (number: number): void => {
    const command =
      number === WRITES_BEFORE_FAULT - 2 ? `EVAL "return redis.call('INCR', KEYS[1])" 1` : 'INCR';
    writer.send(`${command} counter`, (reply) => counts.push(reply));
    writer.send('GET other');
    producer.send(`RPUSH jobs ${number}`);
  };
  return { writer, producer, workers, counts, jobs, write };
}

/** Starts clients that each write one key. One that gets no reply repeats its write at another node, and then overwrites the key. */
function startLeavers(world: NodeWorld, machine: number, other: number, sendsFin: boolean) {
  const clients = Array.from({ length: WRITES }, () => new VirtualRedisClient(world, machine));
  const keys = clients.map((_, index) => `${sendsFin ? 'closed' : 'open'}:${index + 1}`);
  const write = (number: number): void => {
    const [client, key] = [clients[number - 1]!, keys[number - 1]!];
    let isAnswered = false;
    client.send(`SET ${key} old`, () => {
      isAnswered = true;
    });
    world.scheduler.schedule(LEAVE_MS, undefined, () => {
      client.moveTo(other, sendsFin);
      const overwrite = (): void => client.send(`SET ${key} new`);
      if (isAnswered) overwrite();
      else client.send('PING', overwrite);
    });
  };
  const listUndoneKeys = async (): Promise<string[]> => {
    const values = (await world.run(world.nodes.get(other)!, ['mget', ...keys])) as string[];
    return keys.filter((_, index) => values[index] !== 'new');
  };
  return { clients, write, listUndoneKeys };
}

const findOutcome = (role: Role, faultName: string): Outcome =>
  role.outcomes[Object.keys(FAULTS).indexOf(faultName)]!;

async function checkOutcome(roleName: string, faultName: string, seed: number): Promise<void> {
  const role = ROLES[roleName]!;
  const outcome = findOutcome(role, faultName);
  const { world, machine, other } = await startCluster(role, `${roleName} ${faultName} ${seed}`);
  const waiters = startWaiters(world, machine, other);
  const withFin = startLeavers(world, machine, other, true);
  const withoutFin = startLeavers(world, machine, other, false);
  const countElections = (): number[] =>
    [...world.nodes.values()].map(({ status }) => status.counters().elections);
  const electionsBefore = countElections();
  await world.pass(100);
  const numbers = Array.from({ length: WRITES }, (_, index) => index + 1);
  let faultMs = 0;
  for (const number of numbers) {
    for (const { write } of [waiters, withFin, withoutFin]) write(number);
    // At the shortest interval few writes are replicated before the fault, so other seeds write more slowly.
    await world.pass(WRITE_EVERY_MS * (1 + (seed % 4)));
    if (number === WRITES_BEFORE_FAULT) faultMs = FAULTS[faultName]!(world, machine, role);
  }
  await world.pass(faultMs);
  const { writer, producer, workers, counts, jobs } = waiters;
  const writers = [writer, producer, ...withFin.clients, ...withoutFin.clients];
  await world.until(
    'all writes are answered',
    () => writers.every(({ unanswered }) => unanswered.length === 0),
    5000,
  );
  // A late write has the time to be sent again.
  await world.pass(2500);

  const { isClosed, runsOnce, dropsAfterFin, dropsWithoutFin } = OUTCOMES[outcome];
  expect(
    [...writers, ...workers].flatMap(({ errors }) => errors),
    'errors',
  ).toEqual([]);
  if (runsOnce) expect(counts, 'counts').toEqual(numbers);
  // Of two nodes, the producer's is cut off while the other is away.
  if (runsOnce)
    expect((role.nodes > 2 ? jobs : [...new Set(jobs)]).sort((one, two) => one - two)).toEqual(numbers);
  if (dropsAfterFin) expect(await withFin.listUndoneKeys(), 'late writes').toEqual([]);
  if (dropsWithoutFin) expect(await withoutFin.listUndoneKeys(), 'late writes').toEqual([]);
  if (isClosed) expect(writer.closes).toBeGreaterThan(0);
  else expect([writer, ...workers].filter(({ closes }) => closes > 0).length).toBe(0);
  if (outcome === 'kept' && role.nodes > 2) expect(countElections()).toEqual(electionsBefore);
}

/** These roles are those of a cluster with the defaults. */
const DEFAULT_ROLES = ['a leader of three', 'a follower'];
/** Each of these faults has the outcomes of the one before it. */
const SIMILAR_FAULTS = ['has a blocked event loop', 'is paused with all others beyond the request timeout'];

/** Outside a campaign, the other roles get a pause, and the faults whose outcome differs from that of a leader of three. */
function listFaults(roleName: string): string[] {
  const names = Object.keys(FAULTS);
  if (IS_CAMPAIGN || DEFAULT_ROLES.includes(roleName)) return names;
  const differs = (name: string): boolean =>
    findOutcome(ROLES[roleName]!, name) !== findOutcome(ROLES['a leader of three']!, name);
  return names.filter(
    (name) => name === 'is paused alone' || (differs(name) && !SIMILAR_FAULTS.includes(name)),
  );
}

describe.each(Object.entries(ROLES))('%s', (roleName, role) => {
  test.each(listFaults(roleName).map((name) => [name, findOutcome(role, name)]))(
    '%s: %s',
    async (faultName) => {
      for (let seed = 0; seed < effort(1); seed++) await checkOutcome(roleName, faultName, seed);
    },
  );
});

const PLANTED_BUGS = [
  {
    bug: 'a connection is closed without its replies',
    roleName: 'a leader of three',
    faultName: 'is paused alone',
    check: 'counts',
    plant: () =>
      patchMethod(
        ClientConnection.prototype,
        'abandon',
        (abandon) =>
          function (this: ClientConnection) {
            abandon.call(this);
            this.destroy();
          },
      ),
  },
  {
    bug: 'a cancelled write that may have run is not denied',
    roleName: 'a leader of three',
    faultName: 'is paused alone',
    check: 'counts',
    plant: () =>
      patchMethod(
        RoutedRequest.prototype,
        'cancel',
        (cancel) =>
          function (this: RoutedRequest) {
            this.mayHaveHappened = false;
            return cancel.call(this);
          },
      ),
  },
  {
    bug: 'a cancelled write is sent again',
    roleName: 'a leader of three',
    faultName: 'is paused alone',
    check: 'late writes',
    plant: () => patchMethod(RoutedRequest.prototype, 'cancel', () => () => true),
  },
  {
    bug: 'a leader never misses a follower',
    roleName: 'a follower',
    faultName: 'is paused alone',
    check: 'late writes',
    plant: () => patchMethod(SilentSenders.prototype, 'measureContact', () => () => 60_000),
  },
  {
    bug: 'a pause counts for deadlines',
    roleName: 'a leader of three',
    faultName: 'is paused with all others beyond the request timeout',
    check: 'errors',
    plant: () => patchMethod(RunningClock.prototype, 'planTick', () => () => {}),
  },
];

test.each(PLANTED_BUGS)('the clients notice when $bug', async ({ roleName, faultName, check, plant }) => {
  onTestFinished(plant());
  // A bug may need a write at one certain stage, which not every seed has.
  const search = async (): Promise<void> => {
    for (let seed = 0; seed < 10; seed++) await checkOutcome(roleName, faultName, seed);
  };
  await expect(search()).rejects.toThrow(check);
});
