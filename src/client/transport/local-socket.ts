/** The Unix socket of a shared data directory, which takes the place of every address that a client would dial. */

/** Resolves to the path of the socket once a node listens there. Rejects with UNREACHABLE. */
export type LocateSocket = () => Promise<string>;
