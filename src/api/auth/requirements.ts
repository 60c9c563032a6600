/**
 * What an HTTP route or a gRPC method requires of its caller: the name of a right in `src/access/commands.ts`, or one of the
 * constants below. Each route and method declares its requirement next to its handler.
 */
import { findRight } from '../../access/commands.js';
import { invariant } from '../../base/errors.js';

/** Requires no login, because load balancers and probes have no credentials. */
export const ANYBODY = 'anybody';
/** Requires a login but no particular right. Clients use such endpoints to discover buckets and nodes. */
export const ANY_USER = 'any user';
/** The handler runs several operations and checks the right to each one itself. */
export const EACH_OPERATION = 'each operation';

const SPECIAL_REQUIREMENTS: readonly string[] = [ANYBODY, ANY_USER, EACH_OPERATION];

/** Asserts at registration that the right exists, since otherwise every call would fail later. */
export function checkRequirement(need: string, subject: string): void {
  invariant(
    SPECIAL_REQUIREMENTS.includes(need) || findRight(need) !== undefined,
    `${subject} needs the unknown right ${need}`,
  );
}

/** Returns whether operations that need this right are recorded in the audit log. */
export function isAudited(need: string): boolean {
  return findRight(need)?.isAudited === true;
}
