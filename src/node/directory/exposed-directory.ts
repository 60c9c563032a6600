/**
 * Releases below level 6 serve other machines without a password. A node of such a cluster refuses to start instead of locking those
 * clients out, so a rolling upgrade stops at its first node.
 *
 * Invariants:
 * - the check keeps no state, so it refuses every start until the cause is gone;
 * - it runs before the node serves, and so before the level can rise: the earlier release can still open the directory.
 */
import { allUsers, DEFAULT_USER, type UserDescription } from '../../access/user.js';
import { QuoinError } from '../../base/errors.js';
import { getLevel } from '../../base/levels.js';
import { isLoopbackHost, splitAddress } from '../../base/network/address.js';
import type { ClusterMap } from '../../cluster/map.js';
import { decodeMap, parseClusterId } from '../../cluster/map-codec.js';
import type { NodeConfiguration } from '../../config/types.js';
import { closesStore } from '../configured/user-plan.js';

const PROTECTED_MODE_LEVEL = 6;

function needsNoPassword(users: ClusterMap['users']): boolean {
  return allUsers(users).some(
    ({ name, enabled, withoutPassword }) => name === DEFAULT_USER && enabled && withoutPassword,
  );
}

export interface StartingNode {
  /** The node's first and latest maps. */
  readonly first: ClusterMap;
  readonly latest: ClusterMap;
  /** The encoded maps of its peers, which may have closed the store while this node was down. */
  readonly shownMaps: readonly string[];
  /** The users of its configuration. */
  readonly users: readonly UserDescription[];
}

function findNewestMap({ latest, shownMaps }: StartingNode): ClusterMap {
  return shownMaps
    .filter((text) => parseClusterId(text) === latest.clusterId)
    .map((text) => decodeMap(Buffer.from(text, 'utf8')))
    .reduce((newest, map) => (map.epoch > newest.epoch ? map : newest), latest);
}

/** Throws CONFIG_INVALID if the node would lock out clients that the earlier release has served. */
export function checkExposedDirectory({ listen, security }: NodeConfiguration, node: StartingNode): void {
  const { first, latest, users } = node;
  const exposed = Object.values(listen).filter((address) => !isLoopbackHost(splitAddress(address).host));
  if (exposed.length === 0 || security?.trustedNetwork === true || getLevel(latest) >= PROTECTED_MODE_LEVEL)
    return;
  const map = findNewestMap(node);
  if (getLevel(map) >= PROTECTED_MODE_LEVEL || !needsNoPassword(map.users)) return;
  const founding = first.epoch === 1 ? first : undefined;
  if (!needsNoPassword(users) && closesStore({ map, founding, users })) return;
  throw new QuoinError(
    'CONFIG_INVALID',
    `other machines can reach ${exposed.join(', ')} as the user 'default' without a password, and this release would lock them out (protected mode)`,
    {
      remedy:
        'Give the clients a password: list users in security.users, or run `quoin user add NAME --admin` and `quoin user remove default` on the earlier release, which can still open this directory. A sharded store takes only security.users, and all its nodes must stop for that. Or listen on loopback, or set QUOIN_TRUSTED_NETWORK=true (security.trustedNetwork).',
    },
  );
}
