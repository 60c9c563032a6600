/** Compacts the store of the node that gets the request. */
import { QuoinError } from '../../../base/errors.js';
import { ANY_USER } from '../../auth/requirements.js';
import { type HttpRoute, jsonResponse } from '../route.js';
import {
  BOOLEAN_SCHEMA,
  COUNT_SCHEMA,
  enumSchema,
  objectSchema,
  STRING_SCHEMA,
  withDescription,
} from '../schemas.js';

const STATUS = jsonResponse(
  'The last compaction since the node has started.',
  objectSchema({
    node: STRING_SCHEMA,
    state: enumSchema(['none', 'running', 'done', 'failed']),
    'beforeBytes?': withDescription(COUNT_SCHEMA, 'When done: the size of the old data file.'),
    'afterBytes?': withDescription(COUNT_SCHEMA, 'When done: the size of the new one.'),
    'hasPendingDeletions?': withDescription(
      BOOLEAN_SCHEMA,
      'When done: whether it still has elements of deleted collections.',
    ),
    'code?': withDescription(STRING_SCHEMA, 'When failed: the code of the error.'),
    'detail?': STRING_SCHEMA,
    'remedy?': STRING_SCHEMA,
  }),
);

export const getCompaction: HttpRoute = {
  method: 'GET',
  path: '/v1/compaction',
  needs: ANY_USER,
  tag: 'Node',
  summary: 'Get the state of the last compaction of this node',
  responses: { 200: STATUS },
  handle: ({ gateway: { node } }) => ({ node: node.id, ...node.admin.compactor.status }),
};

export const startCompaction: HttpRoute = {
  method: 'POST',
  path: '/v1/compaction',
  needs: 'quoin.cluster|compact',
  tag: 'Node',
  summary: 'Begin to compact the store of this node, unless that is running',
  responses: { 200: STATUS },
  handle({ gateway: { node } }) {
    const { phase, reason } = node.status.state();
    if (phase !== 'serving')
      throw new QuoinError(
        phase === 'starting' ? 'STARTING' : 'SHUTTING_DOWN',
        `the node does not serve: ${reason}`,
      );
    node.admin.compactor.start();
    return { node: node.id, ...node.admin.compactor.status };
  },
};
