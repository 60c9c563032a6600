/** Raises the cluster's level at the end of a rolling upgrade. */
import { jsonAnswer, type Route } from '../route.js';
import { COUNT, objectOf } from '../schemas.js';

export const raiseLevel: Route = {
  method: 'POST',
  path: '/v1/cluster/level',
  needs: 'quoin.cluster|raise-level',
  tag: 'Cluster',
  summary: 'Raise the level to the highest that all nodes support',
  answers: { 200: jsonAnswer('The new level and the previous one.', objectOf({ level: COUNT, levelBefore: COUNT })) },
  handle: ({ gateway }) => gateway.node.admin.level.raise(),
};
