/** ROLE */

import { splitAddress } from '../../../../base/network/address.js';
import type { Reply } from '../../../../keyspace/reply.js';
import { forwardsWrites } from '../../info/cluster-view.js';
import type { ServerState } from '../../server-state.js';
import type { ClientSession } from '../../session/session.js';
import { bulk } from '../../wire/args.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

/** A node that takes writes is a master, with the followers in its groups as replicas. Otherwise it is a replica. */
function describeRole(client: ClientSession, _args: readonly Buffer[], server: ServerState): Reply {
  if (client.isOnSentinelPort)
    return [bulk('sentinel'), server.sentinel.masterNames.map((name) => bulk(name))];
  const { node } = server;
  const nodes = new Map((node.status.map()?.nodes ?? []).map((one) => [one.id, one]));
  const groups = node.status.groupStatus().filter((group) => group.local !== undefined);
  const led = groups.filter((group) => group.leader === node.id);
  const followed = groups.find((group) => group.leader !== undefined && group.leader !== node.id);
  const leader = followed?.leader === undefined ? undefined : nodes.get(followed.leader);
  if (led.length === 0 && leader !== undefined && !forwardsWrites(node, server.settings)) {
    const offset = followed?.local?.appliedIndex ?? 0;
    const { host, port } = splitAddress(leader.resp);
    return [bulk('slave'), bulk(host), port, bulk('connected'), offset];
  }
  const offsets = new Map<string, number>();
  let offset = 0;
  for (const { local } of led) {
    if (local === undefined) continue;
    offset += local.commitIndex;
    for (const [id, index] of Object.entries(local.matchIndexes)) {
      if (id !== node.id) offsets.set(id, (offsets.get(id) ?? 0) + index);
    }
  }
  const replicas = [...offsets].flatMap(([id, index]) => {
    const one = nodes.get(id);
    if (one === undefined) return [];
    const { host, port } = splitAddress(one.resp);
    return [[bulk(host), bulk(String(port)), bulk(String(index))]];
  });
  return [bulk('master'), offset, replicas];
}

export const role: ConnectionCommand = {
  ...KEYLESS,
  name: 'role',
  arity: 1,
  flags: ['noscript', 'loading', 'stale', 'fast', 'admin'],
  category: 'server',
  since: '2.8.12',
  summary: 'Returns the replication role of this node, with its replicas or its master.',
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'queued',
  run: describeRole,
};
