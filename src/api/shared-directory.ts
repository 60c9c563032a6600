/** The Redis and HTTP servers behind the socket of a shared directory. They are loaded at the first connection. */
import type { Socket } from 'node:net';
import { asError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { HttpServerOptions } from './http/server.js';
import type { RespServerOptions } from './resp/server.js';
import type { ClientSession } from './resp/session/session.js';

type ServerOptions = Omit<RespServerOptions & HttpServerOptions, 'address'>;

interface LocalServers {
  readonly accept: (socket: Socket) => void;
  readonly hasAttachments: () => boolean;
  readonly close: () => Promise<void>;
}

/** An attached process keeps a connection on which it has sent one ECHO, or one PING if it runs 0.9. */
function findGreeting({ commandsProcessed, lastCommand }: ClientSession): 'echo' | 'ping' | undefined {
  const name = commandsProcessed === 1 ? lastCommand?.name : undefined;
  return name === 'echo' || name === 'ping' ? name : undefined;
}

async function loadServers(options: ServerOptions): Promise<LocalServers> {
  const { RespServer, startHttpServer } = await import('./servers.js');
  const resp = new RespServer({ ...options, serveHttp: (socket) => http.admit(socket, { isLocal: true }) });
  const http = await startHttpServer({
    ...options,
    resp: { run: (request) => resp.run(request), slowLog: resp.state.slowLog },
  });
  const listGreetings = () => resp.state.sessions.values().map(findGreeting);
  // A process of 0.9 could not take over a directory of a higher level.
  options.node.admin.level.keepWhile(() =>
    listGreetings().some((name) => name === 'ping')
      ? 'a process of Quoin 0.9 has the directory open'
      : undefined,
  );
  return {
    accept: (socket) => resp.accept(socket),
    hasAttachments: () => listGreetings().some((name) => name !== undefined),
    close: async () => {
      await Promise.all([resp.closeConnections(), http.close()]);
    },
  };
}

/** Connections wait until `admit` is called, so that an attached process never meets a node that is still starting. */
export function createSharedServers(options: ServerOptions): LocalServers & { readonly admit: () => void } {
  const waiting = new Set<Socket>();
  let loading: Promise<void> | undefined;
  let servers: LocalServers | undefined;
  let isAdmitting = false;
  const serveWaiting = (): void => {
    if (!isAdmitting || servers === undefined) return;
    for (const socket of waiting) if (!socket.destroyed) servers.accept(socket);
    waiting.clear();
  };
  const load = async (): Promise<void> => {
    servers = await loadServers(options).catch((error: unknown): LocalServers => {
      // An update of the package may have removed the code since the start.
      const reason = asError(error).message;
      options.logger?.error({ reason }, 'other processes and channels cannot be served until a restart');
      return {
        accept: (socket) => void socket.destroy(),
        hasAttachments: () => false,
        close: async () => {},
      };
    });
    serveWaiting();
  };
  return {
    accept: (socket) => {
      socket.on('error', () => undefined);
      if (waiting.size < (options.limits?.maxConnections ?? LIMITS.maxConnections)) waiting.add(socket);
      else socket.destroy();
      loading ??= load();
      serveWaiting();
    },
    hasAttachments: () => waiting.size > 0 || servers?.hasAttachments() === true,
    admit: () => {
      isAdmitting = true;
      serveWaiting();
    },
    close: async () => {
      for (const socket of waiting) socket.destroy();
      await loading;
      await servers?.close();
    },
  };
}
