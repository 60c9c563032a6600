/** The rows of the part `release` in which an application uses `open()` of the same build as its nodes. */
import {
  type ApplicationProcess,
  findPackageEntry,
  startOnCluster,
  startOnDirectory,
} from '../application/application-process.js';
import type { ApplicationLoadName } from '../application/loads.js';
import type { ReleaseRow } from './row.js';

/** An application keeps its connections, so its runs can be shorter than those of a load generator. */
const RUN_SECONDS = 0.25;

function createRows(
  store: string,
  startApplication: (script: string) => Promise<ApplicationProcess>,
  loads: readonly ApplicationLoadName[],
): ReleaseRow[] {
  return loads.map((load) => {
    const name = `${load}-${store}`;
    return {
      name,
      unit: '1/s',
      runSeconds: RUN_SECONDS,
      async start({ script }) {
        const application = await startApplication(script);
        return { loads: [{ ...application.toLoad(load), name }], stop: () => application.stop() };
      },
    };
  });
}

export const APPLICATION_ROWS: readonly ReleaseRow[] = [
  ...createRows('directory', (script) => startOnDirectory(findPackageEntry(script)), [
    ...(['get-1', 'row-1', 'unique', 'page', 'loop', 'set-many'] as const),
    ...(['row', 'row-spaced', 'set-1', 'insert', 'transaction'] as const),
  ]),
  ...createRows('one-core', (script) => startOnDirectory(findPackageEntry(script), 'one'), [
    'get-1',
    'row-1',
  ]),
  ...createRows('cluster', startOnCluster, ['row']),
];
