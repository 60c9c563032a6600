/**
 * An operator who starts some nodes wrongly, notices it, and undoes it.
 *
 * Invariant: the operator accepts no loss and deletes nothing. A directory that Quoin rejects with LOST_DISK is kept, and its node goes
 * back to the one that has replaced it.
 */
import { QuoinError } from '../../src/base/errors.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { ClusterNode } from '../cluster-node.js';
import { recoverDirectory } from './recovery.js';
import { checkNoneLost, listMissingKeys, type Witness, type WrittenKey } from './witness.js';
import { type DirectoryImage, isReady, mountDirectory, type SlipWorld } from './world.js';

/** An empty node can replace its predecessor after two seconds, so slips end before, around and after that. */
const LASTING_MS = [1000, 3000, 6000, 6000];
const MAX_START_GAPS_MS = [0, 300, 2500];
/** A node on a replaced directory may be ready until it has heard from the others. */
const STABLE_MS = 1200;

export interface WrongStart {
  readonly nodes: readonly ClusterNode[];
  /** Whether the other nodes are restarted with these. */
  readonly restartsAll: boolean;
  /** These two change the directories while the nodes are stopped. */
  readonly make?: () => void;
  readonly undo?: () => void;
  readonly start?: (node: ClusterNode) => void;
}

export class Operator {
  readonly world: SlipWorld;
  readonly witness: Witness;
  /** The real directories of the nodes that run on empty ones, and the ids under which they run. */
  readonly #unmounted = new Map<ClusterNode, { readonly real: DirectoryImage; readonly id: string }>();
  /** The directories that began empty, by the id of their node. */
  readonly #replacements = new Map<string, DirectoryImage>();
  readonly #disowned = new Map<ClusterNode, DirectoryImage>();

  constructor(world: SlipWorld, witness: Witness) {
    this.world = world;
    this.witness = witness;
  }

  pickNodes(count: number): ClusterNode[] {
    return this.world.random.shuffle([...this.world.nodes]).slice(0, count);
  }

  /** Gives a stopped node an empty directory until the slip is undone. It will run there as `id`. */
  unmount(node: ClusterNode, id = node.id): void {
    this.#unmounted.set(node, { real: mountDirectory(node, undefined), id });
    this.witness.emptied.add(id);
    this.world.count('emptyDisks');
  }

  /** Resolves when the slip has been undone, and all nodes are ready. */
  async slip({ nodes, restartsAll, make, undo, start }: WrongStart): Promise<void> {
    const { world } = this;
    const restarted = restartsAll ? world.nodes : nodes;
    await world.stop(restarted);
    make?.();
    await this.#startEach(restarted, (node) =>
      start !== undefined && nodes.includes(node) ? start(node) : world.start(node),
    );
    await world.pass(world.random.pick(LASTING_MS) * world.random.between(0.7, 1.3));

    await world.stop(world.random.chance(0.25) ? world.nodes : nodes);
    undo?.();
    for (const [node, { real, id }] of this.#unmounted)
      this.#replacements.set(id, mountDirectory(node, real));
    const stopped = world.nodes.filter(({ state }) => state === 'down');
    await this.#startEach(stopped, (node) => world.start(node));
    await this.#awaitHealing();
  }

  async #startEach(nodes: readonly ClusterNode[], start: (node: ClusterNode) => void): Promise<void> {
    const { random } = this.world;
    const maxGapMs = random.pick(MAX_START_GAPS_MS);
    for (const node of random.shuffle([...nodes])) {
      await this.world.pass(random.between(0, maxGapMs));
      start(node);
    }
  }

  async #awaitHealing(): Promise<void> {
    const { nodes, cluster } = this.world;
    let unreadyAtMs = cluster.nowMs;
    await this.world.reach('all nodes are ready after the slip is undone', () => {
      for (const node of nodes) if (node.state === 'down') this.#useReplacement(node);
      if (!nodes.every(isReady)) unreadyAtMs = cluster.nowMs;
      return cluster.nowMs - unreadyAtMs > STABLE_MS;
    });
  }

  #useReplacement(node: ClusterNode): void {
    const { id, failure } = node;
    const replacement = this.#replacements.get(id);
    if (!(failure instanceof QuoinError && failure.code === 'LOST_DISK') || !this.#replacements.delete(id))
      throw new SimulationViolation('start', `${id} exits after the slip is undone: ${failure?.message}`);
    this.#disowned.set(node, mountDirectory(node, replacement));
    this.world.count('disownedDirectories');
    this.world.start(node);
  }

  /** Checks that every directory which Quoin has rejected can be recovered, and that these have the keys which the cluster lacks. */
  async checkCopies(missing: readonly WrittenKey[]): Promise<void> {
    let lost = missing;
    for (const [{ id, index }, image] of this.#disowned) {
      const copy = this.world.fork(`copy of ${id}`);
      await recoverDirectory(copy, copy.nodes[index]!, image);
      lost = await listMissingKeys(copy, lost);
    }
    checkNoneLost(lost, 'the cluster and in the directories that it has rejected');
    this.world.counters.recoveredKeys = missing.length;
  }
}
