import { ENGINES, isSideEngine } from '../../src/engine/engines.js';
import { effort } from '../support/effort.js';
import { testEngine } from './support/conformance.js';
import { hosted, simulatedStores, storesOnFiles } from './support/hosted-engine.js';

for (const [engine, replication] of [
  ...ENGINES.map((engine) => [engine, 'raft'] as const),
  ['memory', 'quorum'] as const,
]) {
  const bucket = { id: 3, name: 'bucket', engine, replication, hasArbitraryKeyHashes: true };
  testEngine(
    `a hosted ${engine} engine of a ${replication} bucket over the simulated store`,
    async () => hosted(bucket, simulatedStores()),
    effort(50, 15),
  );
  testEngine(
    `a hosted ${engine} engine of a ${replication} bucket over real files`,
    async () => hosted(bucket, storesOnFiles()),
    effort(isSideEngine(engine) ? 5 : 10, 3),
  );
}
