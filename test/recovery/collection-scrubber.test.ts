import { expect, test } from 'vitest';
import { LOWEST_LEVEL } from '../../src/base/levels.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { RESTORE_MARK_KEY } from '../../src/base/restore-mark.js';
import { CollectionScrubber } from '../../src/recovery/collection-scrubber.js';
import type { Request } from '../../src/replication/request.js';
import { loseElements } from '../support/elements.js';
import { bytes, TestMachine } from '../support/nodes/test-machine.js';

test('a wrong count is only reported during a restore, and corrected otherwise', () => {
  const store = new TestMachine({ level: 1 });
  store.run('sadd', 'sound', 'kept');
  store.run('sadd', 'wrong', 'kept', 'lost');
  loseElements(store, (key) => key.includes('lost'));
  const warnings: unknown[] = [];
  const submit = ({ definition, args, completion }: Request): void => {
    store.builder.addControl(0, definition, args);
    completion.complete(store.apply(store.builder.take(store.nowMs, LOWEST_LEVEL))[0]!);
  };
  const scrubber = new CollectionScrubber({
    logs: { allData: () => [store] },
    router: { submit },
    logger: { ...SILENT_LOGGER, warn: (fields) => warnings.push(fields) },
  });
  const scrub = (): unknown => {
    for (const key of ['sound', 'wrong']) scrubber.check(0, bytes(key));
    return [store.run('scard', 'wrong'), warnings.length];
  };
  store.run('set', RESTORE_MARK_KEY, 'backup');
  expect(scrub()).toEqual([2, 1]);
  expect(warnings).toEqual([{ bucket: 'default', key: '"wrong"', type: 'set', count: 2, foundCount: 1 }]);
  store.run('del', RESTORE_MARK_KEY);
  expect([scrub(), scrub()]).toEqual([
    [1, 2],
    [1, 2],
  ]);
});
