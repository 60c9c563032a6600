/** Routes to rebalance data and load across groups, and to pause slot migration. */
import { MEASURES, type MoveProgress, type RebalancePlan } from '../../../services/rebalance/types.js';
import { ANY_USER } from '../../auth/requirements.js';
import { readJson } from '../json.js';
import { type HttpRoute, json, jsonResponse } from '../route.js';
import { BOOLEAN_SCHEMA, enumSchema, objectSchema, schemaRef } from '../schemas.js';

type Json = Readonly<Record<string, unknown>>;

export function progressJson({
  movingSlots,
  movedSlots,
  keptSlots,
  secondsLeft,
  paused,
}: MoveProgress): Json {
  return {
    movingSlots,
    movedSlots,
    secondsLeft: secondsLeft ?? null,
    paused,
    ...(keptSlots > 0 && { keptSlots }),
  };
}

function planJson({ moves, movedSlotCount, ...plan }: RebalancePlan, dryRun: boolean): Json {
  return {
    ...plan,
    dryRun,
    movedSlots: movedSlotCount,
    moves: moves.map(({ from, to, ranges }) => ({ fromGroup: from, toGroup: to, slots: ranges })),
  };
}

const PAUSED = objectSchema({ paused: BOOLEAN_SCHEMA });
const OPTIONS = objectSchema({ 'by?': enumSchema(MEASURES), 'dryRun?': BOOLEAN_SCHEMA });

export const getMoveProgress: HttpRoute = {
  method: 'GET',
  path: '/v1/cluster/rebalance',
  needs: ANY_USER,
  tag: 'Cluster',
  summary: 'Get the progress of slot migration',
  responses: { 200: jsonResponse('The progress as this node sees it.', schemaRef('MoveProgress')) },
  handle: ({ gateway }) => progressJson(gateway.node.admin.rebalancer.progress),
};

export const rebalance: HttpRoute = {
  method: 'POST',
  path: '/v1/cluster/rebalance',
  needs: 'quoin.cluster|rebalance',
  tag: 'Cluster',
  summary: 'Balance the groups',
  body: json(OPTIONS),
  responses: {
    200: jsonResponse('A dry run: nothing moves.', schemaRef('Rebalancing')),
    202: jsonResponse('The migrations that have been started.', schemaRef('Rebalancing')),
  },
  async handle({ gateway, body, reply }) {
    const { by = 'slots', dryRun = false } = readJson(OPTIONS, body);
    const plan = await gateway.node.admin.rebalancer.rebalance(by, dryRun);
    return reply.code(dryRun ? 200 : 202).send(planJson(plan, dryRun));
  },
};

export const pauseMoves: HttpRoute = {
  method: 'POST',
  path: '/v1/cluster/rebalance/pause',
  needs: 'quoin.cluster|pause',
  tag: 'Cluster',
  summary: 'Pause slot migration',
  responses: { 200: jsonResponse('Paused.', PAUSED) },
  async handle({ gateway }) {
    await gateway.node.admin.slots.pause(true);
    return { paused: true };
  },
};

export const resumeMoves: HttpRoute = {
  method: 'POST',
  path: '/v1/cluster/rebalance/resume',
  needs: 'quoin.cluster|pause',
  tag: 'Cluster',
  summary: 'Resume slot migration',
  responses: { 200: jsonResponse('Resumed.', PAUSED) },
  async handle({ gateway }) {
    await gateway.node.admin.slots.pause(false);
    return { paused: false };
  },
};
