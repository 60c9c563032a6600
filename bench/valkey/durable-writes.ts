/**
 * A closed-loop generator of writes that count only when two machines have synced them. redis-benchmark cannot follow each write with
 * a second command.
 */
import { RespClient } from '../../src/client/transport/resp-client.js';
import type { RespValue } from '../../src/client/transport/resp-reader.js';

export const CLIENTS = 50;
const REPLY_TIMEOUT_MS = 60_000;
/** Waits without a time limit until the primary and one replica have synced the connection's writes. */
const WAITAOF = ['WAITAOF', '1', '1', '0'].map((arg) => Buffer.from(arg));

export interface DurableWrites {
  readonly port: number;
  /** Whether each write is followed by WAITAOF. Quoin's reply to the write itself gives that guarantee. */
  readonly needsWaitAof: boolean;
  readonly nextWrite: () => readonly string[];
}

/** WAITAOF replies with the numbers of primaries and of replicas that have synced, even when they are fewer than requested. */
export function checkWaitAofReply(reply: RespValue): void {
  const isSynced =
    Array.isArray(reply) &&
    reply.length === 2 &&
    reply.every((count) => typeof count === 'number' && count >= 1);
  if (!isSynced) throw new Error(`WAITAOF 1 1 0 replied ${JSON.stringify(reply)}`);
}

async function write(client: RespClient, { needsWaitAof, nextWrite }: DurableWrites): Promise<void> {
  const written = client.command(...nextWrite());
  if (!needsWaitAof) {
    await written;
    return;
  }
  // Both commands leave in one packet, so WAITAOF costs no round trip of its own.
  const [, reply] = await Promise.all([written, client.command(...WAITAOF)]);
  checkWaitAofReply(reply);
}

/** Returns the writes a second. An error reply rejects. */
export async function measureDurableWrites(writes: DurableWrites, seconds: number): Promise<number> {
  const clients: RespClient[] = [];
  try {
    while (clients.length < CLIENTS)
      clients.push(
        await RespClient.connect({ host: '127.0.0.1', port: writes.port, timeoutMs: REPLY_TIMEOUT_MS }),
      );
    const startedMs = performance.now();
    const endMs = startedMs + seconds * 1000;
    let count = 0;
    await Promise.all(
      clients.map(async (client) => {
        for (; performance.now() < endMs; count++) await write(client, writes);
      }),
    );
    return (count * 1000) / (performance.now() - startedMs);
  } finally {
    for (const client of clients) client.close();
  }
}
