/**
 * Stops a node that has founded a second cluster beside its own. The first node of a store that has grown needs no `cluster.join`,
 * so with an empty directory it founds a cluster before any member can tell it otherwise. The members keep calling its address, and
 * their map has its id there with another incarnation.
 *
 * Invariants:
 * - only a node that has founded its cluster alone, in this very directory, stops. A recovered directory or a copy is the
 *   operator's choice, which former members must not undo;
 * - nothing is erased: the node may have acknowledged writes before the first call;
 * - the finding is stored, so that no later start serves again until a member happens to call.
 */
import { sealJson, unsealJson } from '../../base/encoding/sealed-json.js';
import { asError, QuoinError } from '../../base/errors.js';
import { computeClusterId } from '../../cluster/formation.js';
import type { ClusterMap, NodeDescription } from '../../cluster/map.js';
import { decodeMap } from '../../cluster/map-codec.js';
import type { Hello } from '../../peers/hello.js';
import type { TopologyHost } from '../topology.js';
import { hasNode } from './departure.js';

/** The remedy names this many members, which suffices to join. */
const MAX_NAMED_MEMBERS = 5;

type SecondClusterHost = Pick<TopologyHost, 'env' | 'logger' | 'self' | 'directory' | 'wasCopied'>;

export class SecondCluster {
  readonly #host: SecondClusterHost;
  readonly #path: string;
  /** The id that a cluster gets if this directory founds it alone. A recovery draws another one. */
  readonly #ownClusterId: string;

  constructor(host: SecondClusterHost) {
    this.#host = host;
    this.#path = `${host.directory}/second-cluster.json`;
    this.#ownClusterId = computeClusterId([host.self]);
  }

  /** Throws WRONG_CLUSTER if an earlier start in this directory has met the cluster that the node belongs to. */
  check(map: ClusterMap): void {
    const { disk } = this.#host.env;
    if (!this.#hasFoundedAlone(map) || !disk.exists(this.#path)) return;
    const remedy = this.#formatRemedy('MEMBERS');
    const join = unsealJson(this.#path, disk.read(this.#path), remedy)?.value.join;
    throw this.#createError(typeof join === 'string' ? join : 'MEMBERS');
  }

  /** Returns whether the map of this caller from another cluster can stop the node. */
  heeds(caller: NodeDescription, map: ClusterMap): boolean {
    // A caller whose id is in this map may itself have lost its directory, and joined a second cluster.
    return this.#hasFoundedAlone(map) && !hasNode(map, caller);
  }

  /** Handles a hello from another cluster with the same name. Returns the error with which this node must stop, if any. */
  receive({ node, map: encoded }: Hello, map: ClusterMap): QuoinError | undefined {
    const { env, logger, self } = this.#host;
    if (!this.heeds(node, map)) return undefined;
    const { nodes } = decodeMap(Buffer.from(encoded, 'utf8'));
    const entry = nodes.find(({ id }) => id === self.id);
    if (entry?.grpc !== self.grpc || entry.incarnation === self.incarnation) return undefined;
    const others = nodes.filter((other) => other !== entry).slice(0, MAX_NAMED_MEMBERS);
    const join = others
      .map(({ grpc }) => grpc)
      .sort()
      .join(',');
    try {
      env.disk.replace(this.#path, sealJson({ format: 1, join }));
    } catch (error) {
      logger.warn(
        { reason: asError(error).message },
        'the directory could not be marked as that of a second cluster, so the next start serves until a member calls: check the disk',
      );
    }
    return this.#createError(join);
  }

  #hasFoundedAlone({ clusterId }: ClusterMap): boolean {
    return clusterId === this.#ownClusterId && !this.#host.wasCopied;
  }

  #createError(join: string): QuoinError {
    const { self, directory } = this.#host;
    return new QuoinError(
      'WRONG_CLUSTER',
      `node '${self.id}' has founded a second cluster in ${directory}: the cluster of ${join} knows it with another data directory`,
      { remedy: this.#formatRemedy(join) },
    );
  }

  #formatRemedy(join: string): string {
    return `Start the node with its former data directory. If that is lost, move this one aside, and start with \`--join ${join}\` (cluster.join): the cluster refills it. This directory keeps the writes that it has acknowledged, which \`quoin recover\` can read (docs/operate/disaster-recovery.md). If it is the right one, stop the nodes of the other cluster, and delete ${this.#path}.`;
  }
}
