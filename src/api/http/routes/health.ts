/**
 * `/healthz` fails after a disk failure, when only a restart helps. `/readyz` succeeds when clients may be sent here and the next node may be stopped:
 * every group has a leader, and this node has all its data. Eventual buckets need no leader and are served earlier, as soon as enough replicas can be
 * reached.
 */
import type { ErrorCode } from '../../../base/errors.js';
import { describeObstacles } from '../../../replication/obstacle.js';
import { ANYBODY } from '../../access/needs.js';
import { type Gateway, toPhaseErrorCode } from '../../operations/gateway.js';
import { problemOf, sendProblem } from '../problem.js';
import { jsonAnswer, PLAIN, type Route } from '../route.js';
import { about, FLAG, listOf, objectOf, TEXT } from '../schemas.js';

/** Nodes that cannot be reached, with the reason. With too many of them groups have no leader. */
function unreached({ node }: Gateway): string[] {
  return (node.status.map()?.nodes ?? []).flatMap(({ id }) => {
    const problem = id === node.id ? undefined : node.status.peers.problemOf(id);
    return problem === undefined ? [] : [`${id} is not reached (${problem})`];
  });
}

export const getHealth: Route = {
  method: 'GET',
  path: '/healthz',
  needs: ANYBODY,
  tag: 'Node',
  summary: 'Check whether the node is alive',
  answers: { 200: jsonAnswer('The node is alive.', objectOf({ status: TEXT, phase: TEXT })) },
  handle({ gateway, reply }) {
    const { phase, reason } = gateway.node.status.state();
    if (phase === 'failed') return sendProblem(reply, problemOf(toPhaseErrorCode(phase), reason, 503));
    return { status: 'ok', phase };
  },
};

export const getReadiness: Route = {
  method: 'GET',
  path: '/readyz',
  needs: ANYBODY,
  tag: 'Node',
  summary: 'Check whether the node is ready for clients',
  query: { verbose: about(TEXT, 'Add warnings.') },
  ignoresOtherParameters: true,
  answers: {
    200: jsonAnswer('The node is ready.', objectOf({ ready: FLAG, node: TEXT, 'warnings?': listOf(TEXT) })),
  },
  handle({ gateway, query, reply }) {
    const { phase, reason } = gateway.node.status.state();
    const more = query.text('verbose') !== undefined ? { warnings: gateway.warnings() } : {};
    const obstacles = gateway.node.status.lifecycle.obstacles();
    if (phase === 'serving' && obstacles.length === 0)
      return reply.send({ ready: true, node: gateway.node.id, ...more });
    const leaderless = obstacles.flatMap(({ isLeaderless, group }) =>
      isLeaderless === true && group !== undefined ? [group] : [],
    );
    // While the node does not serve, its state has the reason.
    const detail =
      phase === 'serving' ? [...describeObstacles(obstacles), ...unreached(gateway)].join('; ') : reason;
    const code: ErrorCode =
      phase === 'serving' && leaderless.length === 0 ? 'STARTING' : toPhaseErrorCode(phase);
    // These are extension members of the problem document (RFC 9457, 3.2).
    const detailed = {
      ...problemOf(code, detail, 503),
      phase,
      leaderless: [...new Set(leaderless)],
      ...more,
      covered: phase === 'serving' && obstacles.every(({ isCovered }) => isCovered === true),
    };
    return sendProblem(reply, detailed);
  },
};

export const getMetrics: Route = {
  method: 'GET',
  path: '/metrics',
  needs: 'info',
  tag: 'Node',
  summary: 'Get metrics for Prometheus',
  answers: { 200: { description: 'The metrics in the Prometheus text format.', content: PLAIN } },
  async handle({ gateway: { metrics }, reply }) {
    return reply.type(metrics.registry.contentType).send(await metrics.registry.metrics());
  },
};
