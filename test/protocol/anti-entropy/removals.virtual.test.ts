/**
 * Three or five replicas with real stores, in one process, of a bucket that removes unused keys. Links are cut for long and heal,
 * nodes fall back to the data on their disk, and nothing is kept for absent nodes. A read whose quorum overlaps the writes'
 * quorums must never find a value that an acknowledged write had replaced.
 */
import { describe, expect, test, vi } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { computeSlot } from '../../../src/base/slots.js';
import { AntiEntropy } from '../../../src/protocol/anti-entropy/anti-entropy.js';
import { QuorumCore } from '../../../src/protocol/quorum/core.js';
import {
  isDead,
  type NodeId,
  type QuorumRecord,
  type ReplicaSet,
} from '../../../src/protocol/quorum/types.js';
import { RemovalBounds } from '../../../src/store/eventual/removal-bounds.js';
import { bytes, NOW_MS, quorumBucket, StoreMachine } from '../../store/quorum-support.js';
import { effort } from '../../support/effort.js';

const BUCKET = 1;
const TICK_MS = 20;
const MAX_IDLE_MS = 400;
const TIMEOUT_MS = 100;
const SEEDS = effort(12, 4);
/** Two keys in each of a few slots, to check that one key's bounds are distinguished from the other's. */
const KEYS = Array.from({ length: 8 }, (_, i) => `{${i >> 1}}${i}`);

interface Replica {
  readonly id: NodeId;
  readonly machine: StoreMachine;
  readonly set: ReplicaSet;
  core: QuorumCore;
  antiEntropy: AntiEntropy;
}

class World {
  readonly #random: SeededRandom;
  readonly #w: number;
  readonly #members: readonly NodeId[];
  readonly #replicas: readonly Replica[];
  readonly #cut = new Set<NodeId>();
  nowMs = 1000;
  #values = 0;
  /** The newest acknowledged version of each key. */
  readonly #acknowledged = new Map<string, number>();
  found = 0;

  constructor(seed: string, count: number) {
    this.#random = new SeededRandom(seed);
    this.#w = (count + 1) / 2;
    this.#members = Array.from({ length: count }, (_, i) => `n${i + 1}`);
    this.#replicas = this.#members.map((id) => {
      const machine = new StoreMachine();
      const others = this.#members.filter((other) => other !== id);
      const set = { members: this.#members, includesSelf: true, others };
      this.#open(machine);
      return { id, machine, set, ...this.#cores(id, machine) };
    });
    this.#tellReachable();
  }

  #open(machine: StoreMachine): void {
    const retention = { maxIdleMs: MAX_IDLE_MS, maxMemoryBytes: 0, eviction: 'noeviction' as const };
    const quorum = { n: this.#members.length, w: this.#w, r: this.#w };
    machine.store.openBucket(quorumBucket(BUCKET, 'memory', quorum, { retention }));
  }

  #cores(id: NodeId, { store }: StoreMachine): Pick<Replica, 'core' | 'antiEntropy'> {
    const random = () => this.#random.float();
    const core = new QuorumCore({
      self: id,
      ordinal: this.#members.indexOf(id),
      store,
      random,
      timing: {
        timeoutMs: TIMEOUT_MS,
        maxClockDriftMs: 500,
        speculationQuantile: 0.99,
        minSpeculationMs: 2,
        readRepairChance: 0.2,
      },
      lastVersion: store.highestVersion,
      maxUnackedBytes: 1e6,
    });
    const antiEntropy = new AntiEntropy({
      self: id,
      contents: store.contents,
      removals: store.contents,
      random,
      intervalMs: 200,
      maxBytesPerSecond: 1e9,
      responseTimeoutMs: TIMEOUT_MS,
      graceMs: 60_000,
      maxClockDriftMs: 500,
    });
    const slots = [...new Set(KEYS.map((key) => computeSlot(bytes(key))))].sort((one, other) => one - other);
    antiEntropy.setGroups([{ group: 1, members: this.#members, slots }]);
    return { core, antiEntropy };
  }

  get #wallMs(): number {
    return NOW_MS + this.nowMs;
  }

  #tellReachable(): void {
    for (const { id, core, antiEntropy } of this.#replicas) {
      for (const peer of this.#members) {
        if (peer === id) continue;
        const reachable = !this.#cut.has(id) && !this.#cut.has(peer);
        core.setReachable(peer, reachable);
        antiEntropy.setReachable(peer, reachable);
      }
    }
  }

  /** Cuts one replica off, or brings it back: as it is, or started again with what its disk has, all of which counts as used now. */
  async cutOrHeal(): Promise<void> {
    const replica = this.#replicas.find(({ id }) => this.#cut.has(id));
    if (replica === undefined) {
      const next = this.#random.pick(this.#replicas);
      await next.machine.checkpoint();
      this.#cut.add(next.id);
      this.#tellReachable();
    } else if (this.#random.chance(0.3)) this.heal();
    else this.#restart(replica);
  }

  #restart(replica: Replica): void {
    this.#cut.clear();
    replica.machine.start();
    this.#open(replica.machine);
    Object.assign(replica, this.#cores(replica.id, replica.machine));
    for (const { id, core, antiEntropy } of this.#replicas) {
      if (id === replica.id) continue;
      core.peerReset(replica.id);
      antiEntropy.peerReset(replica.id);
    }
    this.#tellReachable();
  }

  pass(ms: number): void {
    for (const untilMs = this.nowMs + ms; this.nowMs < untilMs;) {
      this.nowMs += TICK_MS;
      for (const { machine, core, antiEntropy } of this.#replicas) {
        for (const bounds of machine.store.bounded.values()) {
          bounds.noteTime(this.nowMs, this.#wallMs);
          bounds.tick();
        }
        core.tick(this.nowMs, this.#wallMs);
        antiEntropy.tick(this.nowMs, this.#wallMs);
      }
      this.#deliverAll();
    }
  }

  #deliverAll(): void {
    for (let idle = false; !idle;) {
      idle = true;
      for (const from of this.#replicas) {
        if (from.core.hasEffects()) {
          idle = false;
          const { messages, messagesAfterPersist, persistId } = from.core.takeEffects();
          if (persistId !== 0) from.core.persisted(persistId);
          for (const { to, message } of [...messages, ...messagesAfterPersist])
            this.#receiver(from.id, to)?.core.step(from.id, message, this.nowMs, this.#wallMs);
        }
        if (from.antiEntropy.hasEffects()) {
          idle = false;
          const { messages, messagesAfterPersist } = from.antiEntropy.takeEffects();
          for (const { to, body } of [...messages, ...messagesAfterPersist])
            this.#receiver(from.id, to)?.antiEntropy.step(from.id, body, this.nowMs, this.#wallMs);
        }
      }
    }
  }

  #receiver(from: NodeId, to: NodeId): Replica | undefined {
    if (this.#cut.has(from) || this.#cut.has(to)) return undefined;
    return this.#replicas.find(({ id }) => id === to);
  }

  write(): void {
    const key = this.#random.pick(KEYS);
    const { core, set } = this.#random.pick(this.#replicas);
    const expiresAtMs = this.#random.chance(0.3) ? this.#wallMs + 100 : 0;
    core.submit(
      [
        {
          kind: 'write',
          bucketId: BUCKET,
          key: bytes(key),
          value: bytes(String(++this.#values)),
          expiresAtMs,
          replicas: set,
          w: this.#w,
          durable: true,
          hinted: false,
          written: (outcome) => {
            if (!outcome.ok) return;
            this.#acknowledged.set(key, Math.max(outcome.version, this.#acknowledged.get(key) ?? 0));
          },
        },
      ],
      this.nowMs,
      this.#wallMs,
    );
    this.#deliverAll();
  }

  read(key: string = this.#random.pick(KEYS)): void {
    const { id, core, set } = this.#random.pick(this.#replicas);
    const least = this.#acknowledged.get(key) ?? 0;
    const judge = (record: QuorumRecord | undefined): void => {
      if (record === undefined || isDead(record, this.#wallMs)) return;
      this.found++;
      expect([key, id, record.version >= least]).toEqual([key, id, true]);
    };
    core.submit(
      [
        {
          kind: 'read',
          bucketId: BUCKET,
          key: bytes(key),
          replicas: set,
          r: this.#w,
          repair: this.#random.chance(0.7),
          found: judge,
          failed: () => {},
        },
      ],
      this.nowMs,
      this.#wallMs,
    );
    this.#deliverAll();
  }

  /** What each replica holds, as text. */
  contents(): string[] {
    return this.#replicas.map(({ machine: { store } }) =>
      KEYS.map((key) => store.readVersion(BUCKET, bytes(key))).join(' '),
    );
  }

  heal(): void {
    this.#cut.clear();
    this.#tellReachable();
  }
}

async function live(world: World, random: SeededRandom, steps: number): Promise<void> {
  for (let step = 0; step < steps; step++) {
    const draw = random.float();
    if (draw < 0.35) world.write();
    else if (draw < 0.8) world.read();
    else if (draw < 0.97) world.pass(random.pick([20, 100, 600]));
    else await world.cutOrHeal();
  }
}

describe('a bucket that removes records by itself', () => {
  for (const count of [3, 5]) {
    test(`never returns a replaced value, whichever of ${count} replicas are away for however long`, async () => {
      let found = 0;
      for (let seed = 1; seed <= SEEDS; seed++) {
        const world = new World(`removals ${seed}`, count);
        await live(world, new SeededRandom(`steps ${seed}`), 400);
        found += world.found;
        world.heal();
        // The remaining records are removed on all replicas.
        world.pass(5000);
        expect(new Set(world.contents())).toEqual(new Set([KEYS.map(() => 0).join(' ')]));
      }
      expect(found).toBeGreaterThan(25 * SEEDS);
    });
  }

  test('resurrects them if no replica keeps a bound of what was removed', async () => {
    const forgetful = vi.spyOn(RemovalBounds.prototype, 'mayReplace').mockReturnValue(false);
    try {
      const runs = async (): Promise<void> => {
        for (let seed = 1; seed <= SEEDS; seed++)
          await live(new World(`removals ${seed}`, 3), new SeededRandom(`steps ${seed}`), 400);
      };
      await expect(runs()).rejects.toThrow();
    } finally {
      forgetful.mockRestore();
    }
  });
});
