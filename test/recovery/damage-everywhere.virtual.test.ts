/**
 * Records of the stores and entries of the logs are damaged on all three nodes, none of them on two, while nodes come and go and
 * clients write. Nothing is lost, without any intervention.
 */
import { expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { rot } from '../../sim/faults/rotten-log.js';
import { asError, QuoinError } from '../../src/base/errors.js';
import { computeKeyHash, KEY_HASH_END } from '../../src/base/slots.js';
import type { Reply } from '../../src/keyspace/reply.js';
import { variants } from '../support/effort.js';
import { segmentsOf, tamper } from '../support/nodes/damage.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';
import { command, plain } from '../support/nodes/test-machine.js';

const BUCKET = { ...SPREAD_BUCKET, engine: 'lmdb' } as const;
const OPTIONS: StartOptions = {
  buckets: [
    BUCKET,
    { ...BUCKET, name: 'shared', replication: 'mencius' },
    { ...BUCKET, name: 'led', replication: 'primary', primary: { acks: 1 } },
  ],
  checkpointIntervalMs: 200,
  rebuildsStores: true,
};
const KEYS = Array.from({ length: 12 }, (_, number) => `k${number}`);
/** Another node is asked when one has not answered by then. */
const ANSWER_MS = 5000;

class Clients {
  readonly #world: NodeWorld;
  readonly #random: SeededRandom;
  readonly #values = new Map<string, string>();
  #written = 0;

  constructor(world: NodeWorld, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
  }

  #later(ms: number): Promise<undefined> {
    return new Promise((resolve) => {
      this.#world.scheduler.schedule(ms, undefined, () => resolve(undefined));
    });
  }

  /** Asks one node after the other until there is an answer. */
  async #ask(bucketName: string, [name = '', ...args]: readonly string[]): Promise<unknown> {
    for (;;) {
      const ready = [...this.#world.nodes.values()].filter((node) => node.status.ready());
      const bucket = ready[0]?.data.bucketByName(bucketName);
      if (bucket !== undefined) {
        const node = this.#random.pick(ready);
        const answered = new Promise<Reply>((resolve) => {
          node.data.submit({
            definition: command(name),
            bucket,
            args: args.map((word) => Buffer.from(word)),
            completion: { complete: resolve },
            consistency: 'linearizable',
            ordered: false,
            session: undefined,
            quorum: undefined,
          });
        });
        const reply = await Promise.race([answered, this.#later(ANSWER_MS)]);
        const answer = reply === undefined ? '-' : plain(reply);
        if (typeof answer !== 'string' || !answer.startsWith('-')) return answer;
      }
      await this.#later(50);
    }
  }

  async write(): Promise<void> {
    for (const key of KEYS)
      for (const { name } of OPTIONS.buckets ?? []) {
        const value = `v${this.#written++}`;
        await this.#ask(name, ['SET', key, value]);
        this.#values.set(`${name} ${key}`, value);
        await this.#later(this.#random.integer(40));
      }
  }

  async expectAll(): Promise<void> {
    for (const [place, value] of this.#values) {
      const [name = '', key = ''] = place.split(' ');
      expect(await this.#ask(name, ['GET', key]), place).toBe(value);
    }
  }
}

/** Damages this machine's share: a third of the keys, one by one or with their pages, and a third of the entries. */
function damage(world: NodeWorld, number: number, random: SeededRandom): void {
  const contents = world.contents[number]!;
  const [fromToken, toToken] = [number, number + 1].map((third) => Math.floor((third / 3) * KEY_HASH_END));
  for (const [name, table] of contents.tables) {
    if (!/^\d+$/.test(name)) continue;
    if (random.chance(0.5)) {
      contents.loseRange(name, { fromKeyHash: fromToken!, toKeyHash: toToken! });
      continue;
    }
    for (const key of KEYS.map((text) => Buffer.from(text))) {
      const token = computeKeyHash(key);
      const isChosen = token >= fromToken! && token < toToken!;
      if (isChosen && table.find(token, key) !== 0) contents.damage(name, token, key);
    }
  }
  const { disk } = world.machines[number]!;
  for (const path of segmentsOf(disk)) tamper(disk, path, (bytes) => void rot(bytes, number, 3));
}

// Orders of events in which members had to take the state of one whose records were damaged, or to put a log together from single entries.
test.each(variants([12, 39, 52, 68, 135], 2))('damage on all nodes loses no write (%i)', async (seed) => {
  const world = new NodeWorld(`everywhere ${seed}`, 3);
  const random = new SeededRandom(`everywhere ${seed}`);
  const clients = new Clients(world, random);
  await world.startAll(OPTIONS);
  await world.settled(clients.write());
  await world.pass(random.integer(600));
  let isWriting = true;
  const write = async (): Promise<void> => {
    while (isWriting) await clients.write();
  };
  const writing = write();
  const start = (number: number): void => {
    world.start(number, OPTIONS).catch((error: unknown) => {
      world.failures.set(number, asError(error));
    });
  };
  // A node that meets a damaged page ends, and its supervisor starts it again.
  const lookAfter = (): void => {
    for (const [number, error] of world.failures) {
      if (!(error instanceof QuoinError) || error.code !== 'CHECKPOINT_DAMAGED') throw error;
      world.failures.delete(number);
      world.ended(number);
      start(number);
    }
    world.scheduler.schedule(100, undefined, lookAfter);
  };
  for (const number of random.shuffle([0, 1, 2])) {
    world.crash(number, 'keep');
    damage(world, number, random);
    await world.pass(random.integer(200));
    start(number);
    await world.pass(random.pick([0, 0, 100, 1000, 3000]));
  }
  lookAfter();
  const areBack = (): boolean =>
    world.nodes.size === 3 &&
    world.failures.size === 0 &&
    [...world.nodes.values()].every((node) => node.status.ready());
  await world.until('all are back', areBack);
  isWriting = false;
  await world.settled(writing);
  await world.settled(clients.expectAll());
  await world.until('all are back again', areBack);
});
