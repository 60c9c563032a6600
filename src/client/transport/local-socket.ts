/** The Unix socket of a shared data directory, which takes the place of every address that a client would dial. */

/** Resolves to the path of the socket once a node listens there. Rejects with UNREACHABLE. */
export type LocateSocket = () => Promise<string>;

/** Stands for the socket wherever an address is needed. No name in `.invalid` resolves (RFC 6761). */
export const SOCKET_ADDRESS = 'data-directory.invalid:1';
