/** Bounds the HTTP headers that a node holds before it knows who has sent them. */
import type { Socket } from 'node:net';
import { LIMITS } from '../../base/limits.js';
import { formatAddress } from '../../base/network/address.js';
import type { AccessControl } from './access-control.js';

/** This is enough for the longest key, percent-encoded, and for other headers. */
export const MAX_HEADER_BYTES = 4 * LIMITS.maxKeyBytes;

export function getMaxHeaderBytes(access: AccessControl, { remoteAddress = '' }: Socket): number {
  const from = formatAddress(remoteAddress, 0);
  return (access.openAccount !== undefined && !access.isRemote(from)) || access.hasLoggedInFrom(from)
    ? MAX_HEADER_BYTES
    : LIMITS.maxHeaderBytesBeforeLogin;
}
