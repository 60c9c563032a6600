/**
 * The part `valkey`: writes that two of three servers have synced before the client continues. Valkey has two replicas,
 * `appendfsync always` and WAITAOF after each write. Quoin has three nodes and the bucket `default`. One generator loads both.
 */
import type { Part } from '../compare/part.js';
import { type Load, tabulateRatios } from '../compare/rounds.js';
import { type ComparedRates, compareRates, type TalliedContender, type Tally } from '../compare/totals.js';
import { CHECKPOINT_ENVIRONMENT, requestClusterCheckpoint } from '../support/checkpoint-request.js';
import { type DataType, fillTo, formatNumber, VALUE } from '../support/elements.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { startReplicated } from '../systems/redis.js';
import { listPeerVersions } from '../systems/versions.js';
import { CLIENTS, measureDurableWrites } from './durable-writes.js';

const PROGRAM = 'valkey-server';

export interface ValkeyFigures extends ComparedRates {
  /** The name of Valkey in `rates`, with its version. */
  readonly valkey: string;
}

function createLoads(findPort: () => Promise<number>, needsWaitAof: boolean, keys: number): Load<Tally>[] {
  const random = (): string => formatNumber(Math.floor(Math.random() * keys));
  const load = (name: string, type: DataType, key: string, nextWrite: () => string[]): Load<Tally> => ({
    name,
    prepare: async () => await fillTo(await findPort(), type, key, keys),
    run: async (seconds) =>
      await measureDurableWrites({ port: await findPort(), needsWaitAof, nextWrite }, seconds),
  });
  return [
    load('SET', 'string', 'key', () => ['SET', `key:${random()}`, VALUE]),
    load('HSET', 'hash', 'fields', () => ['HSET', 'fields', random(), VALUE]),
    load('ZADD', 'sorted set', 'scores', () => ['ZADD', 'scores', random(), random()]),
  ];
}

export function findReasonToSkipValkey(): string | undefined {
  return listPeerVersions(['Valkey']).length > 0 ? undefined : `${PROGRAM} is not on the PATH`;
}

export const valkey: Part<ValkeyFigures> = {
  name: 'valkey',
  peers: ['Valkey'],
  packages: () => ['redis-tools'],
  findReasonToSkip: findReasonToSkipValkey,
  async measure(run) {
    const { seconds, sync, overwrittenKeys: keys } = run.options;
    const ours: TalliedContender = {
      name: 'quoin',
      warmUpSeconds: 4 * seconds,
      start: async () => {
        const cluster = await QuoinCluster.start({
          args: ['--set', `storage.sync=${sync}`],
          environment: CHECKPOINT_ENVIRONMENT,
        });
        return {
          loads: createLoads(() => cluster.findLeaderPort(), false, keys),
          checkpoint: () => requestClusterCheckpoint(cluster),
          stop: () => cluster.stop(),
        };
      },
    };
    const theirs: TalliedContender = {
      name: listPeerVersions(['Valkey']).join().toLowerCase(),
      warmUpSeconds: seconds / 2,
      start: async () => {
        const servers = await startReplicated(PROGRAM);
        return {
          loads: createLoads(() => Promise.resolve(servers.port), true, keys),
          stop: () => servers.stop(),
        };
      },
    };
    return { valkey: theirs.name, ...(await compareRates(run, [ours, theirs])) };
  },
  tables: (figures) =>
    tabulateRatios(
      `Writes a second that two of three servers have synced, by ${CLIENTS} clients: ${figures.method}`,
      figures.rates,
      'quoin',
      figures.valkey,
      figures.cpuMicros,
    ),
};
