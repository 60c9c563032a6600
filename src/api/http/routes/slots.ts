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
  'epoch?': about(COUNT, 'Of the map that this is planned for: it is refused with another.'),
});

export const getSlots: Route = {
  method: 'GET',
  path: '/v1/cluster/slots',
  needs: ANY_USER,
  tag: 'Cluster',
  summary: 'Which group owns which slots',
  answers: {
    200: jsonAnswer(
      'All slots, and those on their way.',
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
  answers: { 202: jsonAnswer('All moves that are planned now.', MOVES) },
  async handle({ gateway, body, reply }) {
    const { epoch, ...owned } = readJson(PLAN, body);
    const moves = await gateway.node.admin.slots.plan([owned], epoch);
    return reply.code(202).send({ moves: moves.map(moveJson) });
  },
};
