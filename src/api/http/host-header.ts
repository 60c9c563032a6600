/**
 * A request of HTTP/1.1 names its host exactly once (RFC 9112, 3.2). Node.js drops a second `Host` header, and a proxy in front may have
 * used that one.
 */
import type { IncomingMessage } from 'node:http';
import { QuoinError } from '../../base/errors.js';
import { HTTP_REMEDY } from './problem.js';

/** Throws PROTOCOL_ERROR if the Host header is repeated, or is missing in HTTP/1.1. */
export function checkHostHeader({ httpVersion, rawHeaders }: IncomingMessage): void {
  let hosts = 0;
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at]!;
    if (name.length === 4 && name.toLowerCase() === 'host') hosts++;
  }
  if (hosts === 1 || (hosts === 0 && httpVersion !== '1.1')) return;
  const found = hosts === 0 ? 'this one has none' : `this one has ${hosts}`;
  throw new QuoinError('PROTOCOL_ERROR', `a request of HTTP/1.1 has one Host header, and ${found}`, {
    remedy: HTTP_REMEDY,
  });
}
