/**
 * What a node shows to its peers and demands of them, and whether two nodes satisfy each other. Nodes compare this before the proof
 * is demanded, so that a missing or mistyped secret splits no cluster.
 *
 * Invariant: `findConflict` finds nothing exactly if the links between the two nodes work at level 6 (`peer-gate.ts`).
 */
import { createHmac } from 'node:crypto';
import type { ClusterMap } from '../cluster/map.js';
import type { NodeId } from '../protocol/log-core.js';

/** From this level on, members have to prove themselves too. */
export const PROOF_LEVEL = 6;

export const PROOF_REMEDY =
  'Give all nodes the same `cluster.secret` (QUOIN_CLUSTER_SECRET), or certificates from `quoin init`. If only trusted machines can reach their ports, set `security.trustedNetwork: true` (QUOIN_TRUSTED_NETWORK) instead.';

interface PeerSettings {
  readonly isTrusted: boolean;
  /** Whether the node's gRPC port is open beyond loopback. */
  readonly isExposed: boolean;
  readonly hasCertificate: boolean;
}

export interface PeerCredentials extends PeerSettings {
  /** The first is proved, and a proof of any is accepted. */
  readonly secrets: readonly string[];
}

/** The credentials of a node as it tells them to others. */
export interface CredentialsReport extends PeerSettings {
  /** A keyed hash of each secret, which is no proof of it. */
  readonly fingerprints: readonly string[];
}

export interface ReportingNode extends CredentialsReport {
  readonly id: NodeId;
}

export function hasUsers({ users = [] }: Pick<ClusterMap, 'users'>): boolean {
  return users.length > 0;
}

export function demandsProof({ isTrusted, isExposed }: PeerSettings, withUsers: boolean): boolean {
  return !isTrusted && (isExposed || withUsers);
}

/** `salt` is the id of the cluster, or the incarnation of a node that has none yet. */
export function reportCredentials(
  { secrets, ...settings }: PeerCredentials,
  salt: string,
): CredentialsReport {
  const fingerprints = secrets.map((secret) =>
    createHmac('sha256', secret).update(`quoin fingerprint ${salt}`).digest('hex').slice(0, 16),
  );
  return { ...settings, fingerprints };
}

/** Returns why `node` and `other` would refuse each other, as a sentence about `node` if it can be the cause. */
export function findConflict(
  node: ReportingNode,
  other: ReportingNode,
  withUsers: boolean,
): string | undefined {
  const demands = (one: ReportingNode): boolean => demandsProof(one, withUsers);
  if (!(demands(node) || demands(other)) || (node.hasCertificate && other.hasCertificate)) return undefined;
  const lacking = [node, other].find(({ fingerprints }) => fingerprints.length === 0);
  if (lacking !== undefined) return `${lacking.id} has no cluster.secret`;
  // A listener proves only to a caller whose proof it has accepted, and each of the two calls the other.
  if (!other.fingerprints.includes(node.fingerprints[0]!))
    return `${node.id} proves a cluster.secret that ${other.id} does not have`;
  if (!node.fingerprints.includes(other.fingerprints[0]!))
    return `${node.id} does not have the cluster.secret that ${other.id} proves`;
  return undefined;
}

/** Returns why these nodes do not all satisfy each other. Of two that differ, the one that has fewer nodes like it is named. */
export function listConflicts(nodes: readonly ReportingNode[], withUsers: boolean): string[] {
  // Nearly all nodes are alike, so a large cluster needs few comparisons.
  const kinds = Map.groupBy(nodes, ({ isTrusted, isExposed, hasCertificate, fingerprints }) =>
    [isTrusted, isExposed, hasCertificate, ...fingerprints].join(),
  );
  const rarestFirst = [...kinds.values()].sort((left, right) => left.length - right.length);
  const conflicts = rarestFirst.flatMap((alike, index) => {
    const others = rarestFirst.slice(index + 1).map((kind) => kind[0]!);
    return alike.flatMap((node) => {
      const twin = alike.find((other) => other !== node);
      const compared = twin === undefined ? others : [...others, twin];
      return compared.map((other) => findConflict(node, other, withUsers)).findLast(Boolean) ?? [];
    });
  });
  return [...new Set(conflicts)];
}
