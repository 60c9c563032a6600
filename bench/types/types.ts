/**
 * The part `types`: collections and BullMQ beside Redis, and each type at two sizes. Beside Redis, Quoin has three nodes and the bucket `default`, whose keys live
 * together; the clients ask its leader, as they ask the master of Redis.
 */
import type { Part, Run } from '../compare/part.js';
import { portOf, QuoinCluster } from '../support/quoin-cluster.js';
import { startReplicated } from '../systems/redis.js';
import { BullMqLoad } from './bullmq.js';
import { type CommandLoad, fill, RANDOM, rateOf, SIZED_TYPES, VALUE } from './commands.js';
import { FEW_ELEMENTS, type Rates, type TypeFigures, typeTables } from './figures.js';

const NAMES = 100_000;
const PUSH: CommandLoad = { commands: [['RPUSH', 'queue', VALUE]], range: 1 };
const POP: CommandLoad = { commands: [['LPOP', 'queue']], range: 1 };
const OTHERS: Readonly<Record<string, CommandLoad>> = {
  ZADD: { commands: [['ZADD', 'scores', RANDOM, RANDOM]], range: NAMES },
  HSET: { commands: [['HSET', 'fields', RANDOM, VALUE]], range: NAMES },
};
const WARM_UP_ELEMENTS = 50;
const WORKER_COUNTS = [1, 50];
/** A warm-up begins with this many requests or jobs, from which it learns the rate. */
const FIRST_REQUESTS = 1000;
const FIRST_JOBS = 100;

/** The turn of one system in a round. */
class Turn {
  readonly #run: Run;
  readonly #system: string;
  readonly #port: number;
  readonly #seconds: number;

  constructor(run: Run, system: string, port: number) {
    this.#run = run;
    this.#system = system;
    this.#port = port;
    this.#seconds = run.options.loadMs / 1000;
  }

  /** Fresh nodes still compile the code of the commands. */
  async warmUp(): Promise<void> {
    for (const type of SIZED_TYPES) await this.#warmUp(await fill(this.#port, type, WARM_UP_ELEMENTS));
  }

  async measureCommands(into: Rates): Promise<void> {
    const requests = await this.#warmUp(PUSH);
    await rateOf(this.#port, POP, Math.ceil(requests / 2));
    this.#keep(into, 'RPUSH', await rateOf(this.#port, PUSH, requests));
    // As many as were pushed, so that each pop finds an element.
    this.#keep(into, 'LPOP', await rateOf(this.#port, POP, requests));
    for (const [name, load] of Object.entries(OTHERS)) this.#keep(into, name, await this.#rateOf(load));
  }

  async measureJobs(into: Rates): Promise<void> {
    await this.#run.attempt(`BullMQ on ${this.#system}`, async () => {
      const load = await BullMqLoad.open();
      for (const workers of WORKER_COUNTS) {
        let rate = await load.rateOf(this.#port, workers, FIRST_JOBS);
        // The first of these runs is the warm-up.
        for (let runs = 0; runs < 2; runs++)
          rate = await load.rateOf(this.#port, workers, this.#countAt(rate));
        this.#keep(into, `BullMQ, ${workers} ${workers === 1 ? 'worker' : 'workers'}`, rate);
      }
    });
  }

  async measureSize(size: number, into: Rates): Promise<void> {
    for (const type of SIZED_TYPES)
      await this.#run.attempt(`a ${type.name} of ${size} elements`, async () => {
        this.#keep(into, type.name, await this.#rateOf(await fill(this.#port, type, size)), ` of ${size}`);
      });
  }

  /** How many requests take as long as a load is to last. */
  #countAt(rate: number): number {
    return Math.ceil(rate * this.#seconds);
  }

  /** Returns the number of requests to count. It takes about the same time however fast the system is. */
  async #warmUp(load: CommandLoad): Promise<number> {
    const first = await rateOf(this.#port, load, FIRST_REQUESTS);
    return this.#countAt(await rateOf(this.#port, load, this.#countAt(first / 2)));
  }

  async #rateOf(load: CommandLoad): Promise<number> {
    return await rateOf(this.#port, load, await this.#warmUp(load));
  }

  #keep(into: Rates, name: string, rate: number, detail = ''): void {
    into[name] = [...(into[name] ?? []), rate];
    this.#run.say(`${this.#system.padEnd(16)}  ${(name + detail).padEnd(24)}  ${Math.round(rate)}/s`);
  }
}

function startQuoin({ options }: Run, nodes: number): Promise<QuoinCluster> {
  return QuoinCluster.start({ nodes, args: ['--set', `storage.sync=${options.sync}`] });
}

async function measureQuoin(run: Run, figures: TypeFigures): Promise<void> {
  const cluster = await startQuoin(run, 3);
  try {
    // Where keys live together, their leader is named for all slots.
    const leader = await cluster.leaderOfSlot(0);
    const turn = new Turn(run, 'quoin', leader === undefined ? cluster.basePort : portOf(leader.resp));
    await turn.warmUp();
    await turn.measureCommands(figures.quoin);
    await turn.measureJobs(figures.quoin);
  } finally {
    await cluster.stop();
  }
}

/** On one node: replication costs the same at any size, and would hide a part of the difference. */
async function measureSizes(run: Run, figures: TypeFigures): Promise<void> {
  const node = await startQuoin(run, 1);
  try {
    const turn = new Turn(run, 'quoin, one node', node.basePort);
    await turn.warmUp();
    // The small ones come first: all collections of a bucket share one index, so large ones would slow them down too.
    await turn.measureSize(FEW_ELEMENTS, figures.small);
    await turn.measureSize(figures.elements, figures.large);
  } finally {
    await node.stop();
  }
}

async function measureRedis(run: Run, figures: TypeFigures): Promise<void> {
  const redis = await startReplicated();
  try {
    const turn = new Turn(run, 'redis-replicated', redis.port);
    await turn.measureCommands(figures.redis);
    await turn.measureJobs(figures.redis);
  } finally {
    await redis.stop();
  }
}

export const types: Part<TypeFigures> = {
  name: 'types',
  systems: ['quoin', 'redis-replicated'],
  async measure(run) {
    const { rounds, systems, typeElements } = run.options;
    const figures: TypeFigures = { elements: typeElements, quoin: {}, redis: {}, small: {}, large: {} };
    for (let round = 1; round <= rounds; round++) {
      if (systems.has('quoin')) await run.attempt('types of quoin', () => measureQuoin(run, figures));
      if (systems.has('redis-replicated'))
        await run.attempt('types of Redis', () => measureRedis(run, figures));
      if (systems.has('quoin')) await run.attempt('sizes of types', () => measureSizes(run, figures));
    }
    return figures;
  },
  tables: typeTables,
};
