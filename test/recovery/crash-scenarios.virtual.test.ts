/**
 * The named failure scenarios of a replicated store, with writes before, during and after each, on a reliable and on a lossy
 * network. In the end all replicas are equal and hold every acknowledged write.
 */
import { describe, expect, test } from 'vitest';
import { CALM_NETWORK } from '../../sim/env/network-faults.js';
import { computeSlot } from '../../src/base/slots.js';
import type { Node } from '../../src/node/node.js';
import { variants } from '../support/effort.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';

const OPTIONS = { buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET], quorum: { repairIntervalMs: 1000 } };
const BUCKETS = ['default', 'eventual'];
const LOSING_MESSAGES = { ...CALM_NETWORK, dropRate: 0.03 };
const WRITES = 8;

class Scenario {
  readonly world: NodeWorld;
  nodes: Node[] = [];
  readonly #written = new Set<string>();
  readonly #acknowledged = new Set<string>();

  constructor(name: string) {
    this.world = new NodeWorld(name, 3);
  }

  async begin(): Promise<void> {
    this.nodes = await this.world.startAll(OPTIONS);
  }

  /** Writes through this node, retrying until each write is acknowledged. */
  async write(stage: string, node: Node): Promise<void> {
    for (let number = 0; number < WRITES; number++) {
      const key = `${stage} ${number}`;
      for (const bucket of BUCKETS) {
        let reply: unknown;
        for (let tries = 0; tries < 50 && reply !== '+OK'; tries++) {
          if (tries > 0) await this.world.pass(100);
          reply = await this.world.run(node, ['SET', key, stage], { bucket });
        }
        expect(reply).toBe('+OK');
      }
      this.#written.add(key);
      this.#acknowledged.add(key);
    }
  }

  /** The answers are ignored: a failure comes first. */
  beginWrites(stage: string): void {
    for (let number = 0; number < WRITES; number++) {
      const key = `${stage} ${number}`;
      for (const bucket of BUCKETS)
        this.world.submit(this.nodes[number % 3]!, ['SET', key, stage], { bucket });
      this.#written.add(key);
    }
  }

  loseDisk(number: number): void {
    this.world.crash(number);
    this.world.machines[number]!.disk.wipe();
    this.world.contents[number]!.wipe();
  }

  async restart(...numbers: readonly number[]): Promise<void> {
    for (const number of numbers) this.nodes[number] = await this.world.start(number, OPTIONS);
  }

  #digests(key: string): string[] {
    const slot = computeSlot(Buffer.from(key));
    return this.nodes.map(
      (node) => `${node.status.digestOfSlot(slot)} ${node.status.eventual.digestOfSlot(slot)}`,
    );
  }

  /** Checks that all replicas are equal, and that every node returns every acknowledged write. */
  async compare(): Promise<void> {
    const { world, nodes } = this;
    world.fabric.faults = CALM_NETWORK;
    await world.until('all serve', () => nodes.every((node) => node.status.ready()));
    await world.until('all replicas are equal', () =>
      [...this.#written].every((key) => new Set(this.#digests(key)).size === 1),
    );
    for (const key of this.#acknowledged)
      for (const bucket of BUCKETS)
        expect(await world.run(nodes[key.length % 3]!, ['GET', key], { bucket })).toBe(key.split(' ')[0]);
  }
}

describe.each(
  variants([
    [', and messages are lost', LOSING_MESSAGES],
    ['', CALM_NETWORK],
  ] as const),
)('no write is lost, and all replicas are equal in the end, when%s', (_how, network) => {
  test.each<[string, (scenario: Scenario) => void]>([
    ['one replica crashes', ({ world }) => world.crash(2)],
    ['one replica loses its disk', (scenario) => scenario.loseDisk(2)],
  ])('%s', async (name, fail) => {
    const scenario = new Scenario(name);
    await scenario.begin();
    scenario.world.fabric.faults = network;
    await scenario.write('before', scenario.nodes[2]!);
    fail(scenario);
    await scenario.write('during', scenario.nodes[0]!);
    await scenario.restart(2);
    await scenario.write('after', scenario.nodes[1]!);
    await scenario.compare();
  });

  test('all replicas crash at once', async () => {
    const scenario = new Scenario('all crash');
    await scenario.begin();
    scenario.world.fabric.faults = network;
    await scenario.write('before', scenario.nodes[0]!);
    scenario.beginWrites('during');
    await scenario.world.pass(1);
    for (const number of [0, 1, 2]) scenario.world.crash(number);
    await scenario.restart(0, 1, 2);
    await scenario.write('after', scenario.nodes[2]!);
    await scenario.compare();
  });
});

/** A and B decide, B loses its disk, and C was cut off: with C, B is a majority that knows of nothing. */
describe('a node that has lost its disk does not help the one that was cut off to decide again', () => {
  const [A, B, C] = [0, 1, 2];

  function cutOff(world: NodeWorld, number: number): void {
    for (const other of [A, B, C]) {
      world.fabric.block(number, other);
      world.fabric.block(other, number);
    }
  }

  async function expectNoDecision(scenario: Scenario): Promise<void> {
    const { world, nodes } = scenario;
    await world.pass(15_000);
    for (const bucket of BUCKETS) {
      expect(await world.run(nodes[C]!, ['GET', 'decided 0'], { bucket })).toMatch(/^-/);
      expect(await world.run(nodes[C]!, ['SET', 'decided 0', 'again'], { bucket })).toMatch(/^-/);
    }
    expect(nodes[B]!.status.ready()).toBe(false);
  }

  async function decide(name: string): Promise<Scenario> {
    const scenario = new Scenario(name);
    await scenario.begin();
    cutOff(scenario.world, C);
    await scenario.write('decided', scenario.nodes[A]!);
    scenario.loseDisk(B);
    return scenario;
  }

  test('when it asks that one first, and the third is cut off now', async () => {
    const scenario = await decide('the minority first');
    scenario.world.fabric.healAll();
    cutOff(scenario.world, A);
    await scenario.restart(B);
    await expectNoDecision(scenario);
    scenario.world.fabric.healAll();
    await scenario.compare();
  });

  test('when it has asked the third first, which then crashes', async () => {
    const scenario = await decide('the majority first');
    await scenario.restart(B);
    await scenario.world.until('it has heard of its loss', () =>
      scenario.nodes[B]!.status.state().reason.includes('has an empty data directory'),
    );
    scenario.world.crash(A);
    scenario.world.fabric.healAll();
    await expectNoDecision(scenario);
    await scenario.restart(A);
    await scenario.compare();
  });
});
