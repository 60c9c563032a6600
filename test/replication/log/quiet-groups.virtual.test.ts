/** The groups of a node share the segments of its log. */
import { expect, onTestFinished, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { NodeWorld, SPREAD_BUCKET } from '../../support/nodes/nodes.js';

const SEGMENT_BYTES = 2 ** 16;

test.each(['primary', 'mencius'] as const)(
  'an idle %s log does not pin the segments of a busy one',
  async (replication) => {
    const shipped = { ...LIMITS };
    onTestFinished(() => void Object.assign(LIMITS, shipped));
    Object.assign(LIMITS, {
      logSegmentBytes: SEGMENT_BYTES,
      logFillBytes: 4096,
      retainedLogBytesAlone: SEGMENT_BYTES,
      retainedLogAgeBytes: 4 * SEGMENT_BYTES,
    });
    const world = new NodeWorld('quiet log', 1);
    const [node] = await world.startAll({
      buckets: [SPREAD_BUCKET, { ...SPREAD_BUCKET, name: 'quiet', replication }],
    });
    const set = ['SET', 'key', 'x'.repeat(SEGMENT_BYTES / 2)];
    expect(await world.run(node!, set, { bucket: 'quiet' })).toBe('+OK');
    for (let count = 0; count < 60; count++) expect(await world.run(node!, set)).toBe('+OK');
    const countSegments = (): number => world.machines[0]!.disk.list('/data/log').length;
    await world.until('the old segments are removed', () => countSegments() < 6, 600_000);
  },
);
