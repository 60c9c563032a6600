/** Warnings for the operator about who can reach a node. They are shown at every start, by `/readyz?verbose` and by `quoin cluster status`. */
import { isLoopbackHost, splitAddress } from '../base/network/address.js';
import type { AccessControl } from './auth/access-control.js';

export interface ExposureOptions {
  readonly listen: Readonly<Record<string, string>>;
  readonly hasTls: boolean;
  /** Whether users are defined in the configuration file only, so that no command can change them. */
  readonly hasUsersInFile?: boolean;
  readonly access: AccessControl;
}

const ADD_USERS = 'quoin user add admin --admin, then quoin user remove default';
const LIST_USERS =
  'list users in security.users of the configuration of all nodes, which then has the shards in cluster.shards';

export function listExposureWarnings({
  listen,
  hasTls,
  hasUsersInFile,
  access,
}: ExposureOptions): readonly string[] {
  const reached = Object.values(listen).filter((address) => !isLoopbackHost(splitAddress(address).host));
  if (reached.length === 0) return [];
  const where = `other machines can reach ${reached.join(', ')}`;
  const consequence = access.trustsNetwork ? 'and need no password' : 'but are refused without a password';
  return [
    ...(access.openAccount === undefined
      ? []
      : [`${where}, ${consequence}: ${hasUsersInFile === true ? LIST_USERS : ADD_USERS}`]),
    ...(hasTls ? [] : [`${where}, and nothing is encrypted: set security.tls`]),
  ];
}
