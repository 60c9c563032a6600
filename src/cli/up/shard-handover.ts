/** Gives the place of a shard's primary to a replica before the node stops. Where operators appoint the primaries, the node does not do so itself. */
import { readFileSync } from 'node:fs';
import { LOCAL_ADMINISTRATOR, readLocalAccess } from '../../api/access/local-login.js';
import { asList, asObject } from '../../base/json-values.js';
import { ClusterClient } from '../../client/cluster-client.js';
import type { NodeLayout } from './layout.js';

/** Longer than a node waits for a new primary. */
const TIMEOUT_MS = 15_000;

/** Does nothing for a replica, or for a primary without one. */
export async function handOverShard({ id, http, dir, ca }: NodeLayout): Promise<void> {
  const { password } = readLocalAccess(dir);
  const tls = ca === undefined ? undefined : { ca: readFileSync(ca) };
  const login = { username: LOCAL_ADMINISTRATOR, password, tls };
  const client = await ClusterClient.open({
    addresses: [http],
    login,
    timeoutMs: TIMEOUT_MS,
    searchMs: TIMEOUT_MS,
  });
  try {
    const { primaries } = await client.request('GET', '/v1/cluster/primaries');
    for (const { group, primary, members } of asList(primaries).map(asObject)) {
      const to = asList(members).find((member) => member !== id);
      if (primary === id && to !== undefined)
        await client.request('POST', `/v1/cluster/primaries/${String(group)}`, { to });
    }
  } finally {
    client.close();
  }
}
