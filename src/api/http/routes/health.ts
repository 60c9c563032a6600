/**
 * `/healthz` fails after a disk failure, when only a restart helps. `/readyz` succeeds when clients may be sent here and the next
 * node may be stopped:
 * every group has a leader, and this node has all its data. Eventual buckets need no leader and are served earlier, as soon as
 * enough replicas can be reached.
 */
import type { ErrorCode } from '../../../base/errors.js';
import { describeReadinessReasons } from '../../../replication/readiness-reason.js';
import { ANYBODY } from '../../auth/requirements.js';
import { type Gateway, toPhaseErrorCode } from '../../operations/gateway.js';
import { createProblem, sendProblem } from '../problem.js';
import { type HttpRoute, jsonResponse, TEXT_CONTENT } from '../route.js';
import { arraySchema, BOOLEAN_SCHEMA, objectSchema, STRING_SCHEMA, withDescription } from '../schemas.js';

/** Nodes that cannot be reached, with the reason. With too many of them groups have no leader. */
function listUnreachableNodes({ node }: Gateway): string[] {
  return (node.status.map()?.nodes ?? []).flatMap(({ id }) => {
    const problem = id === node.id ? undefined : node.status.peers.getProblem(id);
    return problem === undefined ? [] : [`${id} is not reached (${problem})`];
  });
}

export const getHealth: HttpRoute = {
  method: 'GET',
  path: '/healthz',
  needs: ANYBODY,
  tag: 'Node',
  summary: 'Check whether the node is alive',
  responses: {
    200: jsonResponse('The node is alive.', objectSchema({ status: STRING_SCHEMA, phase: STRING_SCHEMA })),
  },
  handle({ gateway, reply }) {
    const { phase, reason } = gateway.node.status.state();
    if (phase === 'failed') return sendProblem(reply, createProblem(toPhaseErrorCode(phase), reason, 503));
    return { status: 'ok', phase };
  },
};

export const getReadiness: HttpRoute = {
  method: 'GET',
  path: '/readyz',
  needs: ANYBODY,
  tag: 'Node',
  summary: 'Check whether the node is ready for clients',
  query: { verbose: withDescription(STRING_SCHEMA, 'Add warnings, if the request has a login.') },
  detailsParameter: 'verbose',
  ignoresOtherParameters: true,
  responses: {
    200: jsonResponse(
      'The node is ready.',
      objectSchema({ ready: BOOLEAN_SCHEMA, node: STRING_SCHEMA, 'warnings?': arraySchema(STRING_SCHEMA) }),
    ),
  },
  handle({ gateway, query, request, reply }) {
    const { phase, reason } = gateway.node.status.state();
    const isVerbose = query.text('verbose') !== undefined && request.caller !== undefined;
    const more = isVerbose ? { warnings: gateway.warnings() } : {};
    const readinessReasons = gateway.node.status.lifecycle.readinessReasons();
    if (phase === 'serving' && readinessReasons.length === 0)
      return reply.send({ ready: true, node: gateway.node.id, ...more });
    const leaderless = readinessReasons.flatMap(({ isLeaderless, group }) =>
      isLeaderless === true && group !== undefined ? [group] : [],
    );
    // While the node does not serve, its state has the reason.
    const detail =
      phase === 'serving'
        ? [...describeReadinessReasons(readinessReasons), ...listUnreachableNodes(gateway)].join('; ')
        : reason;
    const code: ErrorCode =
      phase === 'serving' && leaderless.length === 0 ? 'STARTING' : toPhaseErrorCode(phase);
    // These are extension members of the problem document (RFC 9457, 3.2).
    const detailed = {
      ...createProblem(code, detail, 503),
      phase,
      leaderless: [...new Set(leaderless)],
      ...more,
      covered: phase === 'serving' && readinessReasons.every(({ isCovered }) => isCovered === true),
    };
    return sendProblem(reply, detailed);
  },
};

export const getMetrics: HttpRoute = {
  method: 'GET',
  path: '/metrics',
  needs: 'info',
  runsBeforeUsers: true,
  tag: 'Node',
  summary: 'Get metrics for Prometheus',
  responses: { 200: { description: 'The metrics in the Prometheus text format.', content: TEXT_CONTENT } },
  async handle({ gateway: { metrics }, request, reply }) {
    const { caller } = request;
    const text = await (caller === undefined
      ? metrics.scrapeReadiness()
      : metrics.scrape(caller.account.rights));
    return reply.type(metrics.contentType).send(text);
  },
};
