/** Stop requests during startup. The exit is clean, and the next start succeeds. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { variants } from '../../support/effort.js';
import { Fleet, portOf, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { connectRealClient } from '../../support/processes/real-clients.js';

const CLEAN = { code: 0, signal: null };

describe('a start that is interrupted', () => {
  test.each(variants(['log/0000000001.log', 'node.json', 'store', 'cluster.json']))(
    'after %s is created exits cleanly, and can be repeated',
    async (file) => {
      const fleet = await Fleet.prepare({ nodes: 1 });
      try {
        const { dataDirectory, resp } = fleet.node('n1');
        const first = fleet.startNode('n1');
        await waitFor(file, TIMEOUT_MS, () => existsSync(join(dataDirectory, file)) || undefined, 1);
        first.signal('SIGINT');
        expect(await first.end()).toEqual(CLEAN);
        expect(existsSync(join(dataDirectory, 'LOCK'))).toBe(false);
        fleet.startNode('n1');
        await fleet.untilReady();
        const client = await connectRealClient('ioredis', portOf(resp));
        expect(await client.call('SET', 'key', 'value')).toBe('OK');
        client.close();
      } finally {
        await fleet.stop();
      }
    },
  );

  test('while it waits for other nodes exits cleanly', async () => {
    const fleet = await Fleet.prepare({ nodes: 2 });
    try {
      const alone = fleet.startNode('n1');
      await waitFor('the node to wait', TIMEOUT_MS, async () => {
        const answer = await fetch(`http://${fleet.node('n1').http}/readyz`);
        return answer.status === 503 && (await answer.text()).includes('waiting') ? true : undefined;
      });
      alone.signal('SIGTERM');
      expect(await alone.end()).toEqual(CLEAN);
      for (const { id } of fleet.nodes) fleet.startNode(id);
      await fleet.untilReady();
    } finally {
      await fleet.stop();
    }
  });
});
