/**
 * Readmits a node that has started with an empty data directory: it introduces itself with an id that the map knows and an
 * incarnation that it does not. The map then records the new incarnation, and refuses the former directory from then on. For the
 * groups the node is a new member (`toMemberId`), which their leaders add.
 *
 * The proposer decides, and not the state machine of the map, because earlier logs must replay as they did.
 *
 * Invariants:
 * - a node whose known incarnation is still heard from is not replaced: a second one was started by mistake;
 * - unless an operator accepts the loss, a node is replaced only if the others have confirmed since it fell silent that they can
 *   refill it (`refill-rule.ts`). Its directory may only be unmounted;
 * - a new incarnation replaces only the one that was known at the time of the request: otherwise a node that has lost its disk
 *   twice would be excluded for good when the first renewal comes after the second.
 */
import { invariant, QuoinError } from '../../base/errors.js';
import {
  type GroupDescription,
  hasManualFailover,
  listPossibleVoters,
  type NodeDescription,
} from '../../cluster/map.js';
import type { EntryRejection, Hello } from '../../peers/hello.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { TopologyHost } from '../topology.js';
import { describeShortage, describeWait, RECOVER_ADVICE } from './messages.js';
import { canRefill, listDependentGroups } from './refill-rule.js';

/** A known incarnation that has been silent for this time is gone. */
const GONE_MS = 2000;
/** An empty node repeats its hello about every second. After this time without one, it has stopped. */
const HELLO_TIMEOUT_MS = 5000;

interface RenewalsHost extends Pick<TopologyHost, 'logger' | 'replicas' | 'notServing'> {
  readonly env: { readonly clock: { monotonicMs(): number } };
  readonly conditions: Pick<TopologyHost['conditions'], 'until'>;
  readonly known: Pick<TopologyHost['known'], 'latest'>;
  readonly peers: Pick<TopologyHost['peers'], 'silentMs' | 'keepsLinkTo'>;
}

/** Changes the map, unless its incarnation of the node is no longer `replaces`. */
type RenewNode = (node: NodeDescription, replaces: string) => Promise<unknown>;

interface EmptyNode {
  readonly node: NodeDescription;
  readonly replaces: string;
  heardAtMs: number;
  isInFlight: boolean;
  waitReason: string | undefined;
}

export class Renewals {
  readonly #host: RenewalsHost;
  readonly #renewNode: RenewNode;
  readonly #mayHaveMissedFailover: () => boolean;
  /** The latest empty process under each id of the map. */
  readonly #empty = new Map<NodeId, EmptyNode>();

  constructor(host: RenewalsHost, renewNode: RenewNode, mayHaveMissedFailover = (): boolean => false) {
    this.#host = host;
    this.#renewNode = renewNode;
    this.#mayHaveMissedFailover = mayHaveMissedFailover;
  }

  /** Handles a hello. A node repeats it until a map includes it. */
  consider({ node, map }: Hello): void {
    const { env, logger, peers } = this.#host;
    const replaces = this.#findIncarnation(node.id);
    // A node with a map of its own has not lost its disk.
    if (map !== '' || replaces === undefined || replaces === node.incarnation) return;
    if (peers.silentMs(node.id) < GONE_MS) return;
    const before = this.#findEmpty(node.id);
    const empty =
      before?.node.incarnation === node.incarnation && before.node.grpc === node.grpc
        ? before
        : { node, replaces, heardAtMs: 0, isInFlight: false, waitReason: undefined };
    empty.heardAtMs = env.clock.monotonicMs();
    this.#empty.set(node.id, empty);
    if (empty.isInFlight) return;
    empty.isInFlight = true;
    this.#renewIfRefillable(empty)
      .catch((error: unknown) => {
        // Another node may have made the change, or none can decide now. Either way the node retries.
        logger.debug({ peer: node.id, error: String(error) }, 'the node was not let in');
      })
      .finally(() => {
        empty.isInFlight = false;
      });
  }

  isWaiting(id: NodeId): boolean {
    return this.#findEmpty(id) !== undefined;
  }

  getWaitReason(id: NodeId): string | undefined {
    return this.#findEmpty(id)?.waitReason;
  }

  getRejection(id: NodeId): EntryRejection | undefined {
    const empty = this.#findEmpty(id);
    if (empty?.waitReason === undefined) return undefined;
    const { incarnation, grpc } = empty.node;
    return { incarnation, address: grpc, reason: empty.waitReason, isTemporary: true };
  }

  /** Renews a waiting node at an operator's request. Resolves with the groups that could not refill it. */
  async admit(id: NodeId, acceptsLoss: boolean): Promise<readonly GroupDescription[]> {
    if (this.#host.notServing() !== undefined)
      throw new QuoinError('STARTING', 'this node does not serve, and cannot admit a node', {
        remedy: 'Send the command to a node that has its data directory, with --url.',
      });
    // A node that has just started, or has just been admitted itself, needs a moment to notice the empty one.
    if (this.#findIncarnation(id) !== undefined)
      await this.#host.conditions.until(() => this.isWaiting(id), HELLO_TIMEOUT_MS);
    const empty = this.#findEmpty(id);
    if (empty === undefined) throw notWaitingError(id);
    const blocking = await this.#surveyGroups(id);
    if (this.#findIncarnation(id) === empty.node.incarnation) return [];
    if (this.#findEmpty(id) !== empty) throw notWaitingError(id);
    // A client would retry NO_LEADER at other nodes, and report only the error of the last one.
    if (blocking.some((group) => group.id === 0))
      throw new QuoinError(
        'CONDITION_FAILED',
        `the cluster map cannot change: ${describeShortage(id, blocking)}`,
        {
          remedy: `Start a majority of the nodes with their own directories; ${RECOVER_ADVICE}.`,
        },
      );
    if (blocking.length > 0 && !acceptsLoss)
      throw new QuoinError('CONDITION_FAILED', describeShortage(id, blocking), {
        remedy:
          'Start it with its own directory, or give that up for good: on the command line with --accept-loss, over HTTP with `acceptLoss`.',
      });
    await this.#renewNode(empty.node, empty.replaces);
    this.#host.logger.warn(
      { peer: id, groups: blocking.map((group) => group.id) },
      'an operator has admitted a node without its data: keep its former directory if that turns up, since `quoin recover` can read it',
    );
    return blocking;
  }

  #findIncarnation(id: NodeId): string | undefined {
    return this.#host.known.latest?.nodes.find((node) => node.id === id)?.incarnation;
  }

  /** Returns the empty node while it still asks, and its predecessor is neither replaced nor back. */
  #findEmpty(id: NodeId): EmptyNode | undefined {
    const { env, peers } = this.#host;
    const empty = this.#empty.get(id);
    if (empty === undefined || empty.replaces !== this.#findIncarnation(id)) return undefined;
    const isAsking = env.clock.monotonicMs() - empty.heardAtMs < HELLO_TIMEOUT_MS;
    return isAsking && peers.silentMs(id) >= GONE_MS ? empty : undefined;
  }

  async #renewIfRefillable(empty: EmptyNode): Promise<void> {
    const { logger, peers } = this.#host;
    const { id, incarnation } = empty.node;
    // In a large cluster only the node's neighbours survey its groups.
    if (!peers.keepsLinkTo(id) && this.#listGroups(id).length > 0) return;
    const blocking = await this.#surveyGroups(id);
    if (this.#findEmpty(id) !== empty) return;
    const reason = blocking.length === 0 ? undefined : describeWait(id, blocking);
    if (reason !== undefined && reason !== empty.waitReason)
      logger.warn(
        { peer: id, reason },
        'a node has come back without its data, and the others cannot refill it: start it with its own data directory',
      );
    empty.waitReason = reason;
    if (reason !== undefined) return;
    logger.warn(
      { peer: id, incarnation },
      'a node has come back without its data; letting it in again for a full resync: keep the other nodes running until it is ready',
    );
    await this.#renewNode(empty.node, empty.replaces);
  }

  #listGroups(id: NodeId): GroupDescription[] {
    const { known, replicas } = this.#host;
    const map = known.latest;
    invariant(map !== undefined, 'only a node with a map renews others');
    return listDependentGroups(map, id).filter((group) => replicas.listLogs(map, group.id).length > 0);
  }

  async #surveyGroups(id: NodeId): Promise<GroupDescription[]> {
    const { known, replicas } = this.#host;
    const others = new Set(this.#listGroups(id).flatMap(listPossibleVoters));
    others.delete(id);
    // A replaced primary leads until it hears of its successor, which may be the empty node.
    const isPrimaryInDoubt = this.#mayHaveMissedFailover();
    const reports = [...(await replicas.survey([...others])).values()].flat();
    // A group or a log that has begun during the survey has no reports, and so waits for the next one.
    const map = known.latest!;
    const selectReports = (log: number) => reports.filter((report) => report.log === log);
    return this.#listGroups(id).filter(
      (group) =>
        (isPrimaryInDoubt && hasManualFailover(group)) ||
        replicas.listLogs(map, group.id).some((log) => !canRefill(map, group, selectReports(log))),
    );
  }
}

function notWaitingError(id: NodeId): QuoinError {
  return new QuoinError('NOT_FOUND', `no node '${id}' waits with an empty data directory`, {
    remedy: 'Start the node first. `quoin cluster status` shows after a few seconds whether it waits.',
  });
}
