/** Turns an embedded node that only coordinates, and has neither an id nor a directory, into an ephemeral one (`base/ephemeral-ids.ts`). */
import { randomBytes } from 'node:crypto';
import { toEphemeralId } from '../base/ephemeral-ids.js';
import { KnownMap } from '../cluster/known-map.js';
import type { NodeRole } from '../cluster/map.js';
import type { NodeConfiguration } from '../config/types.js';
import { RealDisk } from '../env/real/disk.js';
import { readCredentials } from '../security/credentials.js';
import { listCertifiedNodes } from '../security/node-names.js';
import { toPeerAddress } from './rejoin.js';

const DEFAULT_NAME = 'coordinator';
const RANDOM_BYTES = 6;
/** Wildcards among the DNS names of a certificate are not ids. */
const NAME = /^[\w.-]+$/;

function onlyCoordinates({ roles }: { readonly roles: readonly NodeRole[] }): boolean {
  return roles.every((role) => role === 'coordinator');
}

/** A coordinator that has already joined with the default id and directory keeps them. */
function hasJoinedBefore({ id, dataDir }: NodeConfiguration['node']): boolean {
  const members = new KnownMap(new RealDisk(), dataDir).stored()?.newest.nodes ?? [];
  return members.some((member) => member.id === id && onlyCoordinates(member));
}

/** `given` is the section `node` as the application has written it. */
export function isEphemeral(
  given: { readonly id?: unknown; readonly dataDir?: unknown } | undefined,
  configuration: NodeConfiguration,
): boolean {
  const { node, cluster } = configuration;
  if (given?.id !== undefined || given?.dataDir !== undefined || !onlyCoordinates(node)) return false;
  // The first nodes of a cluster wait for each other by their addresses.
  return !cluster.join.includes(toPeerAddress(configuration)) && !hasJoinedBefore(node);
}

/** Throws CONFIG_INVALID when the certificate cannot be read. */
export function newEphemeralId({ security, cluster }: NodeConfiguration): string {
  const certificate = security?.tls && readCredentials(security.tls, Date.now()).certificate;
  const names = certificate === undefined ? [] : [...listCertifiedNodes(certificate, cluster.name)];
  const name = names.find((one) => NAME.test(one)) ?? DEFAULT_NAME;
  return toEphemeralId(name, randomBytes(RANDOM_BYTES).toString('hex'));
}
