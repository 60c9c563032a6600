/**
 * Replicas under faults: after healing all are equal, nothing acknowledged is lost to something older, deleted keys stay deleted,
 * and tombstones go in the end. Then planted bugs, each of which must be caught: a check that never caught anything proves
 * nothing.
 */
import { describe, expect, it, vi } from 'vitest';
import { PurgeDriver } from '../../../src/protocol/anti-entropy/purge.js';
import { DELETED_MS } from '../../../src/protocol/quorum/types.js';
import { EngineHintStore } from '../../../src/store/eventual/hint-store.js';
import { effort } from '../../support/effort.js';
import { itCatches, type PlantedBug } from '../planted-bugs.js';
import { ModelContents } from './model-contents.js';
import { runRepairSeed } from './repair-network.js';

const SEEDS = effort(7, 3);

describe('replicas after faults', () => {
  it('become equal, keep what was acknowledged, let no deleted key come back and purge the dead', () => {
    const total = { purged: 0, mended: 0, replayed: 0, expired: 0 };
    for (let seed = 1; seed <= SEEDS; seed++) {
      let found: typeof total;
      try {
        found = runRepairSeed(seed);
      } catch (error) {
        throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
      }
      for (const name of ['purged', 'mended', 'replayed', 'expired'] as const) total[name] += found[name];
    }
    // Checks that every mechanism was exercised.
    for (const count of Object.values(total)) expect(count).toBeGreaterThan(SEEDS);
  });

  it('do the same under the same seed', () => {
    expect(runRepairSeed(7)).toEqual(runRepairSeed(7));
  });
});

/** Returns a method's original implementation, before it is mocked. */
function methodOf<Name extends 'scanRange' | 'scanVersions' | 'mergeRepaired' | 'purge'>(
  name: Name,
): ModelContents[Name] {
  return Object.getOwnPropertyDescriptor(ModelContents.prototype, name)?.value as ModelContents[Name];
}

const mutations: readonly PlantedBug[] = [
  [
    'repair moves no tombstones',
    2,
    () => {
      const original = methodOf('scanRange');
      vi.spyOn(ModelContents.prototype, 'scanRange').mockImplementation(function (
        this: ModelContents,
        bucketId,
        from,
        to,
        visitor,
      ) {
        original.call(
          this,
          bucketId,
          from,
          to,
          (token, key, record) => record.expiresAtMs !== 0 || visitor(token, key, record),
        );
      });
    },
  ],
  [
    'repair takes a tombstone for an absent key',
    2,
    () => {
      const scanRange = methodOf('scanRange');
      const scanVersions = methodOf('scanVersions');
      const mergeRepaired = methodOf('mergeRepaired');
      vi.spyOn(ModelContents.prototype, 'scanRange').mockImplementation(function (
        this: ModelContents,
        bucketId,
        from,
        to,
        visitor,
      ) {
        scanRange.call(this, bucketId, from, to, (token, key, record) =>
          record.expiresAtMs === DELETED_MS ? true : visitor(token, key, record),
        );
      });
      vi.spyOn(ModelContents.prototype, 'scanVersions').mockImplementation(function (
        this: ModelContents,
        bucketId,
        from,
        to,
        visitor,
      ) {
        scanVersions.call(this, bucketId, from, to, (token, key, version, expiresAtMs, digest) =>
          expiresAtMs === DELETED_MS ? true : visitor(token, key, version, expiresAtMs, digest),
        );
      });
      vi.spyOn(ModelContents.prototype, 'mergeRepaired').mockImplementation(function (
        this: ModelContents,
        bucketId,
        key,
        value,
        version,
        expiresAtMs,
      ) {
        if (this.read(bucketId, key)?.expiresAtMs === DELETED_MS) this.remove(bucketId, key);
        return mergeRepaired.call(this, bucketId, key, value, version, expiresAtMs);
      });
    },
  ],
  [
    'dead records are purged although the digests differ',
    3,
    () => {
      vi.spyOn(PurgeDriver.prototype, 'mayPurge').mockReturnValue(true);
      const original = methodOf('purge');
      vi.spyOn(ModelContents.prototype, 'purge').mockImplementation(function (
        this: ModelContents,
        bucketId,
        slot,
        _digest,
        throughMs,
      ) {
        return original.call(this, bucketId, slot, undefined, throughMs);
      });
    },
  ],
  [
    'a hint is applied over something newer',
    17,
    () => {
      vi.spyOn(ModelContents.prototype, 'mergeHint').mockImplementation(function (
        this: ModelContents,
        bucketId,
        key,
        value,
        version,
        expiresAtMs,
      ) {
        this.put(bucketId, key, value, version, expiresAtMs);
        return 'applied';
      });
    },
  ],
  [
    'hints of any age are handed over',
    13,
    () => {
      const original = Object.getOwnPropertyDescriptor(EngineHintStore.prototype, 'page')
        ?.value as EngineHintStore['page'];
      vi.spyOn(EngineHintStore.prototype, 'page').mockImplementation(function (
        this: EngineHintStore,
        target,
        from,
        maxBytes,
      ) {
        return original.call(this, target, from, maxBytes, 0);
      });
    },
  ],
];

describe('planted bugs', () => itCatches(mutations, runRepairSeed));
