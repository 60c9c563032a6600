/**
 * Peers address replies to a node, not to a process, so a node that restarts can receive replies to requests of its previous
 * process. If every process counted request ids from 1, such a reply would be taken for the reply to a different request.
 */

/** Returns the number from which a process counts its request ids. `boot` is the random id of the process, in hex digits. */
export function deriveRequestIdBase(boot: string): number {
  return Number.parseInt(boot.slice(0, 10), 16);
}
