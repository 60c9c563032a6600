/** Dials a link to a node. The pulse thread needs this part of the network alone. */
import type { LookupFunction } from 'node:net';
import { QuoinError } from '../../base/errors.js';
import { type HostAndPort, splitAddress } from '../../base/network/address.js';
import type { PeerSecurity } from '../../base/network/connection-security.js';
import type { SharedReads } from '../../base/network/shared-reads.js';
import type { Link, LinkEvents } from '../env.js';
import { GrpcLink } from './grpc-link.js';
import { GrpcStream } from './grpc-stream.js';

/** Time after which a link that is not open is given up, and an accepted connection that has not identified itself is closed. */
export const DIAL_TIMEOUT_MS = 5_000;

export type DialSecurity = Pick<PeerSecurity, 'dialOptions' | 'dialFailed' | 'speaksFor'>;

export function parseHostAndPort(address: string): HostAndPort {
  const { host, port } = splitAddress(address);
  if (host === '' || !Number.isInteger(port) || port < 0 || port > 65535)
    throw new QuoinError('CONFIG_INVALID', `'${address}' is not an address host:port`);
  return { host, port };
}

export function dialLink(
  reads: SharedReads,
  security: DialSecurity | undefined,
  address: string,
  events: LinkEvents,
  lookup?: LookupFunction,
): Link {
  const tls = security?.dialOptions(address);
  const socket = reads.connect({ ...parseHostAndPort(address), lookup }, (bytes) => stream.read(bytes), tls);
  if (tls !== undefined) socket.on('error', (error) => security?.dialFailed(address, error));
  const stream = new GrpcStream(socket, true, {
    onOpen: () => {
      clearTimeout(timer);
      link.opened();
    },
    onFrame: (frame) => link.received(frame),
    onEnd: (reason) => {
      clearTimeout(timer);
      link.ended(reason);
    },
  });
  const timer = setTimeout(() => stream.abort('unreachable'), DIAL_TIMEOUT_MS);
  const link = new GrpcLink(
    address,
    stream,
    (node) => security?.speaksFor(socket, node) ?? true,
    tls !== undefined,
  );
  link.attach(events);
  return link;
}
