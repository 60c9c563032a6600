/**
 * The ids of ephemeral nodes: coordinators that last as long as their process, and that the cluster removes when they are gone.
 *
 * Such an id is `NAME~RANDOM`. A configured id cannot contain `~`, so the id alone marks the node, and the cluster map needs no field
 * for it. With TLS, NAME is the node that the certificate names, so any number of ephemeral nodes can share one certificate.
 */
import { parseProcessId } from './process-ids.js';

const SEPARATOR = '~';

export function toEphemeralId(name: string, random: string): string {
  return `${name}${SEPARATOR}${random}`;
}

export function isEphemeralId(id: string): boolean {
  return id.includes(SEPARATOR);
}

/** Returns the name that the certificate of this node must contain. */
export function toCertifiedName(id: string): string {
  const end = id.indexOf(SEPARATOR);
  return end < 0 ? parseProcessId(id).configuredId : id.slice(0, end);
}
