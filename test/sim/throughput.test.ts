import { expect, it } from 'vitest';
import { Throughput } from '../../sim/throughput.js';

it('counts each fault once, and divides by processor time', () => {
  const throughput = new Throughput();
  throughput.add({ operations: 100, faults: { crashes: 3, powerLosses: 2, syncs: 500, drops: 7 } });
  throughput.add({ operations: 50, faults: { partitions: 1, lostStores: 1 } });
  expect(throughput.format({ user: 20e6, system: 10e6 })).toBe(
    'per processor minute: 4.0 seeds, 10 faults, 14 frame faults, 300 operations (0.50 minutes in all)',
  );
});
