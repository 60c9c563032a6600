/** A cluster without its certificate authority works for months, and then all its certificates expire. */
import type { NodeStatus } from './summary.js';

/** Returns a warning if no node is known to have the authority once this one has left. */
export function findAuthorityWarning(
  nodes: readonly Pick<NodeStatus, 'id' | 'leaving' | 'hasAuthority'>[],
  id: string,
): string | undefined {
  if (nodes.some((node) => node.id !== id && !node.leaving && node.hasAuthority === true)) return undefined;
  const hasAuthority = nodes.find((node) => node.id === id)?.hasAuthority;
  if (hasAuthority === false || nodes.every((node) => node.hasAuthority === undefined)) return undefined;
  return `${id} ${hasAuthority === true ? 'is' : 'may be'} the only node with the certificate authority. Without it no certificate is renewed, and no machine can join. Copy its folder to another node, set security.tls.authority there, and restart that node.`;
}
