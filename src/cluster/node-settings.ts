/**
 * Compares the configuration of a node, except for its addresses, with its entry in the cluster map.
 *
 * Most of it concerns only the node itself and applies as soon as the map has it. The number of replicas and the placement
 * concern all nodes: the map notes the configuration of each of them, and changes when they agree.
 */
import { getArrangement } from './arrangement.js';
import type { ClusterMap, ConfiguredArrangement, NodeDescription } from './map.js';

/**
 * Returns a known node with its current configuration. A spare that has replaced another node stores data from then on, whatever
 * its configuration says.
 */
export function asConfigured(known: NodeDescription, own: NodeDescription): NodeDescription {
  const { virtualNodes: _, positions: __, spare, configured: ___, ...kept } = known;
  const { roles, zone, weight, virtualNodes, positions, configured } = own;
  return {
    ...{ ...kept, roles, zone, weight },
    ...(virtualNodes === undefined ? {} : { virtualNodes }),
    ...(positions === undefined ? {} : { positions }),
    ...(spare === true && own.spare === true ? { spare } : {}),
    ...(configured === undefined ? {} : { configured }),
  };
}

/** A node's configuration for the whole cluster. */
export function configuredBy(map: ClusterMap, { configured }: NodeDescription): ConfiguredArrangement {
  return configured ?? getArrangement(map);
}

/** Returns whether the map has the node's current configuration. */
export function isConfiguredAs(map: ClusterMap, known: NodeDescription, own: NodeDescription): boolean {
  const serialize = (node: NodeDescription): string => {
    const { roles, zone, weight, virtualNodes, positions, spare } = node;
    const { replicas, placement } = configuredBy(map, node);
    return JSON.stringify([roles, zone, weight, virtualNodes, positions, spare, replicas, placement]);
  };
  return serialize(known) === serialize(asConfigured(known, own));
}

/** The map with the settings on which all these nodes agree; the same map when they agree on nothing new. */
export function asAgreed(map: ClusterMap, nodes: readonly NodeDescription[]): ClusterMap {
  const current = getArrangement(map);
  const staying = nodes.filter(({ leaving }) => leaving !== true);
  const agreed = <Key extends keyof ConfiguredArrangement>(key: Key): ConfiguredArrangement[Key] => {
    const [first, ...others] = new Set(staying.map((node) => configuredBy(map, node)[key]));
    return first === undefined || others.length > 0 ? current[key] : first;
  };
  const [replicas, placement] = [agreed('replicas'), agreed('placement')];
  if (replicas === current.replicas && placement === current.placement) return map;
  return { ...map, arrangement: { ...current, replicas, placement } };
}
