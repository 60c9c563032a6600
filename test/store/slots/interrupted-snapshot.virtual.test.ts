/** A snapshot can bring records of a bucket that its metadata lacks, and so does the checkpoint from which the replica restarts. */
import { expect, test } from 'vitest';
import { computeSlot } from '../../../src/base/slots.js';
import { encodeBucket } from '../../../src/keyspace/bucket-codec.js';
import type { BucketDescription } from '../../../src/keyspace/types.js';
import { createStateMachine } from '../../../src/store/machine/state-machine.js';
import { encodeForget, encodeFreeze } from '../../../src/store/slots/slot-entries.js';
import { occupiedSlots } from '../../support/fakes/reference-engine.js';
import { bucketOf, bytes, copySlot, recordsOf, TestMachine } from '../../support/nodes/test-machine.js';

const SLOT = computeSlot(bytes('k'));
const OTHER_SLOT = computeSlot(bytes('other'));
const MOVE = { slot: SLOT, move: 300 };
const NEW_BUCKET = bucketOf(1);

/** Interrupts a snapshot after `SLOT` has come. Another group of the receiving node has a key in the same bucket. */
function interruptSnapshot(mapBuckets: readonly BucketDescription[]) {
  const slots = [{ first: SLOT, last: SLOT }];
  const leader = new TestMachine({ keys: 'spread', slots });
  const other = new TestMachine({ buckets: [NEW_BUCKET], slots: [{ first: OTHER_SLOT, last: OTHER_SLOT }] });
  other.bucketId = NEW_BUCKET.id;
  other.run('SET', 'other', 'v');
  const { machine, engines } = new TestMachine({ buckets: [], slots, beside: other });
  machine.replaceState(leader.machine.encodeMetadata());
  leader.control('quoin.open-bucket', encodeBucket(NEW_BUCKET));
  leader.bucketId = NEW_BUCKET.id;
  leader.run('SADD', 'k', ...Array.from({ length: 200 }, (_, member) => member));
  machine.transfers.installBucket(NEW_BUCKET);
  copySlot(leader.machine, machine, SLOT);
  machine.transfers.setSlotReflects(SLOT, leader.index);
  const restarted = createStateMachine({ group: 2, slots, engines, listMapBuckets: () => mapBuckets });
  return { leader, restarted, engines, checkpoint: machine.encodeMetadata() };
}

test('the next snapshot removes the records of a slot that has migrated away', () => {
  const { leader, restarted, engines, checkpoint } = interruptSnapshot([]);
  restarted.restoreMetadata(checkpoint);
  expect(occupiedSlots(engines)).toContain(SLOT);
  leader.apply(encodeFreeze([MOVE]));
  leader.apply(encodeForget([MOVE]));
  restarted.replaceState(leader.machine.encodeMetadata());
  expect(occupiedSlots(engines)).toEqual([OTHER_SLOT]);
});

test('a replica that leaves its group removes the records', () => {
  const { restarted, engines, checkpoint } = interruptSnapshot([NEW_BUCKET]);
  restarted.restoreMetadata(checkpoint);
  restarted.reset();
  expect(occupiedSlots(engines)).toEqual([OTHER_SLOT]);
});

test('a replica without a checkpoint keeps records that may belong to another group', () => {
  const { restarted, engines } = interruptSnapshot([NEW_BUCKET]);
  restarted.reset();
  expect(occupiedSlots(engines)).toContain(SLOT);
});

test('a replica that leaves its group removes the records of a slot that it was importing', () => {
  const { restarted, engines } = interruptSnapshot([NEW_BUCKET]);
  const { machine } = new TestMachine({ keys: 'spread', slots: [] });
  machine.incomingSlots.begin(MOVE);
  restarted.restoreMetadata(machine.encodeMetadata());
  restarted.reset();
  expect(occupiedSlots(engines)).toEqual([OTHER_SLOT]);
});

test('a migration to a restarted replica keeps the records of slots that are ahead of the log', () => {
  const { leader, restarted, checkpoint } = interruptSnapshot([NEW_BUCKET]);
  restarted.restoreMetadata(checkpoint);
  restarted.transfers.installBucket(NEW_BUCKET, 'migration');
  for (let index = 2; index <= leader.index; index++) restarted.apply(index, leader.log[index - 1]!, false);
  expect(recordsOf(restarted, SLOT)).toHaveLength(201);
});
