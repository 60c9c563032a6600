/**
 * The part `failover`: Quoin beside etcd with its default timers, and with Quoin's. A killed leader closes its connections, which Quoin
 * notices without any timer, so a leader that hangs is measured too.
 */
import type { Part } from '../compare/part.js';
import { startEtcdFailover } from './etcd.js';
import { failoverTable, LEADER_SILENCE_MS, measureFailover, type Outages } from './failover.js';
import { startQuoinFailover } from './quoin.js';

/** etcd demands at least five heartbeats in an election timeout. */
const EQUAL_TIMERS = [
  `--election-timeout=${LEADER_SILENCE_MS}`,
  `--heartbeat-interval=${LEADER_SILENCE_MS / 5}`,
];

export const failover: Part<Outages> = {
  name: 'failover',
  systems: ['quoin', 'etcd'],
  peers: ['etcd'],
  async measure({ options: { sync, systems, kills }, attempt, say }) {
    const outages: Outages = {};
    const targets = [
      ['quoin', 'quoin', () => startQuoinFailover(sync, 'SIGKILL')],
      ['etcd', 'etcd', () => startEtcdFailover([], 'SIGKILL')],
      ['etcd', 'etcd, equal timers', () => startEtcdFailover(EQUAL_TIMERS, 'SIGKILL')],
      ['quoin', 'quoin, hung', () => startQuoinFailover(sync, 'SIGSTOP')],
      ['etcd', 'etcd, equal timers, hung', () => startEtcdFailover(EQUAL_TIMERS, 'SIGSTOP')],
    ] as const;
    for (const [system, name, start] of targets)
      if (systems.has(system))
        await attempt(`failover of ${name}`, async () => {
          outages[name] = await measureFailover(await start(), kills, (outageMs) =>
            say(`${name}  ${Math.round(outageMs)} ms`),
          );
        });
    return outages;
  },
  tables: failoverTable,
};
