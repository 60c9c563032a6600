/** The leader's search for keys that have expired. Their removal goes through the log. */
import { KEY_HASH_END } from '../../../base/slots.js';
import { registeredCommand } from '../../../commands/registry.js';
import type { GroupStateMachine } from '../../../store/machine/group-state-machine.js';
import type { KeyAtVersion, RemovingReplica } from './retention-maintenance.js';

const INTERVAL_MS = 100;
const KEYS_PER_ROUND = 512;

const EXPIRE = registeredCommand('quoin.expire');

export class ExpiryMaintenance {
  readonly #replica: RemovingReplica;
  readonly #machine: Pick<GroupStateMachine, 'findExpired'>;
  #nextKeyHash = 0;
  nextDueMs = 0;

  constructor(replica: RemovingReplica) {
    this.#replica = replica;
    this.#machine = replica.machine;
  }

  /** Continues the search when it is due. */
  tick(nowMs: number, logTimeMs: number): void {
    if (nowMs < this.nextDueMs) return;
    this.nextDueMs = nowMs + INTERVAL_MS;
    const found = new Map<number, KeyAtVersion[]>();
    this.#nextKeyHash = this.#machine.findExpired(
      this.#nextKeyHash,
      KEYS_PER_ROUND,
      logTimeMs,
      (bucketId, key, version) => {
        const keys = found.get(bucketId);
        if (keys === undefined) found.set(bucketId, [{ key, version }]);
        else keys.push({ key, version });
      },
    );
    if (this.#nextKeyHash >= KEY_HASH_END) this.#nextKeyHash = 0;
    for (const [bucketId, keys] of found) this.#replica.addRemovals(bucketId, EXPIRE, keys);
  }
}
