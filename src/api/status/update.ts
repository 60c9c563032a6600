/** The versions of the nodes, and what a rolling upgrade is still waiting for. */
import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import { describeState, joinNames } from './phrases.js';

/** The release that a node runs. */
export interface NodeRelease {
  /** For a node that is down, this is the version that it last ran. Null if no node knows it. */
  readonly version: string | null;
  readonly levels: { readonly lowest: number; readonly highest: number } | null;
}

export interface UpdateStatus {
  /** The highest level that any node speaks. */
  readonly toLevel: number;
  /** Why the level cannot be raised yet. Empty if it is about to be raised. */
  readonly waitsFor: readonly string[];
}

/** A node with its own response to `GET /v1/cluster`, which is empty if it did not respond. */
interface Reporting extends NodeRelease {
  readonly id: string;
  readonly view: JsonObject;
}

/** Finds a node's release in `views`, the responses of all nodes. The node's own report takes precedence. */
export function findRelease(id: string, views: readonly JsonObject[]): NodeRelease {
  const own = views.find(({ self }) => self === id);
  const told = views.flatMap(({ nodes }) => asList(nodes).map(asObject));
  const { version, levels } = own ?? told.find((node) => node.id === id && node.version) ?? {};
  const { lowest, highest } = asObject(levels);
  return {
    version: typeof version === 'string' ? version : null,
    levels: typeof lowest === 'number' && typeof highest === 'number' ? { lowest, highest } : null,
  };
}

export function oldestVersion(nodes: readonly NodeRelease[]): string | null {
  const versions = nodes.flatMap(({ version }) => version ?? []);
  return versions.sort((left, right) => left.localeCompare(right, 'en', { numeric: true }))[0] ?? null;
}

/** Returns the status of the upgrade, or null if no node supports a higher level than the cluster uses. */
export function computeUpdateStatus(level: number | null, nodes: readonly Reporting[]): UpdateStatus | null {
  const toLevel = Math.max(...nodes.map(({ levels }) => levels?.highest ?? 0));
  if (level === null || toLevel <= level) return null;
  const selectIds = (chosen: (node: Reporting) => boolean): string[] =>
    nodes.filter(chosen).map(({ id }) => id);
  const older = nodes.filter(({ levels }) => levels !== null && levels.highest <= level);
  const awaited = [
    ...[...new Set(older.map(({ version }) => version))].map((version) => {
      const ids = selectIds((node) => older.includes(node) && node.version === version);
      return `${joinNames(ids)} still ${ids.length === 1 ? 'runs' : 'run'} ${version}`;
    }),
    ...describeState(
      selectIds(({ view }) => view.self === undefined),
      'down or silent, and must be started or removed',
    ),
    ...nodes.flatMap(({ view: { levelKeptBy } }) => (typeof levelKeptBy === 'string' ? levelKeptBy : [])),
  ];
  if (awaited.length > 0) return { toLevel, waitsFor: awaited };
  if (nodes.some(({ view }) => view.keepsLevelMs === null))
    return { toLevel, waitsFor: ['the level stays until `quoin cluster raise-level` is run'] };
  const unready = selectIds(({ view }) => view.ready !== true);
  const keptMs = Math.max(...nodes.map(({ view }) => Number(view.keepsLevelMs ?? 0)));
  if (unready.length > 0 || keptMs === 0) return { toLevel, waitsFor: describeState(unready, 'not ready') };
  return {
    toLevel,
    waitsFor: [`cluster.raiseLevelAfter keeps the level for ${Math.ceil(keptMs / 1000)} s more`],
  };
}

/** Describes an upgrade, such as `the update to level 2 (n3 still runs 0.3.0)`. */
export function describeUpdate({ toLevel, waitsFor }: UpdateStatus): string {
  return `the update to level ${toLevel}${waitsFor.length === 0 ? '' : ` (${waitsFor.join('; ')})`}`;
}
