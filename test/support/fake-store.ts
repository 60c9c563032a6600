/**
 * The buckets, keys and users that the fake nodes of one cluster share. Commands run at once on the real key spaces, without a
 * log or sessions. Versions count the writes from 1.
 */

import type { UserDescription } from '../../src/access/user.js';
import { invariant, QuoinError } from '../../src/base/errors.js';
import { getKeyMapping, isElementsBucket } from '../../src/base/key-mapping.js';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { KEY_HASH_END, SLOT_COUNT } from '../../src/base/slots.js';
import { applyBucketChanges, buildBucket, isRejection } from '../../src/cluster/bucket-policy.js';
import { withAssignedSlot } from '../../src/cluster/bucket-slots.js';
import type { BucketChanges, BucketSpecification } from '../../src/cluster/map.js';
import { computeCommandSlot } from '../../src/commands/command-keys.js';
import { ScriptSources } from '../../src/commands/internal/scripts/sources.js';
import { FIRST_BUCKETS } from '../../src/config/types.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import type { Engine } from '../../src/engine/types.js';
import type { KeyChangeRecord } from '../../src/keyspace/change.js';
import { getReplication } from '../../src/keyspace/replication-kinds/index.js';
import type { PolicyRejection } from '../../src/keyspace/replication-kinds/kind.js';
import { ErrorReply, type Reply } from '../../src/keyspace/reply.js';
import type { BucketDescription } from '../../src/keyspace/types.js';
import type { Request } from '../../src/replication/request.js';
import type { BucketKeySpace } from '../../src/store/buckets/bucket-key-space.js';
import { OpenBuckets } from '../../src/store/buckets/open-buckets.js';
import { unsupportedCommandError } from '../../src/store/eventual/commands.js';
import { readSnapshotRecords } from '../../src/store/feed/snapshot-records.js';
import { GroupCommandRunner } from '../../src/store/machine/command-runner.js';
import { NO_KEY_HASH } from '../../src/store/machine/key-prefetcher.js';
import { RecordCopies } from '../../src/store/machine/record-copies.js';
import { Scripts } from '../../src/store/scripts/scripts.js';
import { RemovedVersions } from '../../src/store/slots/removed-versions.js';
import { SlotSet } from '../../src/store/slots/slot-ranges.js';
import { FakeChanges } from './fakes/fake-changes.js';
import { TestEngines } from './fakes/reference-engine.js';

/** The number of members of each group, against which the policies of buckets are checked. */
const GROUP_SIZE = 3;
const ONE_OWNER = new Uint16Array(SLOT_COUNT).fill(1);
const EVERY_SLOT = new Uint8Array(SLOT_COUNT).fill(1);

/** Returns whether a request is a read-modify-write, which eventual buckets reject. */
function readsBeforeItWrites({ definition, args }: Request): boolean {
  if (definition.name === 'quoin.put') return args[3]?.toString() !== 'any';
  return definition.inEventualBuckets === 'read-modify-write';
}

function allowed(outcome: BucketDescription | PolicyRejection): BucketDescription {
  if (isRejection(outcome)) throw new QuoinError(outcome.code, outcome.message);
  return outcome;
}

function openEngine(bucket: BucketDescription): Engine {
  return isElementsBucket(bucket.id)
    ? new TestEngines().open(bucket)
    : new MemoryEngine(getKeyMapping(bucket));
}

/** A real node's router takes a scan from one run of slots to the next. Here there is none, so a scan covers all runs itself. */
class JoinedSlots extends SlotSet {
  override findRunEnd(): number {
    return KEY_HASH_END;
  }
}

export class FakeStore {
  buckets: BucketDescription[] = [];
  /** The version of the last write. */
  version = 0;
  /** The level at which commands run. */
  level = HIGHEST_LEVEL;
  epoch = 1;
  nextBucketId = 0;
  users: readonly UserDescription[] | undefined;
  readonly changes = new FakeChanges(this);
  /** The store's wall clock; a test may replace it. */
  nowMs: () => number = () => Date.now();
  readonly #slots = new JoinedSlots([{ first: 0, last: SLOT_COUNT - 1 }]);
  readonly #scripts = new Scripts(new ScriptSources(() => false));
  readonly #runner = new GroupCommandRunner({
    bucketOpened: () => {},
    isAlone: () => true,
    noteRemoval: () => {},
  });
  readonly #open = new OpenBuckets({
    group: 1,
    slots: this.#slots,
    engines: { open: openEngine, has: () => false },
    control: this.#runner.control,
    scripts: this.#scripts,
    isReflected: () => false,
    removed: new RemovedVersions(() => this.version),
    copies: new RecordCopies(),
    feed: this.changes.feed,
    heldSlots: () => [],
  });

  /** `default` is that of a new cluster, unless its keys are to be spread over all slots. */
  constructor({ keys }: { readonly keys?: 'spread' } = {}) {
    this.#runner.setBuckets(this.#open);
    this.create(
      keys === 'spread'
        ? { name: 'default', replication: 'raft', engine: 'memory', ttlMs: 0 }
        : FIRST_BUCKETS[0]!,
    );
  }

  create(specification: BucketSpecification): BucketDescription {
    if (this.buckets.some((bucket) => bucket.name === specification.name))
      throw new QuoinError('BUCKET_EXISTS', `bucket '${specification.name}' exists`);
    const bucket = allowed(buildBucket(this.nextBucketId++, specification, GROUP_SIZE));
    return this.add(
      withAssignedSlot({ slotOwners: ONE_OWNER, buckets: this.buckets }, bucket, specification),
    );
  }

  /** Adds a bucket without checking its description. */
  add(bucket: BucketDescription): BucketDescription {
    this.buckets = [...this.buckets, bucket];
    this.#open.open(bucket);
    this.epoch++;
    return bucket;
  }

  update(name: string, changes: BucketChanges): BucketDescription {
    const bucket = allowed(applyBucketChanges(this.bucket(name), changes, GROUP_SIZE));
    this.buckets = this.buckets.map((one) => (one.id === bucket.id ? bucket : one));
    this.#open.open(bucket);
    this.epoch++;
    return bucket;
  }

  drop(name: string): void {
    const { id } = this.bucket(name);
    this.buckets = this.buckets.filter((bucket) => bucket.id !== id);
    this.#open.drop(id);
    this.epoch++;
  }

  bucket(name: string): BucketDescription {
    const found = this.buckets.find((bucket) => bucket.name === name);
    if (found === undefined) throw new QuoinError('UNKNOWN_BUCKET', `no bucket '${name}'`);
    return found;
  }

  /** Returns the keys of a bucket at the current time. The default bucket has id 0. */
  keyspace(bucketId = 0): BucketKeySpace {
    const keyspace = this.#open.get(bucketId)?.keyspace;
    invariant(keyspace !== undefined, `bucket ${bucketId} exists`);
    const nowMs = this.nowMs();
    keyspace.prepare(this.version, nowMs, nowMs, true);
    return keyspace;
  }

  presentRecords(bucketId: number): readonly KeyChangeRecord[] {
    const keyspace = this.#open.has(bucketId) ? this.keyspace(bucketId) : undefined;
    const maxBytes = Number.POSITIVE_INFINITY;
    return readSnapshotRecords({ keyspace, fromKeyHash: 0, maxBytes, isReadable: () => true })?.records ?? [];
  }

  /** A request for some groups sees only the slots that `slotOwners` gives to them. */
  execute(request: Request, slotOwners: Uint16Array): Reply {
    const { bucket, definition, args, groups } = request;
    if (!this.#open.has(bucket.id)) return ErrorReply.of('UNKNOWN_BUCKET', `no such bucket '${bucket.name}'`);
    if (!getReplication(bucket).linearizable && readsBeforeItWrites(request))
      return unsupportedCommandError(definition, bucket);
    const runner = this.#runner;
    runner.version = this.version + 1;
    if (definition.isWrite) this.version++;
    runner.level = this.level;
    runner.logTimeMs = this.nowMs();
    runner.slot = computeCommandSlot(this.#open.getKeyMapping(bucket.id), definition, args);
    this.#scripts.follow(definition, args, 0);
    if (groups !== undefined)
      this.#slots.replace(Uint8Array.from(slotOwners, (id) => Number(groups.has(id))));
    const reply = runner.run(bucket.id, definition, args, NO_KEY_HASH, !definition.isWrite);
    if (groups !== undefined) this.#slots.replace(EVERY_SLOT);
    return definition.merge === undefined ? reply : definition.merge([reply], args);
  }
}
