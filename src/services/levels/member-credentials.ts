/**
 * The credentials that the other members have reported, in their hellos and with their releases. They tell whether the proof can be
 * demanded without splitting the cluster: from level 6 on, or once there is a user.
 *
 * Invariant: a report counts only if it comes from the process that represents a member.
 */
import { QuoinError } from '../../base/errors.js';
import { getLevel } from '../../base/levels.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { Clock } from '../../env/env.js';
import type { EntryRejection, Hello } from '../../peers/hello.js';
import {
  type CredentialsReport,
  findConflict,
  hasUsers,
  listConflicts,
  PROOF_LEVEL,
  PROOF_REMEDY,
  type ReportingNode,
  reportCredentials,
} from '../../peers/peer-credentials.js';
import type { PeerAccess } from '../../peers/peer-gate.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { NodeId } from '../../protocol/log-core.js';

/** A member to which no link is kept may restart unnoticed, so its report is shown only for this long. */
const SHOWN_MS = 15_000;
/** Rejections are kept for the response to the next hello. When there are this many, they are all forgotten. */
const MAX_REJECTIONS = 100;

export interface MemberCredentialsParts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly self: NodeId;
  readonly peerAccess: PeerAccess;
  readonly peers: Pick<PeerHub, 'keepsLinkTo'>;
  readonly known: Pick<KnownMap, 'current'>;
}

export class MemberCredentials {
  readonly #parts: MemberCredentialsParts;
  readonly #heard = new Map<NodeId, { readonly report: CredentialsReport; readonly atMs: number }>();
  readonly #rejections = new Map<NodeId, EntryRejection>();

  constructor(parts: MemberCredentialsParts) {
    this.#parts = parts;
  }

  /** Returns this node's report. `incarnation` is its own, which takes the place of the cluster's id until there is a map. */
  report(incarnation = ''): CredentialsReport {
    const { peerAccess } = this.#parts;
    return reportCredentials(peerAccess.credentials, peerAccess.getMap()?.clusterId ?? incarnation);
  }

  /** A member of 0.9 has no report. */
  note(node: NodeId, report: CredentialsReport | undefined): void {
    if (report === undefined) this.#heard.delete(node);
    else this.#heard.set(node, { report, atMs: this.#parts.clock.monotonicMs() });
  }

  /** Returns why the members would refuse each other at level 6. */
  listConflicts(): string[] {
    return listConflicts(this.#listReports(), this.#hasUsers);
  }

  /** Throws NOT_PERMITTED unless the members would still accept each other with a user. */
  checkFirstUser(): void {
    const { self, known, peerAccess } = this.#parts;
    const { isTrusted, hasCertificate } = peerAccess.credentials;
    // Unlike a secret, these settings cannot be mistyped, so a member that is away is taken to have them too.
    const unknown = (isTrusted || hasCertificate ? [] : (known.current?.nodes ?? []))
      .filter(({ id }) => id !== self && !this.#heard.has(id))
      .map(({ id }) => `${id} does not answer, or runs Quoin 0.9`);
    const conflicts = [...listConflicts(this.#listReports(), true), ...unknown];
    if (conflicts.length === 0) return;
    throw new QuoinError(
      'NOT_PERMITTED',
      `with a user, the nodes must prove themselves to each other, but ${conflicts.join('; ')}. ${PROOF_REMEDY}`,
      { remedy: PROOF_REMEDY },
    );
  }

  get warnings(): readonly string[] {
    const { known, peers, clock } = this.#parts;
    const sinceMs = clock.monotonicMs() - SHOWN_MS;
    const reports = this.#listReports().filter(
      ({ id }) => peers.keepsLinkTo(id) || (this.#heard.get(id)?.atMs ?? sinceMs) >= sinceMs,
    );
    const conflicts = listConflicts(reports, this.#hasUsers);
    if (conflicts.length > 0) {
      const level = getLevel(known.current ?? {});
      const result =
        level < PROOF_LEVEL ? `the cluster cannot reach level ${PROOF_LEVEL}` : 'nodes refuse each other';
      return conflicts.map((conflict) => `${result}: ${conflict}`);
    }
    // A cluster on loopback needs no secret until it gets a user.
    if (reports.every(({ fingerprints }) => fingerprints.length === 0)) return [];
    return listConflicts(reports, true).map((conflict) => `the cluster cannot get a user: ${conflict}`);
  }

  /**
   * Returns whether a node without a map may ask to be let in. This node may take it without a proof, while the newcomer would demand
   * one as soon as it learns that there are users.
   */
  admits({ node, credentials }: Hello): boolean {
    const { self, peerAccess } = this.#parts;
    this.#rejections.delete(node.id);
    if (credentials === undefined) return true;
    const own = { id: self, ...reportCredentials(peerAccess.credentials, node.incarnation) };
    const conflict = findConflict({ ...credentials, id: node.id }, own, this.#hasUsers);
    if (conflict === undefined) return true;
    if (this.#rejections.size >= MAX_REJECTIONS) this.#rejections.clear();
    const reason = `${conflict}. ${PROOF_REMEDY}`;
    this.#rejections.set(node.id, {
      incarnation: node.incarnation,
      address: node.grpc,
      reason,
      isTemporary: true,
    });
    return false;
  }

  getRejection(node: NodeId): EntryRejection | undefined {
    return this.#rejections.get(node);
  }

  get #hasUsers(): boolean {
    return hasUsers(this.#parts.known.current ?? {});
  }

  #listReports(): ReportingNode[] {
    const { self, known } = this.#parts;
    return (known.current?.nodes ?? []).flatMap(({ id }) => {
      const report = id === self ? this.report() : this.#heard.get(id)?.report;
      return report === undefined ? [] : { ...report, id };
    });
  }
}
