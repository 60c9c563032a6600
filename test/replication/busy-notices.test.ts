/** The real pulse thread runs beside the event loop, whereas the simulated one runs only between its events. */
import { expect, test, vi } from 'vitest';
import { BusyNotices } from '../../src/replication/busy-notices.js';
import { quietHub } from '../support/fakes/hub.js';
import { manualEnv } from '../support/fakes/manual-env.js';

test('a node counts as busy although its work counter grows between any two readings', () => {
  const env = manualEnv();
  const { clock } = env;
  const peers = quietHub(env);
  let workedMs = 0;
  vi.spyOn(peers.pulses, 'workedMs', 'get').mockImplementation(() => ++workedMs);
  const busy = new BusyNotices({
    self: 'n1',
    clock,
    peers,
    hasLogs: () => true,
  });
  busy.planTick(clock.monotonicMs());
  expect(busy.isBusy('n1', clock.monotonicMs())).toBe(true);
});
