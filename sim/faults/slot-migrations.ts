/**
 * An operator who migrates slots between groups while clients work and faults occur. It picks slots with keys in use, moves them
 * in both directions, and sends each request to any node without waiting for the previous migration. At times all migrations are
 * paused while plans change.
 */
import { LIMITS } from '../../src/base/limits.js';
import { computeSlot, SLOT_COUNT } from '../../src/base/slots.js';
import type { ClusterMap } from '../../src/cluster/map.js';
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';
import { probeKeys } from '../probes.js';
import type { Swarm } from '../swarm.js';
import { MissedMigrations } from './missed-migrations.js';

const PAUSE_RATE = 0.05;
const RESUME_RATE = 0.5;
/** At the end, the operator repeats the request to resume migrations at this interval until it is accepted. */
const RESUME_EVERY_MS = 500;

export class SlotMigrationOperator {
  readonly missed: MissedMigrations;
  readonly #missedRate: number;
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #pauses: SeededRandom;
  readonly #everyMs: number;
  readonly #slots: () => readonly number[];
  /** The owners of slots when they were last picked. */
  readonly #owners = new Map<number, number | undefined>();
  /** Number of times that a slot had another owner when it was picked again. */
  #arrivals = 0;
  /** When the requests for migrations were sent that have not been confirmed. */
  readonly #unconfirmedMs = new Set<number>();
  #isStopped = false;

  /** `slots` returns the slots that clients currently use. */
  constructor(
    cluster: SimulatedCluster,
    random: SeededRandom,
    { moveSlotsEveryMs, missedMigrationRate }: Swarm,
    slots: () => readonly number[],
  ) {
    this.#cluster = cluster;
    this.#random = random;
    this.#pauses = random.fork('pauses');
    this.#everyMs = moveSlotsEveryMs;
    this.#missedRate = missedMigrationRate;
    this.missed = new MissedMigrations(cluster, this, random.fork('missed'));
    this.#slots = slots;
  }

  /** Lets a node miss two migrations of a slot in use. */
  missMigrations(done: () => void): void {
    const slot = this.#random.pick(this.#slots());
    if (this.#isProbed(slot, slot)) done();
    else this.missed.strike(slot, done);
  }

  start(): void {
    if (this.#everyMs > 0) this.#moveLater();
  }

  #moveLater(): void {
    this.#cluster.later(this.#random.exponential(this.#everyMs), () => {
      if (this.#isStopped) return;
      if (this.#random.chance(this.#missedRate)) return this.missMigrations(() => this.#moveLater());
      this.#move();
      this.#moveLater();
    });
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#resume();
  }

  #resume(): void {
    if (this.#everyMs === 0) return;
    if (this.map.movesPausedSince !== undefined) this.#pause(false);
    this.#cluster.later(RESUME_EVERY_MS, () => this.#resume());
  }

  #pause(isPaused: boolean): void {
    const running = this.#cluster.running();
    if (running.length === 0) return;
    const { id, server } = this.#pauses.pick(running);
    this.#cluster.within(id, () => void server?.admin.slots.pause(isPaused).catch(() => {}));
  }

  #move(): void {
    const isPaused = this.map.movesPausedSince !== undefined;
    if (this.#pauses.chance(isPaused ? RESUME_RATE : PAUSE_RATE)) this.#pause(!isPaused);
    const running = this.#cluster.running();
    if (running.length === 0) return;
    const { id } = this.#random.pick(running);
    const slot = this.#random.pick(this.#slots());
    const owner = this.map.slotOwners[slot];
    if ((this.#owners.get(slot) ?? owner) !== owner) this.#arrivals++;
    this.#owners.set(slot, owner);
    const { groups } = this.#cluster.layout;
    const group = this.#random.pick(groups.filter((candidate) => candidate.id !== 0)).id;
    const first = Math.max(0, slot - this.#random.integer(3));
    const last = Math.min(SLOT_COUNT - 1, slot + this.#random.integer(3));
    if (!this.#isProbed(first, last)) this.plan(id, first, last, group);
  }

  /** Each group keeps the slot of its probe, so that the probes still reach all groups. */
  #isProbed(first: number, last: number): boolean {
    return probeKeys(this.#cluster).some((key) => {
      const probed = computeSlot(Buffer.from(key));
      return probed >= first && probed <= last;
    });
  }

  /** Requests a migration at a node. If the request fails or gets no response, another one follows. */
  plan(id: string, first: number, last: number, group: number): void {
    const server = this.#cluster.nodes.find((node) => node.id === id)?.server;
    this.#cluster.within(id, () => {
      const { nowMs } = this.#cluster;
      this.#unconfirmedMs.add(nowMs);
      server?.admin.slots.plan([{ first, last, group }]).then(
        () => this.#unconfirmedMs.delete(nowMs),
        () => {},
      );
    });
  }

  /** The newest map of a running node. */
  get map(): ClusterMap {
    const maps = this.#cluster.running().flatMap(({ server }) => server?.status.map() ?? []);
    return maps.reduce((newest, map) => (map.epoch > newest.epoch ? map : newest), this.#cluster.layout);
  }

  /** Whether all planned slots have arrived and every node knows it. A request for a move may be repeated until its time-out. */
  get areAllMigrated(): boolean {
    if (this.#cluster.nowMs < Math.max(...this.#unconfirmedMs) + LIMITS.requestTimeoutMs) return false;
    const { epoch, moves } = this.map;
    return (
      moves === undefined &&
      this.#cluster.running().every(({ server }) => server?.status.map()?.epoch === epoch)
    );
  }

  /** Describes slots that have not arrived, for the message of a failed run. */
  describe(): string {
    return JSON.stringify(this.map.moves ?? []);
  }

  /** A lower bound of the completed migrations of slots in use. */
  get migrations(): number {
    return (
      this.#arrivals +
      this.missed.returns +
      [...this.#owners].filter(([slot, owner]) => this.map.slotOwners[slot] !== owner).length
    );
  }

  /** Number of slots whose owner is not the first one. */
  get movedSlots(): number {
    if (!this.#cluster.hasFormed) return 0;
    const { slotOwners } = this.map;
    return this.#cluster.layout.slotOwners.filter((owner, slot) => owner !== slotOwners[slot]).length;
  }
}
