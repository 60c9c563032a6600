/** The level in the cluster map: where it begins, and how it rises. */
import { QuoinError } from '../base/errors.js';
import { describeRelease, FIRST_LEVEL, levelOf, speaksLevel } from '../base/levels.js';
import type { ClusterMap, NodeDescription } from './map.js';
import type { ChangeResult } from './map-change.js';

/** The field of a map at this level. */
export function atLevel(level: number): Pick<ClusterMap, 'level'> {
  return level === FIRST_LEVEL ? {} : { level };
}

/** A new cluster begins at the highest level that all its first nodes speak. Throws WRONG_VERSION when there is none. */
export function firstLevel(nodes: readonly NodeDescription[]): Pick<ClusterMap, 'level'> {
  const level = Math.min(...nodes.map(({ release }) => release?.highestLevel ?? FIRST_LEVEL));
  if (nodes.every(({ release }) => release === undefined || speaksLevel(release, level)))
    return atLevel(level);
  const releases = nodes.flatMap(({ id, release }) =>
    release ? `${id} runs ${describeRelease(release)}` : [],
  );
  throw new QuoinError('WRONG_VERSION', `the first nodes have no level in common: ${releases.join('; ')}`);
}

/** A node as the map has it. Its release would be out of date there as soon as the node starts with another one. */
export function withoutRelease({ release: _, ...node }: NodeDescription): NodeDescription {
  return node;
}

/** The change has no condition, because a ring repeats it at any place in the order of its changes. */
export function raiseLevel(map: ClusterMap, level: number): ChangeResult {
  if (level <= levelOf(map)) return { answer: { ok: true, level: levelOf(map) } };
  return { answer: { ok: true, level }, changed: { level } };
}
