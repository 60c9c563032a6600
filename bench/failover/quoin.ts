/** Failover of Quoin. The leader of a random slot is killed, and `quoin up --restart` restarts it. */

import { randomInt } from 'node:crypto';
import { computeSlot, SLOT_COUNT } from '../../src/base/slots.js';
import type { SyncMode } from '../../src/wal/types.js';
import { encodeRequest, LoadConnection } from '../load/connection.js';
import { type ClusterNode, parsePort, QuoinCluster, SPREAD_KEYS } from '../support/quoin-cluster.js';
import type { SlotRange } from '../support/redis-cli.js';
import { waitFor } from '../support/wait.js';
import { type FailoverTarget, PROBE_INTERVAL_MS } from './failover.js';

const RECOVERY_LIMIT_MS = 120_000;
/** Limit of watched ranges. A leader of many small ranges leads only few groups. */
const MAX_PARTS = 16;

function keyInRange({ first, last }: SlotRange): string {
  for (let number = 0; ; number++) {
    const key = `failover:${number}`;
    const slot = computeSlot(Buffer.from(key));
    if (slot >= first && slot <= last) return key;
  }
}

/** Writes to each key at a fixed rate, alternating between the surviving nodes. */
class Probe {
  readonly #connections: LoadConnection[] = [];
  readonly #sent = new Map<number, { readonly part: number; readonly sentMs: number }>();
  #timer: NodeJS.Timeout | undefined;
  #number = 0;

  async start(
    survivors: readonly ClusterNode[],
    keys: readonly string[],
    onAcknowledged: (part: number, sentMs: number, acknowledgedMs: number) => void,
  ): Promise<void> {
    const requests = keys.map((key) => encodeRequest(['SET', key, 'x'.repeat(64)]));
    // There is one connection for each survivor and key, so that a slow answer from one group does not delay those of others.
    const lanes: LoadConnection[][] = [];
    for (const node of survivors) {
      const lane: LoadConnection[] = [];
      for (const _ of keys) {
        const connection = await LoadConnection.open('127.0.0.1', parsePort(node.resp), {
          onReply: (tag, isError) => {
            const request = this.#sent.get(tag);
            this.#sent.delete(tag);
            if (request !== undefined && !isError)
              onAcknowledged(request.part, request.sentMs, performance.now());
          },
          onClose: () => {},
        });
        lane.push(connection);
        this.#connections.push(connection);
      }
      lanes.push(lane);
    }
    this.#timer = setInterval(() => {
      const lane = lanes[this.#number % lanes.length]!;
      for (const [part, request] of requests.entries()) {
        const tag = this.#number++;
        this.#sent.set(tag, { part, sentMs: performance.now() });
        lane[part]!.send(request, [tag]);
      }
    }, PROBE_INTERVAL_MS);
  }

  stop(): void {
    clearInterval(this.#timer);
    for (const connection of this.#connections) connection.close();
  }
}

export async function startQuoinFailover(
  sync: SyncMode,
  signal: 'SIGKILL' | 'SIGSTOP',
): Promise<FailoverTarget> {
  const cluster = await QuoinCluster.start({
    args: ['--restart', ...SPREAD_KEYS, '--set', `storage.sync=${sync}`],
  });
  return {
    prepare: async (onAcknowledged) => {
      await cluster.waitUntilHealthy(RECOVERY_LIMIT_MS);
      const victim = await waitFor('a leader to kill', RECOVERY_LIMIT_MS, () =>
        cluster.leaderOfSlot(randomInt(SLOT_COUNT)),
      );
      const survivors = cluster.nodes.filter((node) => node !== victim);
      const led = (await cluster.slots(survivors[0]!.id)).filter(
        (range) => parsePort(range.leader) === parsePort(victim.resp),
      );
      const keys = led.slice(0, MAX_PARTS).map(keyInRange);
      if (keys.length === 0) throw new Error('leadership moved while it was looked at');
      const pid = await cluster.fetchPid(victim);
      const probe = new Probe();
      await probe.start(survivors, keys, (part, sentMs, acknowledgedMs) =>
        onAcknowledged({ part, sentMs, acknowledgedMs }),
      );
      return {
        parts: keys.length,
        nowMs: () => performance.now(),
        kill: () => process.kill(pid, signal),
        restore: async () => {
          probe.stop();
          if (signal === 'SIGSTOP') process.kill(pid, 'SIGKILL');
          // The next round must not mistake the dead process for its replacement.
          await waitFor('the killed node is back', RECOVERY_LIMIT_MS, async () => {
            const currentPid = await cluster.fetchPid(victim);
            return currentPid === pid ? undefined : true;
          });
        },
      };
    },
    stop: () => cluster.stop(),
  };
}
