/** Routes to rebalance data and load across groups, and to pause slot migration. */
import { MEASURES, type MoveProgress, type RebalancePlan } from '../../../server/rebalancing/types.js';
import { ANY_USER } from '../../access/needs.js';
import { readJson } from '../json.js';
import { json, jsonAnswer, type Route } from '../route.js';
import { FLAG, named, objectOf, oneOf } from '../schemas.js';

type Json = Readonly<Record<string, unknown>>;

export function progressJson({ movingSlots, movedSlots, secondsLeft, paused }: MoveProgress): Json {
  return { movingSlots, movedSlots, secondsLeft: secondsLeft ?? null, paused };
}

function planJson({ moves, movedSlotCount, ...plan }: RebalancePlan, dryRun: boolean): Json {
  return {
    ...plan,
    dryRun,
    movedSlots: movedSlotCount,
    moves: moves.map(({ from, to, ranges }) => ({ fromGroup: from, toGroup: to, slots: ranges })),
  };
}

const PAUSED = objectOf({ paused: FLAG });
const OPTIONS = objectOf({ 'by?': oneOf(MEASURES), 'dryRun?': FLAG });

export const getMoveProgress: Route = {
  method: 'GET',
  path: '/v1/cluster/rebalance',
  needs: ANY_USER,
  tag: 'Cluster',
  summary: 'Get the progress of slot migration',
  answers: { 200: jsonAnswer('The progress as this node sees it.', named('MoveProgress')) },
  handle: ({ gateway }) => progressJson(gateway.node.admin.rebalancer.progress),
};

export const rebalance: Route = {
  method: 'POST',
  path: '/v1/cluster/rebalance',
  needs: 'quoin.cluster|rebalance',
  tag: 'Cluster',
  summary: 'Balance the groups',
  body: json(OPTIONS),
  answers: {
    200: jsonAnswer('A dry run: nothing moves.', named('Rebalancing')),
    202: jsonAnswer('The migrations that have been started.', named('Rebalancing')),
  },
  async handle({ gateway, body, reply }) {
    const { by = 'slots', dryRun = false } = readJson(OPTIONS, body);
    const plan = await gateway.node.admin.rebalancer.rebalance(by, dryRun);
    return reply.code(dryRun ? 200 : 202).send(planJson(plan, dryRun));
  },
};

export const pauseMoves: Route = {
  method: 'POST',
  path: '/v1/cluster/rebalance/pause',
  needs: 'quoin.cluster|pause',
  tag: 'Cluster',
  summary: 'Pause slot migration',
  answers: { 200: jsonAnswer('Paused.', PAUSED) },
  async handle({ gateway }) {
    await gateway.node.admin.slots.pause(true);
    return { paused: true };
  },
};

export const resumeMoves: Route = {
  method: 'POST',
  path: '/v1/cluster/rebalance/resume',
  needs: 'quoin.cluster|pause',
  tag: 'Cluster',
  summary: 'Resume slot migration',
  answers: { 200: jsonAnswer('Resumed.', PAUSED) },
  async handle({ gateway }) {
    await gateway.node.admin.slots.pause(false);
    return { paused: false };
  },
};
