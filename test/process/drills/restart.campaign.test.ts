/**
 * Nodes are restarted while all workloads run. They never sync their logs, which only a power loss may punish.
 * This varies `kill.test.ts` and the restart in `slow-machine.test.ts`.
 */
import { test } from 'vitest';
import { Drill } from '../../support/drills/drill.js';

const drill = new Drill({ buckets: ['default', 'raft'], settings: () => ['storage.sync=never'] });

test('watchers and locks survive the restart of a node', () =>
  drill.run({ nodes: 'all' }, async () => {
    for (const id of drill.ids) {
      await (id === 'n2' ? drill.kill(id) : drill.terminate(id));
      await drill.untilAllWork();
      await drill.start(id);
    }
  }));

test('nothing is lost when all nodes die at once', () =>
  drill.run({ nodes: 'all', groups: 'all' }, async () => {
    await drill.terminate(...drill.ids);
    await drill.start(...drill.ids);
    await drill.untilAllWork();
    await drill.kill(...drill.ids);
  }));
