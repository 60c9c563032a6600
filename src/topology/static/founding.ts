/**
 * How a node without a map gets one. If the store already exists, any of its nodes has the map and admits this one. Otherwise the
 * store is bootstrapped: once all nodes of the file have introduced themselves, all compute the same first map.
 *
 * Invariant: no node bootstraps a store whose data another node may have. So the very first start, and only that, waits for all
 * nodes.
 */
import type { ClusterMap, NodeDescription } from '../../cluster/map.js';
import type { Hello } from '../../peers/hello.js';
import type { NodeId } from '../../protocol/log-core.js';
import { describeCountDifference } from './settings.js';
import { firstShardMap, type StaticStoreFile } from './shard-map.js';
import { listShardNodes, type ShardNode } from './shards.js';

export interface FoundingOptions {
  readonly clusterName: string;
  readonly self: NodeDescription;
  readonly file: StaticStoreFile;
  readonly onMap: (map: ClusterMap) => void;
  /** Called in place of `onMap` if a founder has another number of shards. */
  readonly onDifference: (hello: Hello, difference: string) => void;
}

export class Founding {
  readonly #options: FoundingOptions;
  readonly #others: readonly ShardNode[];
  readonly #heard = new Map<NodeId, Hello>();
  /** Why the nodes that have a map do not admit this one yet. */
  #readinessReason: string | undefined;

  constructor(options: FoundingOptions) {
    this.#options = options;
    this.#others = listShardNodes(options.file.shards).filter(({ id }) => id !== options.self.id);
  }

  /** Nodes of the file that have not introduced themselves yet. */
  get missing(): readonly ShardNode[] {
    return this.#others.filter(({ id }) => !this.#heard.has(id));
  }

  get readinessReason(): string | undefined {
    return this.#readinessReason;
  }

  /** Handles the hello of another node, which has the same file or a compatible one. `map` is the sender's map. */
  receive(hello: Hello, map: ClusterMap | undefined): void {
    const { node, entryRefusal: rejection } = hello;
    const { self, file, onMap } = this.#options;
    if (map === undefined) {
      if (this.#others.some(({ id }) => id === node.id)) this.#heard.set(node.id, hello);
      this.beginIfComplete();
      return;
    }
    const known = map.nodes.find(({ id }) => id === self.id);
    if (known?.incarnation === self.incarnation) onMap(map);
    else if (known === undefined)
      this.#readinessReason = `the store has ${map.groups.length} shards, and this one is not among them: \`quoin cluster reshard\` adds the shards of ${file.name}`;
    else if (rejection?.incarnation === self.incarnation) this.#readinessReason = rejection.reason;
    // The response to a later hello has the map that includes this node again.
    else this.#readinessReason ??= 'this node has an empty data directory, and waits to be let in again';
  }

  beginIfComplete(): void {
    if (this.missing.length > 0 || this.#readinessReason !== undefined) return;
    const { clusterName, self, file, onMap, onDifference } = this.#options;
    const hellos = [...this.#heard.values()];
    // Only now is it certain that no store exists. The empty nodes of one that is being resharded may have either file.
    for (const hello of hellos) {
      const difference = describeCountDifference(file, hello.settings);
      if (difference === undefined) continue;
      onDifference(hello, difference);
      return;
    }
    onMap(firstShardMap(clusterName, file, [self, ...hellos.map(({ node }) => node)]));
  }
}
