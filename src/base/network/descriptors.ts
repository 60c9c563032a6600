/**
 * File descriptors as a bound for connections.
 *
 * The system gives each new file or connection the lowest free number in the whole process. So the number of an accepted
 * connection says how many are open, including the files and connections of other servers, other threads or the application around
 * an embedded node.
 */

/** The descriptor of a socket; undefined where Node.js does not show it. */
function getDescriptor(socket: object): number | undefined {
  const handle: unknown = Reflect.get(socket, '_handle');
  if (typeof handle !== 'object' || handle === null) return undefined;
  const descriptor: unknown = Reflect.get(handle, 'fd');
  return typeof descriptor === 'number' ? descriptor : undefined;
}

/** True when a connection took one of the descriptors from `bound` on, which are reserved for other uses. */
export function isBeyond(socket: object, bound: number | undefined): boolean {
  return bound !== undefined && (getDescriptor(socket) ?? 0) >= bound;
}
