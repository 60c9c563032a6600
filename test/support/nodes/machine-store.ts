/** A store for fake nodes that is a real state machine: it has collections, locks and sessions. */

import { encodeBucket } from '../../../src/keyspace/bucket-codec.js';
import { getReplication } from '../../../src/keyspace/replication-kinds/index.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import type { Request } from '../../../src/replication/request.js';
import { FakeStore } from '../fake-store.js';
import { TestMachine } from './test-machine.js';

export class MachineStore extends FakeStore {
  readonly machine = new TestMachine({ buckets: [] });
  readonly #opened = new Set<number>();

  /** A bucket whose keys live together. */
  createTogether(name: string): void {
    this.create({ name, replication: 'raft', engine: 'memory', ttlMs: 0, keys: 'together' });
  }

  override execute(request: Request, slotOwners: Uint16Array): Reply {
    const { bucket, definition, args, session } = request;
    if (!getReplication(bucket).linearizable) return super.execute(request, slotOwners);
    const { machine } = this;
    machine.bucketId = bucket.id;
    if (!this.#opened.has(bucket.id)) machine.control('quoin.open-bucket', encodeBucket(bucket));
    this.#opened.add(bucket.id);
    if (!definition.isWrite) return machine.read(definition, args);
    return machine.write(definition, args, session);
  }
}
