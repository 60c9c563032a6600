/**
 * Keeps this node's entry in the cluster map equal to its configuration. When a node starts at other addresses (a container with
 * a new IP, other ports in the configuration file), or with another zone, weight or similar setting, it requests a change of the
 * map.
 *
 * Invariants:
 * - a moved node first probes its old address: when a process with its id and incarnation responds, this node runs on a copy of
 *   that one's data and does not start;
 * - the node itself reports its configuration repeatedly until the map agrees; so late changes are corrected. When the cluster
 *   rejects the configuration, or does not apply it yet, the reason is logged.
 */
import { QuoinError } from '../../base/errors.js';
import { getArrangement } from '../../cluster/arrangement.js';
import type { ClusterMap, NodeDescription } from '../../cluster/map.js';
import { configuredBy, isConfiguredAs } from '../../cluster/node-settings.js';
import type { FrameHeader } from '../../peers/frame.js';
import type { Administration } from './administration.js';
import type { MembersHost } from './members-host.js';

const RETRY_MS = 1000;

const SECOND_PROCESS_REMEDY =
  'Stop one of the two processes. A copy of a cluster must not reach the original when it starts for the first time at other addresses; its own cluster map has these from then on.';

/** Returns the error for a process that may not take part, because another one with the same id and data was there first. */
export function secondProcess(message: string): QuoinError {
  return new QuoinError('WRONG_CLUSTER', message, { remedy: SECOND_PROCESS_REMEDY });
}

export class OwnEntry {
  readonly #host: MembersHost;
  readonly #administration: Pick<Administration, 'moveNode' | 'configureNode'>;
  /** The node's current configuration. */
  readonly #self: NodeDescription;
  #isChanging = false;
  #nextTryMs = 0;
  /** The epoch of the map at which the cluster rejected the configuration. A later map may allow it. */
  #refusedEpoch = 0;
  #lastWarning = '';

  constructor(
    host: MembersHost,
    administration: Pick<Administration, 'moveNode' | 'configureNode'>,
    self: NodeDescription,
  ) {
    this.#host = host;
    this.#administration = administration;
    this.#self = self;
  }

  /** Resolves when this node may start; rejects with WRONG_CLUSTER when another process already runs it at the address in the map. */
  async check(map: ClusterMap): Promise<void> {
    const self = this.#self;
    const known = this.#recorded(map);
    if (known === undefined || isReachedAt(known, self)) return;
    this.#host.logger.warn(
      { before: pickAddresses(known), now: pickAddresses(self) },
      'the addresses of this node have changed; the cluster map follows once a majority agrees: update clients and proxies that use the old ones',
    );
    if (known.grpc === self.grpc) return;
    // A single node without ports cannot dial, and no peer could mistake it for another process.
    if (map.nodes.length === 1 && self.grpc.endsWith(':0')) return;
    const response = await new Promise<FrameHeader | undefined>((resolve) => {
      this.#host.peers.probe(known.grpc, resolve);
    });
    if (response?.from !== self.id || response.incarnation !== self.incarnation) return;
    throw secondProcess(
      `node '${self.id}' runs already, at ${known.grpc}: this process, at ${self.grpc}, has a copy of its data directory`,
    );
  }

  tick(nowMs: number): void {
    if (this.#isChanging || nowMs < this.#nextTryMs) return;
    this.#nextTryMs = nowMs + RETRY_MS;
    const { logger } = this.#host;
    const self = this.#self;
    const map = this.#host.known.current;
    const known = map === undefined ? undefined : this.#recorded(map);
    if (map === undefined || known === undefined) return;
    if (!isReachedAt(known, self))
      this.#change(map, this.#administration.moveNode(self), () =>
        logger.info({ addresses: pickAddresses(self) }, 'the cluster map has the new addresses'),
      );
    else if (isConfiguredAs(map, known, self)) this.#warn(differenceFrom(map, known, self));
    else if (map.epoch !== this.#refusedEpoch)
      this.#change(map, this.#administration.configureNode(self), () =>
        logger.info(
          {},
          'the cluster has taken over the changed configuration of this node; `quoin cluster status` shows what moves',
        ),
      );
  }

  #change(map: ClusterMap, change: Promise<unknown>, done: () => void): void {
    this.#isChanging = true;
    change
      .then(done)
      .catch((error: unknown) => {
        if (error instanceof QuoinError && error.definite && !error.retriable) {
          this.#refusedEpoch = map.epoch;
          this.#warn(
            `the cluster has rejected the changed configuration of this node, and keeps the previous one: ${error.message}`,
          );
        }
        // No node can decide now, or the response was lost. The next tick checks the map again.
        else this.#host.logger.debug({ error: String(error) }, 'the cluster map was not changed');
      })
      .finally(() => {
        this.#isChanging = false;
      });
  }

  /** Logs a warning once, as long as it stays the same. An empty string clears the warning. */
  #warn(warning: string): void {
    if (warning === this.#lastWarning) return;
    this.#lastWarning = warning;
    if (warning === '') this.#host.logger.info({}, 'the cluster follows the configuration of this node now');
    else this.#host.logger.warn({}, warning);
  }

  #recorded(map: ClusterMap): NodeDescription | undefined {
    const { id, incarnation } = this.#self;
    return map.nodes.find((node) => node.id === id && node.incarnation === incarnation);
  }
}

function pickAddresses({
  resp,
  http,
  grpc,
}: NodeDescription): Pick<NodeDescription, 'resp' | 'http' | 'grpc'> {
  return { resp, http, grpc };
}

function isReachedAt(known: NodeDescription, self: NodeDescription): boolean {
  return known.resp === self.resp && known.http === self.http && known.grpc === self.grpc;
}

/** Configured settings that the cluster does not apply, and how to change that; empty when there are none. */
function differenceFrom(map: ClusterMap, known: NodeDescription, self: NodeDescription): string {
  const differences: string[] = [];
  const current = getArrangement(map);
  const own = configuredBy(map, self);
  for (const key of ['replicas', 'placement'] as const) {
    if (own[key] === current[key]) continue;
    const others = map.nodes.filter((node) => configuredBy(map, node)[key] !== own[key]).map(({ id }) => id);
    differences.push(
      `cluster.${key} is ${own[key]} here, and stays ${current[key]} until all nodes are started with the same; ${others.join(', ')} ${others.length === 1 ? 'is' : 'are'} not`,
    );
  }
  if (current.placement !== 'ring' && (self.virtualNodes ?? self.positions) !== undefined)
    differences.push(
      `node.virtualNodes and node.positions have no effect with the placement ${current.placement}: set cluster.placement to ring on all nodes, or leave them out`,
    );
  if (self.spare === true && known.spare !== true)
    differences.push(
      `node.spare has no effect, because this node is in use already; to make it a spare remove it with \`quoin cluster remove ${self.id}\`, and start it with --join, --spare and an empty data directory`,
    );
  return differences.join('; ');
}
