/** Has a serving node compact its store, and waits for the outcome. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import { isErrorCode } from '../../client/transport/http-errors.js';
import type { Login } from '../../client/transport/login.js';
import { queryNode } from '../../client/transport/single-request.js';
import type { CompactionResult } from '../../recovery/disk-space/compactor.js';
import { type ClusterClient, createOtherNodeError } from '../clients/cluster-client.js';
import { sendToMember } from '../clients/member-requests.js';

const PATH = '/v1/compaction';
const POLL_MS = 200;

/** `node` is an entry of the cluster's map. */
export async function compactNode(
  cluster: ClusterClient,
  node: JsonObject,
  timeoutMs: number,
): Promise<CompactionResult> {
  return await sendToMember(cluster, node, timeoutMs, (address) =>
    compactAt(address, node, cluster.login, timeoutMs),
  );
}

async function compactAt(
  address: string,
  node: JsonObject,
  login: Login,
  timeoutMs: number,
): Promise<CompactionResult> {
  let status = await queryNode(address, PATH, timeoutMs, { login, method: 'POST' });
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
