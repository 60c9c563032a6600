/** The rows of the part `release` in which an application uses `open()` of the same build as its nodes. */
import { findPackageEntry, startOnCluster, startOnDirectory } from '../application/application-process.js';
import type { ApplicationLoadName } from '../application/loads.js';
import type { ReleaseRow } from './row.js';

const LOADS: readonly ApplicationLoadName[] = [
  ...(['transaction', 'insert', 'bulk', 'row-and-job', 'page', 'unique', 'read-only', 'update'] as const),
  ...(['jobs-1', 'jobs-50', 'get', 'set'] as const),
];

const STORES = {
  directory: (script: string) => startOnDirectory(findPackageEntry(script)),
  cluster: startOnCluster,
};

export const APPLICATION_ROWS: readonly ReleaseRow[] = LOADS.flatMap((load) =>
  Object.entries(STORES).map(([store, startApplication]): ReleaseRow => {
    const name = `${load}-${store}`;
    return {
      name,
      unit: '1/s',
      async start({ script }) {
        const application = await startApplication(script);
        return { loads: [{ ...application.toLoad(load), name }], stop: () => application.stop() };
      },
    };
  }),
);
