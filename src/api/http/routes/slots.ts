/** Shows which group owns each slot and which slots are moving, and moves slots. */
import type { SlotMigration } from '../../../cluster/map.js';
import { ownedRanges } from '../../../cluster/map-codec.js';
import { ANY_USER } from '../../auth/requirements.js';
import { readJson } from '../json.js';
import { type HttpRoute, json, jsonResponse } from '../route.js';
import {
  arraySchema,
  COUNT_SCHEMA,
  OWNED_SLOTS,
  objectSchema,
  schemaRef,
  withDescription,
} from '../schemas.js';

type Json = Readonly<Record<string, unknown>>;

function moveJson({ first, last, from, to }: SlotMigration): Json {
  return { first, last, fromGroup: from, toGroup: to };
}

const MOVES = objectSchema({ moves: arraySchema(schemaRef('SlotMove')) });
const PLAN = objectSchema({
  ...OWNED_SLOTS,
  'epoch?': withDescription(
    COUNT_SCHEMA,
    'The expected epoch of the cluster map. The request fails at any other epoch.',
  ),
});

export const getSlots: HttpRoute = {
  method: 'GET',
  path: '/v1/cluster/slots',
  needs: ANY_USER,
  tag: 'Cluster',
  summary: 'List the owners of all slots',
  responses: {
    200: jsonResponse(
      'The owners of all slots, and the pending migrations.',
      objectSchema({
        epoch: { type: ['integer', 'null'] },
        owners: arraySchema(schemaRef('OwnedSlots')),
        moves: arraySchema(schemaRef('SlotMove')),
      }),
    ),
  },
  handle({ gateway }) {
    const map = gateway.node.status.map();
    return {
      epoch: map?.epoch ?? null,
      owners: map === undefined ? [] : ownedRanges(map.slotOwners),
      moves: (map?.moves ?? []).map(moveJson),
    };
  },
};

export const moveSlots: HttpRoute = {
  method: 'POST',
  path: '/v1/cluster/slots',
  needs: 'quoin.cluster|move',
  tag: 'Cluster',
  summary: 'Move slots to a group',
  body: json(PLAN),
  responses: { 202: jsonResponse('All planned migrations.', MOVES) },
  async handle({ gateway, body, reply }) {
    const { epoch, ...owned } = readJson(PLAN, body);
    const moves = await gateway.node.admin.slots.plan([owned], epoch);
    return reply.code(202).send({ moves: moves.map(moveJson) });
  },
};
