/** What an operator sees of the transfers of leadership during a restart. */
import { expect, test } from 'vitest';
import type { ClusterStatus } from '../../../src/api/status/summary.js';
import { QuoinProcess, SLOW_ELECTIONS, TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';

test('the log, the metrics and the status name the reasons, also after the former leader has stopped', () =>
  withFleet({ cluster: SLOW_ELECTIONS }, async (fleet) => {
    const count = async (reason: string): Promise<number> => {
      const pattern = new RegExp(`^quoin_leader_transfers_total\\{reason="${reason}".* (\\d+)$`, 'm');
      let sum = 0;
      for (const { http } of fleet.running())
        sum += Number(pattern.exec(await (await fetch(`http://${http}/metrics`)).text())?.[1]);
      return sum;
    };
    const pollLast = () =>
      expect.poll(
        async () => (await fleet.fetchJson<ClusterStatus>('/v1/cluster/status', 'n1')).lastTransfer,
        { timeout: TIMEOUT_MS, interval: 300 },
      );
    await fleet.untilPreferredLeaders();
    const stopped = fleet.process('n2');
    stopped.signal('SIGTERM');
    await stopped.end();
    const lines = (stopped.stdout + stopped.stderr)
      .split('\n')
      .filter((line) => line.includes('transferred leadership') && line.includes('shutdown'));
    expect(lines).toContainEqual(expect.stringMatching(/group\W+2\b.*term\W+\d/));
    await pollLast().toMatchObject({ from: 'n2', reason: 'shutdown' });
    expect(await count('shutdown')).toBe(lines.length);
    const status = new QuoinProcess(['cluster', 'status', '--url', `redis://${fleet.node('n1').resp}`]);
    await status.end();
    expect(status.stdout).toMatch(
      /^last leader change: group \d from n2 to n[13], .* ago, because n2 was shut down$/m,
    );

    const before = await count('preferred');
    fleet.startNode('n2');
    await fleet.untilReady();
    await pollLast().toMatchObject({ to: 'n2', reason: 'preferred' });
    expect(await count('preferred')).toBeGreaterThan(before);
  }));
