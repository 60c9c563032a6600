/**
 * The two Redis clients that most people use, with one interface: one connection, one command at a time, and no help that would
 * hide what the server does. Neither may reconnect, queue while offline or send again by itself, since then a recorded operation
 * could happen twice unnoticed.
 */
import { Redis } from 'ioredis';
import { createClient } from 'redis';

export interface RealClient {
  /** Rejects when the server refuses (an error whose message starts with its error word) or the connection ends. */
  call(...words: readonly (string | Buffer)[]): Promise<unknown>;
  close(): void;
}

export interface SecureLogin {
  readonly username: string;
  readonly password: string;
  readonly tls: { readonly ca: Buffer };
}

export type ClientKind = 'ioredis' | 'node-redis';

const CONNECT_TIMEOUT_MS = 30_000;

async function connectIoredis(port: number, login?: SecureLogin): Promise<RealClient> {
  const client = new Redis({
    host: '127.0.0.1',
    port,
    ...login,
    lazyConnect: true,
    connectTimeout: CONNECT_TIMEOUT_MS,
    retryStrategy: () => null,
    maxRetriesPerRequest: 0,
    enableOfflineQueue: false,
    autoResendUnfulfilledCommands: false,
  });
  // Reported to the caller that waits for an answer.
  client.on('error', () => {});
  try {
    await client.connect();
  } catch (error) {
    client.disconnect();
    throw error;
  }
  return {
    call: (command = '', ...args) => client.call(String(command), ...args),
    close: () => client.disconnect(),
  };
}

async function connectNodeRedis(port: number, login?: SecureLogin): Promise<RealClient> {
  const socket = {
    host: '127.0.0.1',
    port,
    connectTimeout: CONNECT_TIMEOUT_MS,
    reconnectStrategy: false,
  } as const;
  const client = createClient({
    ...login,
    socket: login === undefined ? socket : { ...socket, ...login.tls, tls: true },
    disableOfflineQueue: true,
  });
  client.on('error', () => {});
  try {
    await client.connect();
  } catch (error) {
    if (client.isOpen) client.destroy();
    throw error;
  }
  return {
    call: (...words) => client.sendCommand([...words]),
    close: () => {
      if (client.isOpen) client.destroy();
    },
  };
}

/** A reply that is text or absent. */
export function textOf(reply: unknown): string | null {
  if (reply === null || typeof reply === 'string') return reply;
  throw new TypeError(`not text: ${JSON.stringify(reply)}`);
}

export function connectRealClient(kind: ClientKind, port: number, login?: SecureLogin): Promise<RealClient> {
  return kind === 'ioredis' ? connectIoredis(port, login) : connectNodeRedis(port, login);
}

/** Rejects when `work` has not settled in time. */
export async function within<T>(timeoutMs: number, work: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no answer within ${timeoutMs} ms`)), timeoutMs);
  });
  try {
    return await Promise.race([work, late]);
  } finally {
    clearTimeout(timer);
  }
}
