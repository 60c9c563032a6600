/** The primary of each group, for buckets of primary replication, and replacing it by another node. */
import { QuoinError } from '../../../base/errors.js';
import { ANY_USER } from '../../auth/requirements.js';
import { readJson } from '../json.js';
import { createAbortSignal, type HttpRoute, json, jsonResponse } from '../route.js';
import {
  arraySchema,
  BOOLEAN_SCHEMA,
  COUNT_SCHEMA,
  objectSchema,
  STRING_SCHEMA,
  schemaRef,
  withDescription,
} from '../schemas.js';

const FAILOVER_BODY = objectSchema({
  'to?': withDescription(STRING_SCHEMA, 'The new primary. Default: the best candidate.'),
  'force?': withDescription(BOOLEAN_SCHEMA, 'Fail over even if acknowledged writes may be lost.'),
});

export const listPrimaries: HttpRoute = {
  method: 'GET',
  path: '/v1/cluster/primaries',
  needs: ANY_USER,
  tag: 'Cluster',
  summary: 'List the primaries for buckets of primary replication',
  responses: {
    200: jsonResponse(
      'The primary of each group.',
      objectSchema({ primaries: arraySchema(schemaRef('Primary')) }),
    ),
  },
  handle: ({ gateway: { node } }) => ({
    primaries: (node.status.map()?.groups ?? [])
      .filter(({ id }) => id !== 0)
      .map(({ id, name, members }) => ({
        group: id,
        ...(name === undefined ? {} : { name }),
        primary: node.admin.failovers.getPrimary(id) ?? null,
        members,
      })),
  }),
};

export const changePrimary: HttpRoute = {
  method: 'POST',
  path: '/v1/cluster/primaries/:group',
  needs: 'quoin.cluster|failover',
  tag: 'Cluster',
  summary: 'Fail over to another primary',
  body: json(FAILOVER_BODY),
  responses: {
    200: jsonResponse('The new primary.', objectSchema({ group: COUNT_SCHEMA, primary: STRING_SCHEMA })),
  },
  async handle({ gateway, path, body, reply }) {
    const group = Number(path.group);
    if (!Number.isInteger(group)) throw new QuoinError('WRONG_ARGUMENTS', 'a group is named by its number');
    const { to, force } = body === undefined || body.length === 0 ? {} : readJson(FAILOVER_BODY, body);
    const signal = createAbortSignal({ gateway, reply });
    return { group, primary: await gateway.node.admin.failovers.order(group, to, { force, signal }) };
  },
};
