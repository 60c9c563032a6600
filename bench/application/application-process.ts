/** Starts `application-main.ts` with its store, and runs its loads. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Load } from '../compare/rounds.js';
import type { TalliedContender, Tally } from '../compare/totals.js';
import { ROOT } from '../support/checkout.js';
import { type RunningProcess, startProcess } from '../support/processes.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import type { ListLoadName } from './list-loads.js';
import { type ApplicationLoadName, IMPORTED_ROWS, STORED_ROWS } from './loads.js';
import type { WholeTableLoadName } from './whole-table-loads.js';

type LoadName = ApplicationLoadName | WholeTableLoadName | ListLoadName | `ordered-${string}`;

const PROGRAM = join(ROOT, 'dist', 'bench', 'application-main.js');
const START_TIMEOUT_MS = 240_000;
const READS: readonly LoadName[] = [
  'get-1',
  'get',
  'row-1',
  'row',
  'row-spaced',
  'row-any',
  'row-ttl',
  'field-first',
  'unique',
  'page',
  'loop',
  ...(['small', 'large'] as const).flatMap(
    (size) =>
      [`count-${size}`, `count-index-${size}`, `snapshot-${size}`, `tag-${size}`, `feed-${size}`] as const,
  ),
];

export type Cores = 'all' | 'one';

export interface ApplicationProcess {
  toLoad(name: LoadName): Load<Tally>;
  /** Closes the store, and resolves when the process has ended. */
  stop(): Promise<void>;
}

/** Returns the URL of the package's entry, for the script of its command `quoin`. */
export const findPackageEntry = (script: string): string =>
  new URL('../index.js', pathToFileURL(script)).href;

/** Starts Node.js on the first core that this process may use. */
function startOnOneCore(args: readonly string[]): Promise<RunningProcess> {
  const core = /^Cpus_allowed_list:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1] ?? '0';
  return startProcess('taskset', ['--cpu-list', core, process.execPath, ...args]);
}

export async function startApplicationProcess(
  library: string,
  location: string,
  cores: Cores = 'all',
): Promise<ApplicationProcess> {
  const args = [PROGRAM, library, location];
  const child = await (cores === 'one' ? startOnOneCore(args) : startProcess(process.execPath, args));
  await child.line((line) => line === 'ready', START_TIMEOUT_MS);
  let onReply: ((reply: string) => void) | undefined;
  child.onLine((line) => onReply?.(line));
  const request = async (line: string): Promise<Tally> => {
    const replied = new Promise<string>((resolve) => {
      onReply = resolve;
    });
    child.write(`${line}\n`);
    const reply = await Promise.race([replied, child.exited]);
    if (typeof reply !== 'string')
      throw new Error(`the application has ended: ${child.output().slice(-2000)}`);
    return JSON.parse(reply) as Tally;
  };
  return {
    toLoad: (name) => ({
      name,
      isReadOnly: READS.includes(name),
      setUp: (seconds) => request(`setUp ${name} ${seconds}`),
      run: (seconds) => request(`run ${name} ${seconds}`),
    }),
    async stop() {
      child.write('close\n');
      await child.exited;
    },
  };
}

/** Starts an application that owns its store: `release` is called when it stops, or fails to start. */
export async function startWithStore(
  library: string,
  location: string,
  release: () => Promise<void>,
  cores?: Cores,
): Promise<ApplicationProcess> {
  try {
    const application = await startApplicationProcess(library, location, cores);
    return { ...application, stop: () => application.stop().finally(release) };
  } catch (error) {
    await release();
    throw error;
  }
}

export function startOnDirectory(library: string, cores?: Cores): Promise<ApplicationProcess> {
  const directory = temporaryDirectory('quoin-bench-application-');
  return startWithStore(library, join(directory.path, 'data'), () => directory.remove(), cores);
}

/** Writes a directory with this many rows, and closes it. */
export async function fillDirectory(library: string, path: string, rows: number): Promise<void> {
  const application = await startApplicationProcess(library, path);
  try {
    for (let stored = STORED_ROWS; stored < rows; stored += IMPORTED_ROWS)
      await application.toLoad('set-many').run(0);
  } finally {
    await application.stop();
  }
}

/** Starts an application on a directory that an earlier process has filled. */
export async function startOnFilledDirectory(library: string, rows: number): Promise<ApplicationProcess> {
  const directory = temporaryDirectory('quoin-bench-application-');
  const path = join(directory.path, 'data');
  await fillDirectory(library, path, rows).catch(async (error: unknown) => {
    await directory.remove();
    throw error;
  });
  return await startWithStore(library, path, () => directory.remove());
}

export async function startOnCluster(script: string): Promise<ApplicationProcess> {
  return connectToCluster(script, await QuoinCluster.start({ script }));
}

/** The cluster stops with the application. */
export async function connectToCluster(script: string, cluster: QuoinCluster): Promise<ApplicationProcess> {
  const url = cluster.nodes.map(({ resp }) => `redis://${resp}`).join();
  return await startWithStore(findPackageEntry(script), url, () => cluster.stop());
}

/** `loads` has the loads by the names of their rows. */
export function toContender(
  name: string,
  warmUpSeconds: number,
  startApplication: () => Promise<ApplicationProcess>,
  loads: Readonly<Record<string, LoadName>>,
): TalliedContender {
  return {
    name,
    warmUpSeconds,
    async start() {
      const application = await startApplication();
      return {
        loads: Object.entries(loads).map(([row, load]) => ({ ...application.toLoad(load), name: row })),
        stop: () => application.stop(),
      };
    },
  };
}
