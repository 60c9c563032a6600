/** The primary of each group, for buckets of primary replication, and replacing it by another node. */
import { QuoinError } from '../../../base/errors.js';
import { ANY_USER } from '../../access/needs.js';
import { readJson } from '../json.js';
import { json, jsonAnswer, type Route } from '../route.js';
import { about, COUNT, listOf, named, objectOf, TEXT } from '../schemas.js';

const SUCCESSOR = objectOf({ 'to?': about(TEXT, 'The new primary. Default: the best candidate.') });

export const listPrimaries: Route = {
  method: 'GET',
  path: '/v1/cluster/primaries',
  needs: ANY_USER,
  tag: 'Cluster',
  summary: 'List the primaries for buckets of primary replication',
  answers: { 200: jsonAnswer('The primary of each group.', objectOf({ primaries: listOf(named('Primary')) })) },
  handle: ({ gateway: { node } }) => ({
    primaries: (node.status.map()?.groups ?? [])
      .filter(({ id }) => id !== 0)
      .map(({ id, name, members }) => ({
        group: id,
        ...(name === undefined ? {} : { name }),
        primary: node.admin.failovers.primaryOf(id) ?? null,
        members,
      })),
  }),
};

export const changePrimary: Route = {
  method: 'POST',
  path: '/v1/cluster/primaries/:group',
  needs: 'quoin.cluster|failover',
  tag: 'Cluster',
  summary: 'Fail over to another primary',
  body: json(SUCCESSOR),
  answers: { 200: jsonAnswer('The new primary.', objectOf({ group: COUNT, primary: TEXT })) },
  async handle({ gateway, path, body }) {
    const group = Number(path.group);
    if (!Number.isInteger(group)) throw new QuoinError('WRONG_ARGUMENTS', 'a group is named by its number');
    const { to } = body === undefined || body.length === 0 ? {} : readJson(SUCCESSOR, body);
    return { group, primary: await gateway.node.admin.failovers.order(group, to) };
  },
};
