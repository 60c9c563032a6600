/** Raises the cluster's level at the end of a rolling upgrade. */
import { type HttpRoute, jsonResponse } from '../route.js';
import { COUNT_SCHEMA, objectSchema } from '../schemas.js';

export const raiseLevel: HttpRoute = {
  method: 'POST',
  path: '/v1/cluster/level',
  needs: 'quoin.cluster|raise-level',
  tag: 'Cluster',
  summary: 'Raise the level to the highest that all nodes support',
  responses: {
    200: jsonResponse(
      'The new level and the previous one.',
      objectSchema({ level: COUNT_SCHEMA, levelBefore: COUNT_SCHEMA }),
    ),
  },
  handle: ({ gateway }) => gateway.node.admin.level.raise(),
};
