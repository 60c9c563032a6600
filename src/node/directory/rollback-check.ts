/**
 * The rollback check: checks at startup whether this node's data directory still holds everything that the node has promised. The
 * other nodes know which promises they have seen, and report them in their hellos. A node that finds that it has lost something
 * stops, and neither votes nor serves requests.
 *
 * A restarted node queries the others before it takes part in anything (`hold`):
 * - In the directory that it last ran in, it continues when each other node has responded or is unreachable, or after a few
 *   election timeouts. Only a disk that reported writes falsely can have lost something.
 * - In a copy, it continues when every other node has responded, however long that takes. The copy may be old, and a node that is
 *   away may be the only one to know it.
 * - It does not continue while its peers answer for another cluster, and none for its own: the directory may be the wrong one.
 *
 * Waiting nodes respond to each other. So copies of a whole cluster that were taken while it was stopped open once all nodes are
 * up, and a copy of a cluster of one node opens at once. A node that has come back without any data counts as having responded,
 * because it knows nothing.
 *
 * If a node acknowledges writes before they are synced (`storage.sync`), a power failure of its machine can lose acknowledged
 * writes. This is no reason to stop: the node recovers (`protocol/raft/power-loss-recovery.ts`,
 * `protocol/anti-entropy/filling.ts`), and learns from the others' hellos what they hold. Terms and votes, and everything in
 * group 0, are synced in any case, so if some of these are missing the disk has been replaced.
 *
 * Invariant: while a node is held, it accepts only the hellos of its peers, and its replicas are not ticked.
 */
import { isEphemeralId } from '../../base/ephemeral-ids.js';
import { QuoinError } from '../../base/errors.js';
import type { KnownMap } from '../../cluster/known-map.js';
import { type ClusterMap, type NodeDescription, toMemberId } from '../../cluster/map.js';
import { decodeMap, parseClusterId } from '../../cluster/map-codec.js';
import { type Hello, isKnownStart, type PeerHistory, type SeenPromise } from '../../peers/hello.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { LastEntry, NodeId, OtherLog } from '../../protocol/log-core.js';
import type { MemberId } from '../../replication/log/leadership/member-ids.js';
import { toGroupId } from '../../replication/log/log-protocol.js';
import { isDirectoryReplaced } from '../../topology/chord/rival-directories.js';
import { createReplacedDirectoryError } from '../../topology/replaced-directory.js';
import type { Starts } from './starts.js';

/** How long a node waits for peers that neither respond nor refuse the connection, in election timeouts. */
const WAIT_ELECTION_TIMEOUTS = 2;

/** The log of a member that has come back without its disk, and no longer takes part in the group. */
const NO_LOG = { term: 0, index: 0, isInDoubt: true };

/** The properties of a replica that concern its promises. */
export interface PromisingReplica {
  readonly logNumber: number;
  status(): { readonly term: number; readonly lastIndex: number };
  /** False if the replica has left the group, or has received no state since it came back. */
  readonly hasPromised: boolean;
  readonly seenPromises: { of(member: MemberId): SeenPromise | undefined };
  /** Whether a power failure may lose entries that this replica has acknowledged. */
  readonly mayForget: boolean;
  readonly mayLackEntries: boolean;
  readonly logEnd: LastEntry;
  heardOfLog(member: NodeId, log: OtherLog): void;
}

/** The records of this node's eventual buckets. */
export interface VersionedContents {
  readonly highestVersion: number;
  /** Whether the node lacks records and therefore answers no reads. */
  readonly isFilling: boolean;
  /** Informs the node that another one holds versions up to this one. */
  observe(version: number): void;
}

export interface RollbackCheckOptions {
  readonly self: NodeDescription;
  readonly directory: string;
  readonly starts: Starts;
  readonly electionTimeoutMs: number;
  readonly known: Pick<KnownMap, 'current'>;
  readonly logs: { replicas(): Iterable<PromisingReplica> };
  readonly eventual: VersionedContents;
  readonly peers: Pick<PeerHub, 'introduce'>;
}

interface Hold {
  readonly others: ReadonlyMap<NodeId, string>;
  readonly queried: ReadonlySet<string>;
  readonly responded: Set<NodeId>;
  readonly unreachable: Set<string>;
  /** The addresses of peers that have answered for another cluster, and have been reachable since. */
  readonly foreign: Set<string>;
  /** The encoded map of each peer's last hello. */
  readonly maps: Map<NodeId, string>;
  readonly untilMs: number;
  readonly proceed: (shownMaps: readonly string[]) => void;
}

export class RollbackCheck {
  readonly #options: RollbackCheckOptions;
  #hold: Hold | undefined;

  constructor(options: RollbackCheckOptions) {
    this.#options = options;
  }

  get isHeld(): boolean {
    return this.#hold !== undefined;
  }

  /** Describes what the node is waiting for during the startup check. */
  get reason(): string {
    const foreign = this.#listForeignPeers().join(', ');
    if (foreign !== '')
      return `this data directory belongs to another cluster than ${foreign}: start this node with the right directory, or stop those nodes if theirs are wrong`;
    const missing = this.#missing().join(', ');
    if (missing === '') return 'the other nodes have replied to the rollback check of this data directory';
    return this.#options.starts.isCopy
      ? `this data directory is a copy; waiting for ${missing} to confirm that it is the newest one of this node`
      : `checking with ${missing} that this data directory has all acknowledged writes`;
  }

  /** Queries the other nodes of the map, at the map's addresses and at those of `join`, and calls `proceed` with their maps when the check has passed. */
  hold(map: ClusterMap, join: readonly string[], nowMs: number, proceed: Hold['proceed']): void {
    const { self, electionTimeoutMs, peers } = this.#options;
    // An ephemeral node has seen no promises, and may never come back.
    const witnesses = map.nodes.filter(({ id }) => id !== self.id && !isEphemeralId(id));
    const others = new Map(witnesses.map(({ id, grpc }) => [id, grpc]));
    const queried = new Set([...others.values(), ...join]);
    queried.delete(self.grpc);
    this.#hold = {
      others,
      queried,
      responded: new Set(),
      unreachable: new Set(),
      foreign: new Set(),
      maps: new Map(),
      untilMs: nowMs + WAIT_ELECTION_TIMEOUTS * electionTimeoutMs,
      proceed,
    };
    peers.introduce([...queried]);
    this.tick(nowMs);
  }

  /** Records that no node is currently reachable at this address. */
  unreachable(address: string): void {
    this.#hold?.unreachable.add(address);
    this.#hold?.foreign.delete(address);
  }

  /** Ends the hold when all expected responses have arrived. */
  tick(nowMs: number): void {
    const hold = this.#hold;
    if (hold === undefined || this.#listForeignPeers().length > 0) return;
    const { starts } = this.#options;
    if (this.#missing().length > 0 && (starts.isCopy || nowMs < hold.untilMs)) return;
    starts.confirm();
    this.#hold = undefined;
    hold.proceed([...new Set(hold.maps.values())]);
  }

  /** Records when a node that lost power has caught up. Call it regularly. */
  settle(): void {
    const { starts, logs, eventual } = this.#options;
    if (!starts.isUnsettled || eventual.isFilling) return;
    for (const { mayLackEntries } of logs.replicas()) if (mayLackEntries) return;
    starts.settle();
  }

  /** Returns the peers that belong to another cluster, unless any peer has responded to the check. */
  #listForeignPeers(): NodeId[] {
    const hold = this.#hold;
    if (hold === undefined || hold.responded.size > 0) return [];
    return [...hold.others].flatMap(([id, address]) => (hold.foreign.has(address) ? [id] : []));
  }

  #missing(): NodeId[] {
    const hold = this.#hold;
    if (hold === undefined) return [];
    const { isCopy } = this.#options.starts;
    return [...hold.others].flatMap(([id, address]) =>
      hold.responded.has(id) || (!isCopy && hold.unreachable.has(address)) ? [] : [id],
    );
  }

  /** Returns what this node has seen of another one. */
  buildObservations(node: NodeId): PeerHistory | undefined {
    const known = this.#options.known.current?.nodes.find(({ id }) => id === node);
    if (known === undefined) return undefined;
    const member = toMemberId(known);
    const replicas = [...this.#options.logs.replicas()];
    const promises = replicas.flatMap(({ logNumber, seenPromises }) => {
      const seen = seenPromises.of(member);
      return seen === undefined ? [] : [{ group: logNumber, ...seen }];
    });
    const { incarnation } = known;
    const { starts, eventual } = this.#options;
    const logs = replicas.map(({ logNumber, logEnd, mayLackEntries }) => ({
      group: logNumber,
      ...logEnd,
      isInDoubt: mayLackEntries,
    }));
    const { highestVersion } = eventual;
    return { incarnation, start: starts.seen(node, incarnation), promises, logs, highestVersion };
  }

  /**
   * Handles the hello of another node. `isParticipating` means that the sender takes part in the cluster. A sender that is only running
   * its own check may be an old copy, whose start must not be recorded. Returns the reason why this node must stop, if there is
   * one.
   */
  receive(hello: Hello, isParticipating: boolean): QuoinError | undefined {
    const { node, starts, testimony: observations } = hello;
    const hold = this.#hold;
    // Copies of this cluster that run elsewhere have another history, which must not affect this node.
    if (hold === undefined ? !isParticipating : !hold.queried.has(node.grpc)) return undefined;
    // After `quoin recover`, former members still remember what this node had promised in the old cluster.
    const clusterId = isParticipating ? undefined : parseClusterId(hello.map);
    if (clusterId !== undefined && clusterId !== this.#options.known.current?.clusterId) {
      hold?.foreign.add(node.grpc);
      return undefined;
    }
    if (this.#isReplaced(hello)) return createReplacedDirectoryError(this.#options.directory, node.id);
    const loss = observations && this.#loss(observations);
    if (loss !== undefined) return new QuoinError('LOST_DISK', `${node.id} says: ${loss}`);
    if (hello.map !== '') hold?.maps.set(node.id, hello.map);
    if (observations !== undefined) this.#compare(node.id, observations);
    if (isParticipating && starts !== undefined && !isEphemeralId(node.id))
      this.#options.starts.see(node.id, node.incarnation, starts);
    // A node without a map knows nothing, and earlier versions remember nothing, so waiting for their observations is pointless:
    // the hello alone counts as their response.
    if (observations !== undefined || starts === undefined || hello.map === '') hold?.responded.add(node.id);
    return undefined;
  }

  /** Compares the records that another node reports with this node's. A recovering node uses the result. */
  #compare(node: NodeId, { logs = [], highestVersion = 0 }: PeerHistory): void {
    const { starts, eventual } = this.#options;
    if (!starts.mayLackWrites && !starts.lacksRecords) return;
    for (const replica of this.#options.logs.replicas()) {
      const { term, index, isInDoubt } = logs.find(({ group }) => group === replica.logNumber) ?? NO_LOG;
      replica.heardOfLog(node, { term, index, mayLackEntries: isInDoubt });
    }
    if (highestVersion > 0) eventual.observe(highestVersion);
  }

  #isReplaced({ knownIncarnation, map }: Hello): boolean {
    const { self } = this.#options;
    if (knownIncarnation === '' || knownIncarnation === self.incarnation || map === '') return false;
    const { current } = this.#options.known;
    const theirs = decodeMap(Buffer.from(map, 'utf8'));
    const isRing = current?.history !== undefined && theirs.history !== undefined;
    return isRing ? isDirectoryReplaced(current, theirs, self) : theirs.epoch > (current?.epoch ?? 0);
  }

  #loss({ incarnation, start, promises }: PeerHistory): string | undefined {
    const { self, starts, logs } = this.#options;
    if (incarnation !== self.incarnation) return undefined;
    if (start !== undefined && !isKnownStart(start, starts.line))
      return `this node has started in a newer copy of its data directory (start ${start.number}, which is not known here)`;
    for (const replica of logs.replicas()) {
      const promised = promises.find(({ group }) => group === replica.logNumber);
      if (promised === undefined || !replica.hasPromised) continue;
      const { term, lastIndex } = replica.status();
      const isLossTolerated = starts.mayLackWrites && !starts.isCopy && replica.mayForget;
      // A leader may consider entries committed that are not on its own disk yet. For a copy this cannot be distinguished from a loss.
      const index = starts.isCopy ? Math.max(promised.index, promised.committedIndex) : promised.index;
      if (promised.term > term || (promised.term === term && index > lastIndex && !isLossTolerated))
        return `in group ${toGroupId(replica.logNumber)} this node has acknowledged entry ${index} of term ${promised.term}; its data directory ends with entry ${lastIndex} of term ${term}`;
    }
    return undefined;
  }
}
