/**
 * Keys on a ring whose nodes change constantly: some join, some leave, and some die silently and are removed by an operator
 * later. The code of real nodes (`holder.ts`) decides which nodes hold a key, what is copied and when a former holder drops
 * its records, based on the map of a cluster with the topology `chord`. The map reaches the nodes one after the other.
 *
 * At all times a key may be lost only if all nodes that held its replicas have died within the time that a repair takes.
 *
 * Run directly (`npx tsx sim/chord/keys.ts`, which takes some minutes), it prints the table of `docs/internals/simulation.md`.
 */
import { fileURLToPath } from 'node:url';
import { VERSION_EPOCH_MS } from '../../src/base/eventual-version.js';
import { computeSlot } from '../../src/base/slots.js';
import { firstMap } from '../../src/cluster/formation.js';
import type { ClusterMap, NodeDescription } from '../../src/cluster/map.js';
import type { MapChange } from '../../src/cluster/map-change.js';
import type { RepairGroup } from '../../src/protocol/anti-entropy/repair-groups.js';
import type { NodeId } from '../../src/protocol/log-core.js';
import { composeVersion } from '../../src/protocol/time/hybrid-clock.js';
import { ReplicaSets } from '../../src/replication/quorum/replica-sets.js';
import { applyToMap, firstRingMap } from '../../src/topology/chord/ring-history.js';
import { SeededRandom } from '../env/random.js';
import { KeyHolder } from './holder.js';

const REPLICAS = 3;
const TICK_MS = 400;
const MAX_LATENCY_MS = 20;
/** How often a node asks for a newer map. */
const MAP_MS = 2000;
/** Time from a death until other nodes notice it, and until the operator removes the node. */
const NOTICED_MS = 3000;
const REMOVED_MS = 15_000;
const CHECK_MS = 2000;
const MAX_SETTLING_MS = 1_200_000;
const VALUE = Buffer.from('value');

/** Thrown when a key is missing although it should exist. */
export class KeysLost extends Error {}

export interface ChurnOptions {
  readonly seed: string;
  readonly nodes: number;
  readonly virtualNodes: number;
  readonly keys: number;
  /** Mean time between two changes. Half of the nodes concerned join, a quarter leave, and a quarter die. */
  readonly changeEveryMs: number;
  readonly durationMs: number;
  /** Within this time a key on too few nodes must have all its replicas again. */
  readonly repairedWithinMs: number;
}

export interface ChurnReport {
  readonly joined: number;
  readonly left: number;
  readonly died: number;
  /** The longest time during which a key had fewer copies than replicas. */
  readonly longestThinMs: number;
  /** The longest time from a node's request to leave until others had its keys. */
  readonly longestLeavingMs: number;
  /** Keys that were lost because all nodes with a copy had died. */
  readonly lostWithAll: number;
  /** Time from the last change until every key was on its replicas, and on no other node. */
  readonly settledMs: number;
}

interface Delivery {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly body: Buffer;
  readonly epoch: number;
}

interface Key {
  readonly name: Buffer;
  /** Times at which nodes with a copy died. */
  readonly deathsMs: number[];
  thinSinceMs: number | undefined;
  isLost: boolean;
}

function describeNode(id: NodeId, virtualNodes: number): NodeDescription {
  const addresses = { resp: `${id}:1`, http: `${id}:2`, grpc: `${id}:3` };
  // A real cluster gives each node a unique number from a limited range. The simulation does not need it.
  return {
    id,
    ...addresses,
    roles: ['storage', 'coordinator'],
    zone: '',
    weight: 1,
    virtualNodes,
    incarnation: `of ${id}`,
    ordinal: 0,
  };
}

export class ChurningRing {
  readonly #options: ChurnOptions;
  readonly #random: SeededRandom;
  readonly #holders = new Map<NodeId, KeyHolder>();
  /** The same nodes, ordered by the time at which each one ticks. */
  #ticking: readonly KeyHolder[] = [];
  /** Nodes that are dead or have left, as the others already know. */
  readonly #missed = new Set<NodeId>();
  /** Nodes that want to leave, with the time since when. */
  readonly #leaving = new Map<NodeId, number>();
  readonly #keys: Key[] = [];
  readonly #due: Delivery[][] = Array.from({ length: MAX_LATENCY_MS + 1 }, () => []);
  #events: { readonly atMs: number; readonly happen: () => void }[] = [];
  #map: ClusterMap;
  /** Members by group. */
  #members: ReadonlyMap<number, readonly NodeId[]> = new Map();
  #groupsOf: {
    readonly map: ClusterMap | undefined;
    readonly byNode: ReadonlyMap<NodeId, readonly RepairGroup[]>;
  } = {
    map: undefined,
    byNode: new Map(),
  };
  #nowMs = VERSION_EPOCH_MS + 1;
  #nextNode = 1;
  #counts = { joined: 0, left: 0, died: 0, longestThinMs: 0, longestLeavingMs: 0, lostWithAll: 0 };

  constructor(options: ChurnOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
    const nodes = Array.from({ length: options.nodes }, () => this.#describeNext());
    const map = firstRingMap(
      firstMap({
        clusterName: 'ring',
        nodes,
        replicas: REPLICAS,
        placement: 'ring',
        buckets: [{ name: 'default', replication: 'quorum', engine: 'memory', ttlMs: 0 }],
      }),
    );
    this.#map = map;
    this.take(map);
    for (const { id } of nodes) this.#start(id);
    for (let number = 0; number < options.keys; number++) this.#write(Buffer.from(`key-${number}`));
  }

  #describeNext(): NodeDescription {
    return describeNode(`n${this.#nextNode++}`, this.#options.virtualNodes);
  }

  run(): ChurnReport {
    const untilMs = this.#nowMs + this.#options.durationMs;
    this.#changeLater(untilMs);
    while (this.#nowMs < untilMs) this.#runFor(CHECK_MS);
    const beganMs = this.#nowMs;
    while (!this.#isSettled()) {
      if (this.#nowMs - beganMs > MAX_SETTLING_MS)
        throw new KeysLost(`the ring is not settled: ${this.#describe()}`);
      this.#runFor(CHECK_MS);
    }
    return { ...this.#counts, settledMs: this.#nowMs - beganMs };
  }

  #describe(): string {
    const { epoch, replicas, nodes } = this.#map;
    const leaving = [...this.#leaving.keys()];
    return JSON.stringify({ ...this.#counts, epoch, nodes: nodes.length, leaving, replicas });
  }

  #later(delayMs: number, happen: () => void): void {
    const atMs = this.#nowMs + Math.ceil(delayMs);
    const index = this.#events.findLastIndex((event) => event.atMs <= atMs);
    this.#events.splice(index + 1, 0, { atMs, happen });
  }

  /** The parts of a map that every node needs are computed only once. */
  #follow(holder: KeyHolder): void {
    const map = this.#map;
    if (this.#groupsOf.map !== map) {
      const byNode = new Map<NodeId, RepairGroup[]>();
      const sets = new ReplicaSets('');
      sets.take(map);
      for (const group of sets.repairGroups())
        for (const member of group.members) {
          const own = byNode.get(member) ?? [];
          byNode.set(member, own);
          own.push(group);
        }
      this.#groupsOf = { map, byNode };
    }
    holder.follow(map, this.#groupsOf.byNode.get(holder.id) ?? [], (peer) => !this.#missed.has(peer));
  }

  #start(id: NodeId): void {
    const random = this.#random.fork(id);
    const holder = new KeyHolder({
      id,
      map: this.#map,
      random: () => random.float(),
      later: (work) =>
        this.#later(random.between(50, 500), () => {
          if (holder.isUp) work();
        }),
      reportFilled: (report) =>
        this.#later(MAX_LATENCY_MS, () => {
          // The node may have left in the meantime.
          if (this.#map.nodes.some((node) => node.id === id))
            this.#change({ change: 'replicas-filled', id, ...report });
        }),
    });
    this.#holders.set(id, holder);
    this.#ticking = [...this.#ticking, holder];
    this.#follow(holder);
  }

  #change(change: MapChange): void {
    const { map, response } = applyToMap(this.#map, change);
    if (!response.ok) throw new Error(response.message);
    const nodes = map.nodes.map((node) => (node.ordinal === 0 ? node : { ...node, ordinal: 0 }));
    this.take({ ...map, nodes });
  }

  /** Sets the newest map, which the nodes receive later. */
  take(map: ClusterMap): void {
    this.#map = map;
    this.#members = new Map(map.groups.map(({ id, members }) => [id, members]));
  }

  #changeLater(untilMs: number): void {
    this.#later(this.#random.exponential(this.#options.changeEveryMs), () => {
      if (this.#nowMs >= untilMs) return;
      const staying = [...this.#holders.values()].filter(({ id }) => !this.#leaving.has(id));
      const change =
        staying.length > REPLICAS + 1 ? this.#random.pick(['join', 'join', 'leave', 'die'] as const) : 'join';
      if (change === 'join') this.#join();
      else if (change === 'leave') this.#leave(this.#random.pick(staying));
      else this.#die(this.#random.pick(staying));
      this.#changeLater(untilMs);
    });
  }

  #join(): void {
    const node = this.#describeNext();
    this.#change({ change: 'add-node', node });
    this.#start(node.id);
    this.#counts.joined++;
  }

  #leave({ id }: KeyHolder): void {
    this.#change({ change: 'remove-node', id });
    this.#leaving.set(id, this.#nowMs);
  }

  #die(holder: KeyHolder): void {
    this.#counts.died++;
    for (const key of this.#keys) if (holder.has(key.name)) key.deathsMs.push(this.#nowMs);
    this.#stop(holder);
    this.#later(REMOVED_MS, () => this.#change({ change: 'remove-node', id: holder.id }));
  }

  #stop(holder: KeyHolder): void {
    holder.isUp = false;
    this.#holders.delete(holder.id);
    this.#ticking = this.#ticking.filter((other) => other !== holder);
    this.#later(NOTICED_MS, () => {
      this.#missed.add(holder.id);
      for (const other of this.#holders.values()) other.setReachable(holder.id, false);
    });
  }

  #write(name: Buffer): void {
    this.#keys.push({ name, deathsMs: [], thinSinceMs: undefined, isLost: false });
    const version = composeVersion(this.#nowMs, 0, 0);
    for (const id of this.#members.get(this.#map.slotOwners[computeSlot(name)]!) ?? [])
      this.#holders.get(id)?.store.merge(0, name, VALUE, version, 0, this.#nowMs);
  }

  #runFor(durationMs: number): void {
    const untilMs = this.#nowMs + durationMs;
    while (this.#nowMs < untilMs) {
      this.#nowMs++;
      while (this.#events.length > 0 && this.#events[0]!.atMs <= this.#nowMs) this.#events.shift()!.happen();
      const deliveries = this.#due[this.#nowMs % this.#due.length]!;
      this.#due[this.#nowMs % this.#due.length] = [];
      for (const { from, to, body, epoch } of deliveries) {
        const holder = this.#holders.get(to);
        if (holder === undefined) continue;
        holder.receive(from, body, epoch, this.#nowMs);
        this.#flushMessages(holder);
      }
      const tick = Math.floor(this.#nowMs / TICK_MS);
      for (let index = this.#nowMs % TICK_MS; index < this.#ticking.length; index += TICK_MS) {
        const holder = this.#ticking[index]!;
        if (holder.map !== this.#map && (tick + index) % (MAP_MS / TICK_MS) === 0) this.#follow(holder);
        holder.tick(this.#nowMs);
        this.#flushMessages(holder);
      }
    }
    this.#stopDepartedNodes();
    for (const key of this.#keys) this.#check(key);
  }

  #flushMessages(holder: KeyHolder): void {
    for (const { to, body } of holder.takeMessages()) {
      const latencyMs = 1 + this.#random.integer(MAX_LATENCY_MS);
      this.#due[(this.#nowMs + latencyMs) % this.#due.length]!.push({
        from: holder.id,
        to,
        body,
        epoch: holder.map.epoch,
      });
    }
  }

  /** Stops leaving nodes whose keys others already have. */
  #stopDepartedNodes(): void {
    if (this.#leaving.size === 0) return;
    const known = new Set(this.#map.nodes.map(({ id }) => id));
    for (const [id, sinceMs] of this.#leaving) {
      if (known.has(id)) continue;
      this.#leaving.delete(id);
      this.#stop(this.#holders.get(id)!);
      this.#counts.left++;
      this.#counts.longestLeavingMs = Math.max(this.#counts.longestLeavingMs, this.#nowMs - sinceMs);
    }
  }

  #check(key: Key): void {
    if (key.isLost) return;
    const { repairedWithinMs } = this.#options;
    const copies = this.#countCopies(key.name);
    if (copies >= REPLICAS) {
      key.thinSinceMs = undefined;
      return;
    }
    key.thinSinceMs ??= this.#nowMs;
    const thinMs = this.#nowMs - key.thinSinceMs;
    this.#counts.longestThinMs = Math.max(this.#counts.longestThinMs, thinMs);
    const name = key.name.toString();
    if (copies > 0) {
      if (thinMs <= repairedWithinMs) return;
      throw new KeysLost(`${name} is on ${copies} nodes alone for ${thinMs} ms: ${this.#describe()}`);
    }
    const deaths = key.deathsMs.filter((atMs) => this.#nowMs - atMs <= repairedWithinMs).length;
    if (deaths < REPLICAS)
      throw new KeysLost(`${name} is lost, though ${deaths} nodes died with it: ${this.#describe()}`);
    key.isLost = true;
    this.#counts.lostWithAll++;
  }

  /** Counts the nodes that have the key. The expected ones are asked first, because they usually have it. */
  #countCopies(name: Buffer): number {
    const group = this.#map.slotOwners[computeSlot(name)]!;
    const members = new Set(this.#members.get(group));
    let copies = 0;
    for (const id of members) if (this.#holders.get(id)?.has(name) === true) copies++;
    if (copies >= REPLICAS) return copies;
    for (const holder of this.#holders.values()) if (!members.has(holder.id) && holder.has(name)) copies++;
    return copies;
  }

  /** Returns whether every key is on all its replicas, and on no other node. */
  #isSettled(): boolean {
    if (this.#leaving.size > 0 || (this.#map.replicas?.begun ?? 0) !== 0) return false;
    let held = 0;
    for (const { store } of this.#holders.values()) held += store.keyCount(0);
    return held === REPLICAS * this.#keys.filter(({ isLost }) => !isLost).length;
  }
}

function printTable(): void {
  const options: ChurnOptions = {
    seed: '1',
    nodes: 1000,
    virtualNodes: 1,
    keys: 3000,
    changeEveryMs: 500,
    durationMs: 120_000,
    repairedWithinMs: 60_000,
  };
  const report = new ChurningRing(options).run();
  const seconds = (ms: number): string => (ms / 1000).toFixed(0);
  const cells = [
    options.nodes,
    report.joined,
    report.left,
    report.died,
    options.keys,
    report.lostWithAll,
    seconds(report.longestThinMs),
    seconds(report.longestLeavingMs),
    seconds(report.settledMs),
  ];
  process.stdout.write(`| nodes | joined | left | died | keys | lost | fewer than 3 copies for, s | to leave, s | all in place after, s |
|---|---|---|---|---|---|---|---|---|
| ${cells.join(' | ')} |
`);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) printTable();
