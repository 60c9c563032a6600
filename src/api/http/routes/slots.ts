/** Shows which group owns each slot and which slots are moving, and moves slots. */
import type { SlotMovement } from '../../../cluster/map.js';
import { ownedRanges } from '../../../cluster/map-codec.js';
import { ANY_USER } from '../../access/needs.js';
import { readJson } from '../json.js';
import { json, jsonAnswer, type Route } from '../route.js';
import { about, COUNT, listOf, named, OWNED_SLOTS, objectOf } from '../schemas.js';

type Json = Readonly<Record<string, unknown>>;

function moveJson({ first, last, from, to }: SlotMovement): Json {
  return { first, last, fromGroup: from, toGroup: to };
}

const MOVES = objectOf({ moves: listOf(named('SlotMove')) });
const PLAN = objectOf({
  ...OWNED_SLOTS,
  'epoch?': about(COUNT, 'The expected epoch of the cluster map. The request fails at any other epoch.'),
});

export const getSlots: Route = {
  method: 'GET',
  path: '/v1/cluster/slots',
  needs: ANY_USER,
  tag: 'Cluster',
  summary: 'List the owners of all slots',
  answers: {
    200: jsonAnswer(
      'The owners of all slots, and the pending migrations.',
      objectOf({
        epoch: { type: ['integer', 'null'] },
        owners: listOf(named('OwnedSlots')),
        moves: listOf(named('SlotMove')),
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

export const moveSlots: Route = {
  method: 'POST',
  path: '/v1/cluster/slots',
  needs: 'quoin.cluster|move',
  tag: 'Cluster',
  summary: 'Move slots to a group',
  body: json(PLAN),
  answers: { 202: jsonAnswer('All planned migrations.', MOVES) },
  async handle({ gateway, body, reply }) {
    const { epoch, ...owned } = readJson(PLAN, body);
    const moves = await gateway.node.admin.slots.plan([owned], epoch);
    return reply.code(202).send({ moves: moves.map(moveJson) });
  },
};
