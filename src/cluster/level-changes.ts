/** Chooses the initial level of the cluster map, and raises it. */
import { QuoinError } from '../base/errors.js';
import { describeRelease, FIRST_LEVEL, getLevel, supportsLevel } from '../base/levels.js';
import type { ClusterMap, NodeDescription } from './map.js';
import type { ChangeResult } from './map-change.js';

/** Returns the `level` field for a map at this level. The first level is omitted. */
export function atLevel(level: number): Pick<ClusterMap, 'level'> {
  return level === FIRST_LEVEL ? {} : { level };
}

/** Returns the level of a new cluster: the highest that all initial nodes support. Throws WRONG_VERSION if they have none in common. */
export function firstLevel(nodes: readonly NodeDescription[]): Pick<ClusterMap, 'level'> {
  const level = Math.min(...nodes.map(({ release }) => release?.highestLevel ?? FIRST_LEVEL));
  if (nodes.every(({ release }) => release === undefined || supportsLevel(release, level)))
    return atLevel(level);
  const releases = nodes.flatMap(({ id, release }) =>
    release ? `${id} runs ${describeRelease(release)}` : [],
  );
  throw new QuoinError('WRONG_VERSION', `the first nodes have no level in common: ${releases.join('; ')}`);
}

/** Returns the node as the map stores it, without its release, which would be stale as soon as the node restarts with another one. */
export function withoutRelease({ release: _, ...node }: NodeDescription): NodeDescription {
  return node;
}

/**
 * Raises the level. The change has no precondition, because the `chord` topology may replay it at any position in its history of
 * changes.
 */
export function applyRaiseLevel(map: ClusterMap, level: number): ChangeResult {
  if (level <= getLevel(map)) return { answer: { ok: true, level: getLevel(map) } };
  return { answer: { ok: true, level }, changed: { level } };
}
