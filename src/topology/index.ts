/** Creates the topology that `cluster.topology` names; `names.ts` lists them, and the compiler checks that none is missing here. */
import { ChordTopology } from './chord/chord-topology.js';
import { ManagedTopology } from './managed/managed-topology.js';
import type { TopologyName } from './names.js';
import { encodeSettings } from './static/settings.js';
import { StaticTopology, toStoreFile } from './static/static-topology.js';
import type { Topology, TopologyHost } from './topology.js';

const TOPOLOGIES: Readonly<Record<TopologyName, new (host: TopologyHost) => Topology>> = {
  managed: ManagedTopology,
  static: StaticTopology,
  chord: ChordTopology,
};

export function createTopology(name: TopologyName, host: TopologyHost): Topology {
  return new TOPOLOGIES[name](host);
}

/**
 * `Topology.settings` for a node that repairs its log and has no topology yet. Once there is a map, only the settings of a file
 * are compared.
 */
export function settingsBeforeStart(
  name: TopologyName,
  host: Pick<TopologyHost, 'cluster' | 'buckets' | 'users'>,
): string {
  return name === 'static' ? encodeSettings(toStoreFile(host)) : '';
}
