/** The consent to a purge, with checkpoints that the test completes. */
import { expect, test, vi } from 'vitest';
import { VERSION_EPOCH_MS, VERSIONS_PER_MS } from '../../../src/base/eventual-version.js';
import { PurgeGate } from '../../../src/replication/quorum/purge-gate.js';

const [OLD, RECENT] = [10 * VERSIONS_PER_MS, 30 * VERSIONS_PER_MS];

test.each([
  { before: RECENT, during: RECENT, checkpoints: 0, calls: 1 },
  { before: OLD, during: RECENT, checkpoints: 1, calls: 1 },
  { before: OLD, during: OLD, checkpoints: 1, calls: 0 },
])(
  'a purge after changes of version $before and $during takes $checkpoints checkpoints and gets $calls consents',
  (expected) => {
    const changes = [expected.before, expected.during];
    const requests: (() => void)[] = [];
    const gate = new PurgeGate({
      store: { takeOldestChange: () => changes.shift() ?? Number.POSITIVE_INFINITY },
      checkpointer: { request: (onDurable) => void requests.push(onDurable) },
      getThroughMs: () => VERSION_EPOCH_MS + 20,
    });
    const consent = vi.fn();
    gate.pass(consent);
    expect(consent).toHaveBeenCalledTimes(1 - expected.checkpoints);
    requests[0]?.();
    expect([requests.length, consent.mock.calls.length]).toEqual([expected.checkpoints, expected.calls]);
  },
);
