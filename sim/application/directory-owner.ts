/**
 * The application in the process of a cluster's only node, from one start to its end. It runs the real local reads over the real
 * `CallHost`. Only the search of the data file is simulated, on the content of the node's store.
 */

import { QuoinError } from '../../src/base/errors.js';
import { createRevisionMemory, RevisionReader, RevisionWriter } from '../../src/base/key-revisions.js';
import { LIMITS } from '../../src/base/limits.js';
import { SYSTEM_CLOCK } from '../../src/client/timers.js';
import { CallHost } from '../../src/embed/call-host.js';
import { LeaseGranter } from '../../src/embed/local-reads/lease-granter.js';
import { type CheckpointReader, LocalReader } from '../../src/embed/local-reads/local-reads.js';
import { CallWriter, readResponses } from '../../src/embed/packet.js';
import { type CallSender, WorkerTransport } from '../../src/embed/worker-transport.js';
import type { Clock, Env } from '../../src/env/env.js';
import type { NodeServer } from '../../src/node/types.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';

/** The mean time that a message between the threads takes. It is long, so that writes often fall between a read and its reply. */
const MESSAGE_MS = 3;

export class DirectoryOwner {
  /** The reads that have needed no call, and the records that have come from the data file. */
  readonly counters = { local: 0, fromFile: 0 };
  readonly #node: ClusterNode;
  readonly #random: SeededRandom;
  readonly #memory = createRevisionMemory();
  readonly #revisions: RevisionWriter;
  #clock: Clock | undefined;

  constructor(node: ClusterNode, random: SeededRandom, lastRevision: number | undefined) {
    this.#node = node;
    this.#random = random;
    this.#revisions = new RevisionWriter(this.#memory, lastRevision);
  }

  /** The clock of the node's process. Its timers end with that. */
  get clock(): Clock {
    return this.#clock!;
  }

  /** Called when the node starts. */
  adaptEnv(env: Env): Env {
    this.#clock = env.clock;
    return { ...env, revisions: this.#revisions };
  }

  /** Returns a transport of the bucket `default`, once the node has opened. */
  connect(server: NodeServer): WorkerTransport {
    const { clock } = this;
    const revisions = new RevisionReader(this.#memory);
    const countRead = revisions.countRead.bind(revisions);
    revisions.countRead = (counter) => {
      this.counters.local++;
      countRead(counter);
    };
    const defer = (callback: () => void): void => clock.defer(callback);
    const reads = new LocalReader({
      revisions,
      file: this.#openFile(),
      maxKeyBytes: LIMITS.maxKeyBytes,
      clock,
      defer,
    });
    const leases = new LeaseGranter({
      node: server,
      revisions: this.#revisions,
      identifyFile: () => 1,
      onLeasesEnded: () => clock.setTimer(this.#random.exponential(20 * MESSAGE_MS), () => reads.release()),
    });
    return new WorkerTransport(
      'default',
      this.#connectThreads(server, leases),
      SYSTEM_CLOCK,
      undefined,
      () => reads,
    );
  }

  #openFile(): CheckpointReader {
    return {
      close: () => {},
      find: ({ table, mapping }, key) => {
        const records = this.#node.storage.stores[0]!.tables.get(table);
        if (records === undefined) return undefined;
        this.counters.fromFile++;
        const reference = records.find(mapping.computeKeyHash(key), key);
        if (reference === 0) return null;
        const { value, version, expiresAtMs } = records.record(reference);
        return { value: Buffer.from(value), version, expiresAtMs };
      },
    };
  }

  #connectThreads(server: NodeServer, leases: LeaseGranter): CallSender {
    const post = (deliver: () => void): void =>
      void this.clock.setTimer(this.#random.exponential(MESSAGE_MS), deliver);
    const waiting = new Map<number, PromiseWithResolvers<Awaited<ReturnType<CallSender>>>>();
    const take = (id: number) => {
      const call = waiting.get(id)!;
      waiting.delete(id);
      return call;
    };
    const host = new CallHost(
      server,
      LIMITS,
      (packet) =>
        post(() =>
          readResponses(packet, {
            value: (id, value) => take(id).resolve(value),
            error: (id, { code, message }) => take(id).reject(new QuoinError(code, message)),
          }),
        ),
      this.clock,
      undefined,
      leases,
    );
    const calls = new CallWriter();
    let nextId = 1;
    return (bucket, command, args) => {
      const id = nextId++;
      waiting.set(id, Promise.withResolvers());
      calls.add({ id, bucket, command, args });
      const packet = calls.take();
      post(() => host.receive(packet));
      return waiting.get(id)!.promise;
    };
  }
}
