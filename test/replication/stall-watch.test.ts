import { describe, expect, test } from 'vitest';
import { StallWatch } from '../../src/replication/stall-watch.js';

const TICK_MS = 20;

describe('a disk stall', () => {
  test('is measured from when the disk has work until it makes progress', () => {
    const watch = new StallWatch();
    watch.tick(0, false);
    for (let nowMs = TICK_MS; nowMs <= 100; nowMs += TICK_MS) watch.tick(nowMs, true);
    expect(watch.stalledMs).toBe(100);
    watch.progressed();
    expect(watch.stalledMs).toBe(0);
    watch.tick(120, true);
    expect(watch.stalledMs).toBe(TICK_MS);
    watch.tick(140, false);
    expect(watch.stalledMs).toBe(0);
  });

  test('does not include the time in which the process itself was paused', () => {
    const watch = new StallWatch();
    watch.tick(0, true);
    watch.tick(60_000, true);
    expect(watch.stalledMs).toBeLessThan(1000);
  });
});
