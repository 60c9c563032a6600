/**
 * Releases locks as soon as the process behind a connection exits, without waiting for their leases to expire.
 *
 * However a process ends, its kernel closes its connections. But a connection can also break while both ends are alive, and
 * releasing then would let the old holder run alongside the next one. So only an orderly close by the client (FIN) counts, which
 * only the client's own kernel sends: `quoin/client` closes this connection only when it no longer holds any of the locks. A
 * reset, a timeout or a close that this node began proves nothing.
 *
 * A proxy, however, may close connections on its own. So the client reports the address of its end. If the node sees a different
 * one, there is an intermediary, and the locks are released only when their leases expire.
 */
import { LIMITS } from '../../../base/limits.js';
import { isSameAddress } from '../../../base/network/address.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { NodeServer } from '../../../node/types.js';
import { LockQueue } from '../../operations/locks.js';

interface HeldLock {
  readonly bucket: BucketDescription;
  readonly name: Buffer;
  readonly fencingToken: number;
}

export class HeldLocks {
  readonly #queue: LockQueue;
  readonly #isDirect: boolean;
  readonly #locks = new Map<string, HeldLock>();

  /** `clientAddress` is the client's address as the client reports it, and `seenAddress` as this node sees it. */
  constructor(node: NodeServer, clientAddress: string, seenAddress: string) {
    this.#queue = new LockQueue(node);
    this.#isDirect = isSameAddress(clientAddress, seenAddress);
  }

  /** Registers a lock. Returns false if the exit of the client's process cannot be detected, or the connection holds too many locks. */
  hold(lock: HeldLock): boolean {
    if (!this.#isDirect || this.#locks.size >= LIMITS.maxLocksOfConnection) return false;
    this.#locks.set(toLockId(lock), lock);
    return true;
  }

  forget(lock: HeldLock): void {
    this.#locks.delete(toLockId(lock));
  }

  /** Releases all locks. Called when the client's process has ended. */
  releaseAll(): void {
    // If a release fails, the lease expires by itself.
    for (const { bucket, name, fencingToken } of this.#locks.values())
      this.#queue.leave(bucket, name, fencingToken).catch(() => undefined);
    this.#locks.clear();
  }
}

function toLockId({ bucket, fencingToken }: HeldLock): string {
  return `${bucket.id} ${fencingToken}`;
}
