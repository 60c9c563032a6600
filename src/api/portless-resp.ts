/** The Redis server of a node without ports. Only channels need it, so it is loaded at the first connection. */
import type { Socket } from 'node:net';
import { asError } from '../base/errors.js';
import type { RespServer, RespServerOptions } from './resp/server.js';

/** An update of the package may have removed the code since the start. The node then still serves its keys. */
async function loadServer(options: Omit<RespServerOptions, 'address'>): Promise<RespServer | undefined> {
  try {
    const module = await import('./resp/server.js');
    return new module.RespServer(options);
  } catch (error) {
    options.logger?.error({ reason: asError(error).message }, 'channels cannot be served until a restart');
    return undefined;
  }
}

export function createPortlessResp(options: Omit<RespServerOptions, 'address'>): {
  readonly accept: (socket: Socket) => void;
  readonly close: () => Promise<void>;
} {
  let loading: Promise<RespServer | undefined> | undefined;
  return {
    accept: (socket) => {
      loading ??= loadServer(options);
      void loading.then((server) => {
        if (server === undefined) socket.destroy();
        else if (!socket.destroyed) server.accept(socket);
      });
    },
    close: async () => {
      await (await loading)?.closeConnections();
    },
  };
}
