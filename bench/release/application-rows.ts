/** The rows of the part `release` in which an application uses `open()` of the same build as its nodes. */
import { join } from 'node:path';
import {
  type ApplicationProcess,
  fillDirectory,
  findPackageEntry,
  startOnCluster,
  startOnDirectory,
  startOnFilledDirectory,
} from '../application/application-process.js';
import type { ApplicationLoadName } from '../application/loads.js';
import { sumFileBytes } from '../support/idle.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import type { ReleaseRow, RowSample } from './row.js';

/** An application keeps its connections, so its runs can be shorter than those of a load generator. */
const RUN_SECONDS = 0.25;
/** This many random reads for each row meet nearly all rows. */
const READS_PER_ROW = 4;

function createRows(
  store: string,
  startApplication: (script: string, rows: number) => Promise<ApplicationProcess>,
  loads: readonly ApplicationLoadName[],
): ReleaseRow[] {
  return loads.map((load) => {
    const name = `${load}-${store}`;
    return {
      name,
      unit: '1/s',
      runSeconds: RUN_SECONDS,
      async start({ script }, { overwrittenKeys }) {
        const application = await startApplication(script, overwrittenKeys);
        return { loads: [{ ...application.toLoad(load), name }], stop: () => application.stop() };
      },
    };
  });
}

/** A size hardly varies, so it is measured once. */
function createSizeRow(
  name: string,
  measure: (library: string, rows: number) => Promise<RowSample>,
): ReleaseRow {
  return {
    name,
    unit: 'MB',
    maxRounds: 1,
    start({ script }, { overwrittenKeys }) {
      const run = (): Promise<RowSample> => measure(findPackageEntry(script), overwrittenKeys);
      return Promise.resolve({ loads: [{ name, run }], stop: () => Promise.resolve() });
    },
  };
}

async function measureDisk(library: string, rows: number): Promise<RowSample> {
  const directory = temporaryDirectory('quoin-bench-application-');
  try {
    await fillDirectory(library, join(directory.path, 'data'), rows);
    return { amount: sumFileBytes(directory.path) / 1e6, weight: 1 };
  } finally {
    await directory.remove();
  }
}

/** Caches and heaps grow with the number of reads, so in equal time the slower build would seem smaller. */
async function measureMemory(library: string, rows: number): Promise<RowSample> {
  const application = await startOnFilledDirectory(library, rows);
  try {
    const load = application.toLoad('row-any');
    for (let reads = 0; reads < READS_PER_ROW * rows;) reads += (await load.run(RUN_SECONDS)).amount;
    return await application.toLoad('memory').run(0);
  } finally {
    await application.stop();
  }
}

export const APPLICATION_ROWS: readonly ReleaseRow[] = [
  ...createRows('directory', (script) => startOnDirectory(findPackageEntry(script)), [
    ...(['get-1', 'row-1', 'unique', 'page', 'loop', 'set-many'] as const),
    ...(['row', 'row-spaced', 'set-1', 'insert', 'transaction'] as const),
    ...(['row-updated', 'row-ttl', 'field-first'] as const),
  ]),
  ...createRows('directory', (script, rows) => startOnFilledDirectory(findPackageEntry(script), rows), [
    'row-any',
  ]),
  createSizeRow('disk-directory', measureDisk),
  createSizeRow('memory-directory', measureMemory),
  ...createRows('one-core', (script) => startOnDirectory(findPackageEntry(script), 'one'), [
    'get-1',
    'row-1',
  ]),
  ...createRows('cluster', startOnCluster, ['row']),
];
