/** Runs real clients that each store one job after the other (`test/packages/failover.*`), and records what they report. */
import { join } from 'node:path';
import { installPackages, PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { APPLICATION_HOST, type Site } from './site.js';

export const LIBRARIES = ['BullMQ', 'node-redis', 'redis-py'] as const;

interface ClientEvent {
  readonly name: string;
  readonly atMs: number;
  /** The store has acknowledged this job. */
  readonly job?: number;
  /** A worker has got this job. */
  readonly processed?: number;
  /** The reply to CLIENT INFO. */
  readonly info?: string;
}

export class ClientRecord {
  /** `library/route`. A client without a worker appends its jobs to the list of this name. */
  readonly name: string;
  readonly hasWorker: boolean;
  readonly acknowledged: number[] = [];
  readonly processed = new Set<number>();
  /** The server to which the client was last connected, and since when. */
  server = '';
  #movedAtMs = 0;
  /** When jobs were processed or, without a worker, acknowledged. */
  readonly #progressAtMs: number[] = [];

  constructor(library: string, route: string) {
    this.name = `${library}/${route}`;
    this.hasWorker = library === 'BullMQ';
  }

  note({ atMs, job, processed, info = '' }: ClientEvent): void {
    if (job !== undefined) this.acknowledged.push(job);
    if (processed !== undefined) this.processed.add(processed);
    if ((this.hasWorker ? processed : job) !== undefined) this.#progressAtMs.push(atMs);
    const server = /laddr=([\d.]+)/.exec(info)?.[1] ?? this.server;
    if (server !== this.server) this.#movedAtMs = atMs;
    this.server = server;
  }

  /** Returns the number of jobs since a time that went through the current server. */
  countJobs(sinceMs: number): number {
    return this.#progressAtMs.filter((atMs) => atMs > Math.max(sinceMs, this.#movedAtMs)).length;
  }

  findLongestGapMs(sinceMs: number): number {
    const times = [sinceMs, ...this.#progressAtMs.filter((atMs) => atMs > sinceMs)];
    return Math.max(...times.slice(1).map((atMs, index) => atMs - times[index]!));
  }
}

export async function startApplications(
  site: Site,
  routes: readonly string[],
  pauseMs: number,
  variables: readonly string[],
): Promise<ClientRecord[]> {
  await installPackages();
  const records = routes.flatMap((route) => LIBRARIES.map((library) => new ClientRecord(library, route)));
  // Each library has a process of its own, so that the work of one to reconnect does not delay the others.
  for (const library of LIBRARIES) {
    const program =
      library === 'redis-py'
        ? ['/usr/bin/python3', join(PACKAGES_FOLDER, 'failover.py')]
        : [process.execPath, join(PACKAGES_FOLDER, 'failover.mjs'), library];
    const running = await site.start(
      APPLICATION_HOST,
      'env',
      ...variables,
      ...program,
      `${pauseMs}`,
      ...routes,
    );
    running.onLine((line) => {
      const event = JSON.parse(line) as ClientEvent;
      records.find(({ name }) => name === event.name)?.note(event);
    });
  }
  return records;
}
