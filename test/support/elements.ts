/** The elements of collections in a state machine under test. */
import { onTestFinished } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { toElementsBucketId } from '../../src/base/key-mapping.js';
import { KEY_HASH_END } from '../../src/base/slots.js';
import { BatchBuilder } from '../../src/store/machine/batch.js';
import { bytes, command, type TestMachine } from './nodes/test-machine.js';

/** Gives the elements of even the smallest collection records of their own, until the test ends. */
export function disableInlineCollections(): void {
  onTestFinished(changeLimits({ maxInlineBytes: 0, maxInlineHashBytes: 0 }));
}

/** Includes invisible elements that are not removed yet. */
export function elementCount({ engines }: TestMachine, bucketId = 0): number {
  return engines.engines.get(toElementsBucketId(bucketId))?.keyCount() ?? 0;
}

/** Removes elements of the current bucket without updating their collections. */
export function loseElements(
  { engines, bucketId }: TestMachine,
  isLost: (key: Buffer, value: Buffer) => boolean,
): void {
  const engine = engines.engines.get(toElementsBucketId(bucketId));
  const lost: (readonly [number, Buffer])[] = [];
  engine?.scan(0, KEY_HASH_END, (token, key, { value }) => {
    if (isLost(key, value)) lost.push([token, Buffer.from(key)]);
    return true;
  });
  for (const [token, key] of lost) engine?.remove(token, key);
}

/** Removes expired and leftover records, as a leader does periodically. Returns the number of entries that this took. */
export function removeLeftOvers(store: TestMachine): number {
  for (let entries = 0; ; entries++) {
    const builder = new BatchBuilder();
    let found = 0;
    store.machine.retention.findExpired(1_000_000, store.nowMs, (bucketId, key, version) => {
      found++;
      builder.addControl(bucketId, command('quoin.expire'), [key, bytes(version)]);
    });
    if (found === 0) return entries;
    store.apply(builder.take(store.nowMs, store.level));
  }
}
