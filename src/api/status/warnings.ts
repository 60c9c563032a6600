/** What nodes report beside their state: why they are not ready, whom they do not reach, and warnings for the operator. */
import { describeReadinessReasons } from '../../replication/readiness-reason.js';
import type { ClusterStatus } from './summary.js';

export interface NodeWarning {
  /** The node that reports it. */
  readonly node: string;
  readonly text: string;
}

export function listNodeWarnings({ nodes }: Pick<ClusterStatus, 'nodes'>): NodeWarning[] {
  const reasons = nodes.flatMap(({ id, reason, obstacles: readinessReasons }) =>
    [reason, ...describeReadinessReasons(readinessReasons)].flatMap((text) =>
      text === '' ? [] : [{ node: id, text }],
    ),
  );
  const short = nodes.flatMap(({ id, disk }) =>
    disk === 'low' ? [{ node: id, text: 'little space is left on its disk' }] : [],
  );
  const unreached = nodes.flatMap(({ id, unreached: peers = {} }) =>
    Object.entries(peers).map(([peer, problem]) => ({
      node: id,
      text: `does not reach ${peer}: ${problem}`,
    })),
  );
  const warnings = nodes.flatMap(({ id, warnings: said = [] }) => said.map((text) => ({ node: id, text })));
  return [...reasons, ...short, ...unreached, ...warnings];
}
