/** Has a serving node compact its store, and waits for the outcome. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import { splitAddress } from '../../base/network/address.js';
import { hasErrorCode } from '../../client/bucket/key-errors.js';
import { parseNodeIdentity } from '../../client/discovery/node-identity.js';
import { findReachableHttpPort } from '../../client/discovery/seeds.js';
import { isErrorCode } from '../../client/transport/http-errors.js';
import type { Login } from '../../client/transport/login.js';
import { queryNode } from '../../client/transport/single-request.js';
import type { CompactionResult } from '../../recovery/disk-space/compactor.js';
import { type ClusterClient, createOtherNodeError } from '../clients/cluster-client.js';

const PATH = '/v1/compaction';
const POLL_MS = 200;

/** `node` is an entry of the cluster's map. */
export async function compactNode(
  cluster: ClusterClient,
  node: JsonObject,
  timeoutMs: number,
): Promise<CompactionResult> {
  const { login } = cluster;
  const { address, map } = await cluster.findMember(String(node.id), String(node.http), timeoutMs);
  if (map.id !== cluster.map.id) throw createOtherNodeError(address);
  try {
    return await compactAt(address, node, login, timeoutMs);
  } catch (error) {
    const isRedisPort = cluster.sharedPort !== undefined && address === cluster.address;
    if (!isRedisPort || !hasErrorCode(error, 'NOT_PERMITTED')) throw error;
    // The HTTP port may be forwarded too, and needs no password.
    const seed = { ...login, ...splitAddress(address) };
    const separate = await findReachableHttpPort(
      { ...parseNodeIdentity(map), seed, serves: true },
      timeoutMs,
    );
    if (separate === undefined || separate.map.self !== node.id) throw error;
    return await compactAt(separate.address, node, login, timeoutMs);
  }
}

async function compactAt(
  address: string,
  node: JsonObject,
  login: Login,
  timeoutMs: number,
): Promise<CompactionResult> {
  let status = await queryNode(address, PATH, timeoutMs, { login, method: 'POST' }).catch(
    (error: unknown) => {
      if (!(error instanceof QuoinError) || error.code !== 'NOT_FOUND') throw error;
      throw new QuoinError('NOT_SUPPORTED', 'its version cannot compact while it serves', {
        remedy: 'Update the node, or stop it and use --dir.',
      });
    },
  );
  while (status.node === node.id && status.state === 'running') {
    await sleep(POLL_MS);
    status = await queryNode(address, PATH, timeoutMs, { login });
  }
  // A load balancer may give each request to another node.
  if (status.node !== node.id) throw createOtherNodeError(address);
  const { state, beforeBytes, afterBytes, code, detail, remedy } = status;
  if (state === 'done')
    return {
      beforeBytes: Number(beforeBytes),
      afterBytes: Number(afterBytes),
      hasPendingDeletions: status.hasPendingDeletions === true,
    };
  if (state === 'failed')
    throw new QuoinError(isErrorCode(code) ? code : 'INTERNAL', String(detail), { remedy: String(remedy) });
  throw new QuoinError('UNREACHABLE', 'the node has restarted meanwhile', {
    remedy: 'Run the command again.',
  });
}
