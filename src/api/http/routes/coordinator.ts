/**
 * `GET /v1/coordinator` of 'In-Memory Distributed Key Value Store' (sections Client and Request Proxy Server, where the proxy
 * hands out coordinators): the addresses of a healthy coordinator, chosen round-robin.
 *
 * Departure: any node answers, also a storage node, so that a client needs to know only one address. `quoin proxy` answers
 * the same from its own observations.
 */
import { QuoinError } from '../../../base/errors.js';
import type { NodeDescription } from '../../../cluster/map.js';
import { ANY_USER } from '../../auth/requirements.js';
import { type Gateway, toPhaseErrorCode } from '../../operations/gateway.js';
import { type HttpRoute, jsonResponse } from '../route.js';
import { schemaRef } from '../schemas.js';

/** How many coordinators each server of this process has handed out. */
const handedOut = new WeakMap<Gateway, number>();

export const getCoordinator: HttpRoute = {
  method: 'GET',
  path: '/v1/coordinator',
  needs: ANY_USER,
  tag: 'Cluster',
  summary: 'Get the addresses of a coordinator, chosen round-robin',
  responses: { 200: jsonResponse('A coordinator.', schemaRef('Coordinator')) },
  handle({ gateway }) {
    const coordinators = healthyCoordinators(gateway);
    const count = handedOut.get(gateway) ?? 0;
    handedOut.set(gateway, count + 1);
    const next = coordinators[count % coordinators.length];
    if (next === undefined)
      throw new QuoinError('UNREACHABLE', `node ${gateway.node.id} reaches no coordinator of its cluster`);
    const { id, resp, http, grpc } = next;
    return { id, resp, http, grpc };
  },
};

/** Coordinators in the order of the map: this node while it serves, and others while they are connected. */
function healthyCoordinators({ node }: Gateway): NodeDescription[] {
  const map = node.status.map();
  const { phase, reason } = node.status.state();
  if (map === undefined) throw new QuoinError(toPhaseErrorCode(phase), reason);
  return map.nodes.filter(
    ({ id, roles }) =>
      roles.includes('coordinator') && (id === node.id ? phase === 'serving' : node.status.peerConnected(id)),
  );
}
