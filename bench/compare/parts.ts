/** The parts of the benchmarks beside the rates of `throughput.ts`, in the order in which they run. */

import { application } from '../application/queue.js';
import { sqlite } from '../application/sqlite.js';
import { clientRatesTable, measureClientRates } from '../client/client-rates.js';
import { grpcRatesTable, measureGrpcRates } from '../client/grpc-rates.js';
import { measureNearRates, nearRatesTable } from '../client/near-rates.js';
import { cold } from '../cold/cold.js';
import { coldClients } from '../cold/cold-clients.js';
import { deployed } from '../deployed/deployed.js';
import { enginesTable, measureEngines } from '../engines/engines.js';
import { EVALUATION } from '../evaluation/evaluation.js';
import { groupScaling } from '../evaluation/groups.js';
import { testCases } from '../evaluation/test-cases.js';
import { failover } from '../failover/comparison.js';
import { footprint } from '../footprint/footprint.js';
import { growth } from '../growth/growth.js';
import { limitsTable, measureLimits } from '../limits/limits.js';
import { minimal } from '../minimal/minimal.js';
import { measureSlotMigration, slotMigrationTable } from '../moving/moving.js';
import { optimizations } from '../optimizations/optimizations.js';
import { measureRingLoad, ringLoadTable, ringPlots } from '../placement/ring-load.js';
import { ranges } from '../ranges/ranges.js';
import { lastRelease } from '../release/release.js';
import { measureRepair, REPAIR_MODES, type RepairFigures } from '../repair/repair.js';
import { repairTables, slowReplicaTable } from '../repair/repair-tables.js';
import { measureSlowReplica } from '../repair/slow-replica.js';
import { restart } from '../restart/restart.js';
import { measureScale, type ScaleFigures, scaleTable } from '../scale/scale.js';
import { scaleOut } from '../scale-out/scale-out.js';
import { measureTlsRates, tlsRatesTable } from '../security/tls-rates.js';
import { measureUserRates, userRatesTable } from '../security/user-rates.js';
import { soak } from '../soak/soak.js';
import { stalls } from '../stalls/stalls.js';
import { strings } from '../strings/strings.js';
import { tail } from '../tail/tail.js';
import { sizes } from '../types/sizes.js';
import { types } from '../types/types.js';
import { valkey } from '../valkey/valkey.js';
import { briefFootprint, briefRanges, briefScaleOut, briefSizes } from './brief.js';
import { methodCheck } from './method.js';
import type { Part } from './part.js';
import { memoryEngine, simulator } from './programs.js';

/** Type-checks each benchmark against its own `Stats`, while the list uses their common type. */
const part = <Figures>(each: Part<Figures>): Part<Figures> => each;

export const limits = part({
  name: 'limits',
  measure: ({ options }) => measureLimits(options.loadMs),
  tables: limitsTable,
});

export const repair = part({
  name: 'repair',
  measure: async ({ options: { repairKeys: keys, repairLimitMs: limitMs }, attempt, say }) => {
    const all: RepairFigures[] = [];
    for (const mode of REPAIR_MODES)
      await attempt(`repair by ${mode.name}`, async () => {
        say(`repair by ${mode.name} ...`);
        all.push(await measureRepair(mode, { keys, limitMs }));
      });
    return all;
  },
  tables: repairTables,
});

export const ringLoad = part({
  name: 'ring-load',
  measure: () => Promise.resolve(measureRingLoad()),
  tables: ringLoadTable,
  plots: ringPlots,
});

export const near = part({
  name: 'near',
  measure: ({ options: { rounds, clientRoundMs: clientDurationMs }, say }) =>
    measureNearRates(rounds, clientDurationMs, say),
  tables: nearRatesTable,
});

export const tls = part({
  name: 'tls',
  packages: () => ['redis-tools'],
  measure: ({ options: { rounds, requests }, say }) => measureTlsRates(rounds, requests, say),
  tables: tlsRatesTable,
});

export const PARTS = [
  limits,
  methodCheck,
  strings,
  types,
  sizes,
  valkey,
  ranges,
  minimal,
  deployed,
  tail,
  lastRelease,
  cold,
  coldClients,
  restart,
  footprint,
  scaleOut,
  briefRanges,
  briefSizes,
  briefFootprint,
  briefScaleOut,
  ...EVALUATION,
  groupScaling,
  testCases,
  optimizations,
  repair,
  part({
    name: 'slow-replica',
    measure: ({ options }) => measureSlowReplica(options.slowReplicaSeconds),
    tables: slowReplicaTable,
  }),
  failover,
  stalls,
  part({
    name: 'client',
    packages: () => ['redis-server', 'redis-tools'],
    measure: ({ options: { rounds, clientRoundMs: clientDurationMs }, say }) =>
      measureClientRates(rounds, clientDurationMs, say),
    tables: clientRatesTable,
  }),
  near,
  application,
  sqlite,
  part({
    name: 'grpc',
    measure: ({ options: { rounds, clientRoundMs: clientDurationMs }, say }) =>
      measureGrpcRates(rounds, clientDurationMs, say),
    tables: grpcRatesTable,
  }),
  memoryEngine,
  simulator,
  ringLoad,
  part({
    name: 'moving',
    systems: ['quoin', 'redis-cluster'],
    measure: ({ options: { movingKeys, systems }, say }) => measureSlotMigration(movingKeys, systems, say),
    tables: slotMigrationTable,
  }),
  part({
    name: 'engines',
    packages: () => ['redis-tools'],
    measure: ({ options, say }) => measureEngines(options.engineKeys, say),
    tables: enginesTable,
  }),
  growth,
  part({
    name: 'scale',
    measure: async ({ options, attempt, say }) => {
      const figures: ScaleFigures[] = [];
      await attempt('scale', () => measureScale(options.scale, say, figures));
      return figures;
    },
    tables: scaleTable,
  }),
  part({
    name: 'users',
    packages: () => ['redis-tools'],
    measure: ({ options: { rounds, requests }, say }) => measureUserRates(rounds, requests, say),
    tables: userRatesTable,
  }),
  tls,
  soak,
] as const satisfies readonly Part[];
