/**
 * Keeps replies within the node's memory. A reply is copied when it is encoded, and again when it is framed. Readers of one value
 * share its buffer until then, so what the store has admitted says little about these copies.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { ServerWritableStream } from '@grpc/grpc-js';
import { LIMITS } from '../../base/limits.js';
import { MEMORY_GUARD } from '../../base/memory/guard.js';
import { DroppedReply, type ErrorReply } from '../../keyspace/reply.js';
import { READ_TOO_LARGE, rejectRead } from '../../keyspace/reply-admission.js';
import { toQuoinError } from '../operations/gateway.js';
import type { Result } from './messages.js';

const MEMORY_POLL_MS = 100;

function admitsReply(sizeBytes: number, isForWatcher = false): boolean {
  if (sizeBytes <= LIMITS.maxShortResponseBytes) return true;
  if (sizeBytes <= LIMITS.maxSmallRequestBytes) return MEMORY_GUARD.mayKeep(sizeBytes);
  // The copy replaces the values once it is made, so a very large one may use the reserve meanwhile.
  const usesReserve = MEMORY_GUARD.isTooLarge(2 * sizeBytes);
  const demand = { bufferBytes: sizeBytes, transientBytes: sizeBytes, usesReserve };
  return isForWatcher ? MEMORY_GUARD.admitsWatcher(demand) : MEMORY_GUARD.admits(demand);
}

/** The values and their encoding exist at the same time. */
function neverFits(sizeBytes: number): boolean {
  return MEMORY_GUARD.neverFits(2 * sizeBytes, true);
}

/** Returns the error if the node has no memory to encode values of this size now. `hasWritten` is true if the request has had effects. */
export function checkReplyBytes(sizeBytes: number, hasWritten = false): ErrorReply | undefined {
  if (admitsReply(sizeBytes)) return undefined;
  if (hasWritten) return new DroppedReply(sizeBytes);
  return neverFits(sizeBytes) ? READ_TOO_LARGE : rejectRead(sizeBytes);
}

export function countValueBytes(results: readonly Result[]): number {
  return results.reduce((sum, result) => sum + ('get' in result ? result.get.value.length : 0), 0);
}

/**
 * Resolves when the reply is on its way, or the client has disconnected. The stream's own backpressure counts messages, whatever
 * their size, and would queue 16 of them.
 */
export function sendReply<Request, Reply>(
  call: ServerWritableStream<Request, Reply>,
  reply: Reply,
): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      call.off('cancelled', done);
      resolve();
    };
    call.on('cancelled', done);
    if (call.cancelled) done();
    else call.write(reply, done);
  });
}

/** Like `sendReply`, but first waits until the node has the memory to encode values of this size. */
export async function sendWhenItFits<Request, Reply>(
  call: ServerWritableStream<Request, Reply>,
  reply: Reply,
  sizeBytes: number,
): Promise<void> {
  while (!call.cancelled && !admitsReply(sizeBytes, true)) {
    if (neverFits(sizeBytes)) throw toQuoinError(READ_TOO_LARGE);
    await delay(MEMORY_POLL_MS);
  }
  await sendReply(call, reply);
}
