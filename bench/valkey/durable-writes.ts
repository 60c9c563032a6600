/**
 * A closed-loop generator of writes that count only when two machines have synced them. redis-benchmark cannot follow each write with
 * a second command.
 */
import { RespClient } from '../../src/client/transport/resp-client.js';
import type { RespValue } from '../../src/client/transport/resp-reader.js';
import type { Tally } from '../compare/totals.js';

export const CLIENTS = 50;
const REPLY_TIMEOUT_MS = 60_000;
/** Waits without a time limit until the primary and one replica have synced the connection's writes. */
const WAITAOF = ['WAITAOF', '1', '1', '0'].map((arg) => Buffer.from(arg));
const STALL_CHECK_MS = 5;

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

/**
 * A replica of Valkey reports a sync only when a later wait makes the primary ask again, or once a second. Clients that begin or end
 * together would spend most of a short run waiting for that. A WAIT for more replicas than there are makes the primary ask.
 */
function requestAcksWhenStalled(client: RespClient, countWrites: () => number): NodeJS.Timeout {
  let before = 0;
  return setInterval(() => {
    // The last of these commands fails when the run closes its connection.
    if (countWrites() === before) client.command('WAIT', '3', '1').catch(() => {});
    before = countWrites();
  }, STALL_CHECK_MS);
}

/** Counts the writes that complete within the time. An error reply rejects. */
export async function measureDurableWrites(writes: DurableWrites, seconds: number): Promise<Tally> {
  const clients: RespClient[] = [];
  let timer: NodeJS.Timeout | undefined;
  try {
    while (clients.length < CLIENTS + 1)
      clients.push(
        await RespClient.connect({ host: '127.0.0.1', port: writes.port, timeoutMs: REPLY_TIMEOUT_MS }),
      );
    const [spare, ...writers] = clients;
    const endMs = performance.now() + seconds * 1000;
    let count = 0;
    if (writes.needsWaitAof) timer = requestAcksWhenStalled(spare!, () => count);
    await Promise.all(
      writers.map(async (client) => {
        await write(client, writes);
        while (performance.now() < endMs) {
          count++;
          await write(client, writes);
        }
      }),
    );
    return { amount: count, weight: seconds };
  } finally {
    clearInterval(timer);
    for (const client of clients) client.close();
  }
}
