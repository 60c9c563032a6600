/**
 * How a majority of the first nodes begins a cluster while others are missing. The nodes of the first map are decided as in Paxos
 * (Lamport, "Paxos Made Simple", 2001): a node joins a ballot and accepts no value of a lower one, and a value is decided when a
 * majority has accepted it in one ballot. Votes are part of the hellos, which all first nodes repeat.
 *
 * Before any vote, a node that has heard all first nodes computes the first map without a ballot (`formation.ts`). Together the
 * two paths never form two clusters:
 * - two majorities share a node, which keeps its vote on disk, so two ballots never decide different values;
 * - a missing node that has computed a map without a ballot had a hello without a vote from every other node. So a ballot counts
 *   only when, for each first node outside of it, a node inside has never contacted it; and a node that has voted says so in
 *   every hello, and computes no map without a ballot.
 *
 * This holds while the first nodes keep their disks. A node that loses its disk in this time is a new node, and its vote is void:
 * a second cluster could begin only when a majority fails at once.
 */
import { missingRole } from '../../cluster/formation.js';
import type { NodeDescription } from '../../cluster/map.js';
import type { FoundingVote } from '../../peers/hello.js';

/** Stores this node's vote; it is durable when `store` returns. */
export interface VoteFile {
  read(): FoundingVote | undefined;
  store(vote: FoundingVote): void;
}

interface Voter {
  readonly node: NodeDescription;
  readonly vote: FoundingVote;
}

export class FoundingVotes {
  readonly #self: NodeDescription;
  /** Addresses of all first nodes, in the same order on all of them. */
  readonly #join: readonly string[];
  readonly #file: VoteFile;
  readonly #voters = new Map<string, Voter>();

  constructor(self: NodeDescription, join: readonly string[], file: VoteFile) {
    this.#self = self;
    this.#join = join;
    this.#file = file;
  }

  /** Restores the vote from before a restart. */
  recover(): void {
    const vote = this.#file.read();
    if (vote !== undefined) this.#voters.set(this.#self.grpc, { node: this.#self, vote });
  }

  get own(): FoundingVote | undefined {
    return this.#voters.get(this.#self.grpc)?.vote;
  }

  get majority(): number {
    return Math.floor(this.#join.length / 2) + 1;
  }

  /** Opens a ballot above all known ones. `unmet` lists the first nodes that this one has never contacted. */
  propose(unmet: readonly string[]): void {
    const count = this.#join.length;
    const highest = Math.max(0, ...[...this.#voters.values()].map(({ vote }) => vote.ballot));
    this.#vote({
      unmet,
      ...this.own,
      ballot: (Math.floor(highest / count) + 1) * count + this.#join.indexOf(this.#self.grpc),
    });
    this.#decideValue();
  }

  hear(node: NodeDescription, vote: FoundingVote, unmet: readonly string[]): void {
    const before = this.#voters.get(node.grpc);
    if (before?.node.incarnation !== node.incarnation || isLater(vote, before.vote))
      this.#voters.set(node.grpc, { node, vote });
    const { accepted, ballot } = vote;
    const own = this.own ?? { unmet, ballot: 0 };
    if (accepted !== undefined && accepted.ballot >= own.ballot && own.accepted?.ballot !== accepted.ballot)
      this.#vote({ ...own, ballot: Math.max(ballot, accepted.ballot), accepted });
    else if (ballot > own.ballot) this.#vote({ ...own, ballot });
    this.#decideValue();
  }

  /** The nodes with which the cluster forms, or undefined while this node knows of no decision. */
  get founders(): readonly NodeDescription[] | undefined {
    for (const { vote } of this.#voters.values()) {
      const { accepted } = vote;
      if (accepted !== undefined && this.#countAccepted(accepted.ballot) >= this.majority)
        return accepted.founders;
    }
    return undefined;
  }

  #joined(ballot: number): readonly Voter[] {
    return [...this.#voters.values()].filter(({ vote }) => vote.ballot === ballot);
  }

  /**
   * First nodes that have not joined this node's ballot, and may have computed a map without one: every node in the ballot may
   * have contacted them.
   */
  get possibleFounders(): readonly string[] {
    const joined = this.#joined(this.own?.ballot ?? 0);
    if (joined.length < this.majority) return [];
    return this.#join.filter(
      (address) => !joined.some(({ node, vote }) => node.grpc === address || vote.unmet.includes(address)),
    );
  }

  #countAccepted(ballot: number): number {
    return [...this.#voters.values()].filter(({ vote }) => vote.accepted?.ballot === ballot).length;
  }

  #vote(vote: FoundingVote): void {
    this.#file.store(vote);
    this.#voters.set(this.#self.grpc, { node: this.#self, vote });
  }

  /**
   * Decides the value of this node's own ballot, once enough nodes have joined it: a value that may have been decided before,
   * otherwise the nodes in the ballot.
   */
  #decideValue(): void {
    const { own } = this;
    if (own === undefined || own.accepted?.ballot === own.ballot) return;
    if (this.#join[own.ballot % this.#join.length] !== this.#self.grpc) return;
    const joined = this.#joined(own.ballot);
    if (joined.length < this.majority || this.possibleFounders.length > 0) return;
    let newest = joined[0]!.vote.accepted;
    for (const { vote } of joined)
      if ((vote.accepted?.ballot ?? 0) > (newest?.ballot ?? 0)) newest = vote.accepted;
    const founders = newest?.founders ?? joined.map(({ node }) => node);
    // The missing nodes may be the only ones that store data.
    if (missingRole(founders) !== undefined) return;
    this.#vote({ ...own, accepted: { ballot: own.ballot, founders } });
  }
}

function isLater(vote: FoundingVote, before: FoundingVote): boolean {
  return vote.ballot === before.ballot
    ? (vote.accepted?.ballot ?? 0) > (before.accepted?.ballot ?? 0)
    : vote.ballot > before.ballot;
}
