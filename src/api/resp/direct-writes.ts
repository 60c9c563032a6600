/**
 * Writes replies straight to the file descriptor of a socket (docs/decisions/shared-read-buffer.md).
 *
 * `socket.write` creates a request object and schedules a callback for each reply, although the kernel nearly always takes the bytes
 * at once. The descriptor is not documented: without it (TLS, Windows) all bytes go through the socket.
 *
 * Invariant: the descriptor is used only while its socket is open and has no unsent bytes. So replies keep their order, and none
 * reaches a later connection with the same descriptor.
 */
import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

/** Writes the bytes [start, end) as far as that is possible at once, and returns their number. The caller gives the rest to the socket. */
export type DirectWrite = (bytes: Buffer, start: number, end: number) => number;

function findDescriptor(socket: Socket): number | undefined {
  if (socket instanceof TLSSocket) return undefined;
  const handle: unknown = Reflect.get(socket, '_handle');
  if (typeof handle !== 'object' || handle === null) return undefined;
  const descriptor: unknown = Reflect.get(handle, 'fd');
  return typeof descriptor === 'number' && descriptor >= 0 ? descriptor : undefined;
}

/** Returns undefined when the socket has no descriptor for plain bytes. */
export function createDirectWrite(socket: Socket): DirectWrite | undefined {
  const descriptor = findDescriptor(socket);
  if (descriptor === undefined) return undefined;
  return (bytes, start, end) => {
    if (!socket.writable || socket.writableLength > 0) return 0;
    try {
      return writeSync(descriptor, bytes, start, end - start);
    } catch {
      // The socket waits if the kernel's buffer is full, and reports any other error when it writes the same bytes.
      return 0;
    }
  };
}
