/**
 * The network of a node that asks its peers to prove `cluster.secret` (`env/proving-link.ts`): decides from whom a proof is
 * demanded. Every link of the hub passes through it, so no hello, probe or relay needs a check of its own.
 *
 * Invariants:
 * - a node with a secret offers its proof on each link without a certificate, whether or not one is demanded. So no link has to be
 *   opened again when the cluster gets its first user or reaches level 6;
 * - where a proof is demanded, only a member of the map is excused, only below level 6, and only in frames below that level. A
 *   caller must name the member's incarnation, which only peers and logged-in clients learn. A node without a map excuses no peer.
 */
import { getLevel } from '../base/levels.js';
import type { ClusterMap } from '../cluster/map.js';
import type { Env, Link, LinkEvents, Listener, Network, ProofIdentity, PulseProof } from '../env/env.js';
import { type ProofPolicy, ProvingLink } from '../env/proving-link.js';
import type { NodeId } from '../protocol/log-core.js';
import { tryDecodeHeader } from './frame.js';
import { demandsProof, hasUsers, type PeerCredentials, PROOF_LEVEL } from './peer-credentials.js';

/** The failures of this many addresses are remembered. When there are more, they are all forgotten. */
const MAX_FAILED_ADDRESSES = 1000;

export interface PeerAccess {
  readonly credentials: PeerCredentials;
  /** Whether the configuration has users, which counts until there is a map. */
  readonly hasConfiguredUsers: boolean;
  /** Returns the newest map that this node has. */
  getMap(): ClusterMap | undefined;
}

interface GateHost {
  readonly env: Env;
  readonly self: NodeId;
  readonly access: PeerAccess;
  /** Returns the level of this node's frames, which may be ahead of its map. */
  getLevel(): number;
  /** A caller was refused for lack of a proof. */
  onRefused(address: string): void;
}

export class PeerGate implements Network, ProofPolicy {
  readonly identity: ProofIdentity;
  readonly clock: ProofPolicy['clock'];
  readonly random: ProofPolicy['random'];
  readonly #host: GateHost;
  /** The addresses whose latest link has failed its proof, or was given up before the first answer. */
  readonly #failed = new Map<string, 'refused' | 'unanswered'>();

  constructor(host: GateHost) {
    const { env, self, access } = host;
    this.#host = host;
    this.clock = env.clock;
    this.random = env.proofRandom ?? env.random;
    this.identity = { node: self, process: this.random.hex(8), secrets: access.credentials.secrets };
  }

  get pulseProof(): PulseProof {
    return { identity: this.identity, isDemanded: !this.maySend() };
  }

  /** Returns whether the process at this address has left the latest request for a proof unanswered. */
  isUnanswered(address: string): boolean {
    return this.#failed.get(address) === 'unanswered';
  }

  maySend(): boolean {
    const map = this.#host.access.getMap();
    return !this.#isDemanded(map) || this.#excusesMembers(map);
  }

  mayReceive(frame: Buffer): boolean {
    const map = this.#host.access.getMap();
    if (!this.#isDemanded(map)) return true;
    const header = tryDecodeHeader(frame);
    // The hub ends the link at such a frame, and reports a node of 0.1 or 0.2.
    if (header === undefined) return true;
    const { from, incarnation } = header;
    if (!this.#excusesMembers(map) || getLevel(header) >= PROOF_LEVEL || from === this.#host.self)
      return false;
    // A shard that has been added has no incarnation until it has started.
    return (
      incarnation !== '' && map.nodes.some((node) => node.id === from && node.incarnation === incarnation)
    );
  }

  #isDemanded(map: ClusterMap | undefined): boolean {
    const { credentials, hasConfiguredUsers } = this.#host.access;
    return demandsProof(credentials, map === undefined ? hasConfiguredUsers : hasUsers(map));
  }

  #excusesMembers(map: ClusterMap | undefined): map is ClusterMap {
    return map !== undefined && Math.max(getLevel(map), this.#host.getLevel()) < PROOF_LEVEL;
  }

  listen(address: string, accept: (link: Link) => LinkEvents): Promise<Listener> {
    return this.#host.env.network.listen(address, (accepted) =>
      ProvingLink.accept(this, accepted, (link) => {
        const events = accept(link);
        return {
          ...events,
          onClose: (reason) => {
            if (reason === 'unproved') this.#host.onRefused(link.remoteAddress);
            events.onClose(reason);
          },
        };
      }),
    );
  }

  dial(address: string, events: LinkEvents): Link {
    // A peer that has just failed would otherwise count as connected during each further attempt.
    const opensLate = this.#failed.get(address) === 'refused';
    const link = ProvingLink.dial(
      this,
      (inner) => this.#host.env.network.dial(address, inner),
      {
        ...events,
        onOpen: () => {
          if (opensLate) this.#failed.delete(address);
          events.onOpen?.();
        },
        onClose: (reason) => {
          this.#note(address, reason === 'unproved' ? 'refused' : undefined);
          events.onClose(reason);
        },
      },
      opensLate,
    );
    return {
      remoteAddress: address,
      isAuthorizedFor: link.isAuthorizedFor,
      send: (frame) => link.send(frame),
      close: () => {
        this.#note(address, link.isUnanswered ? 'unanswered' : undefined);
        link.close();
      },
    };
  }

  #note(address: string, failure: 'refused' | 'unanswered' | undefined): void {
    if (this.#failed.size >= MAX_FAILED_ADDRESSES) this.#failed.clear();
    if (failure === undefined) this.#failed.delete(address);
    else this.#failed.set(address, failure);
  }
}
