/** An import that copies the source once. It removes keys only with `--replace`. */

import { createHash } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { formatBytes } from '../../api/status/figures.js';
import { QuoinError } from '../../base/errors.js';
import type { Seed } from '../../client/discovery/seeds.js';
import { withoutLogin } from '../../client/discovery/url-credentials.js';
import { readFileBytes } from '../backup/reading.js';
import type { CliIo } from '../io.js';
import { explainAppendOnlyFile } from '../rdb/file-reader.js';
import { RandomAccessFile } from '../rdb/random-access-file.js';
import { findInfoField, isTransient } from '../redis/connection.js';
import { FullSyncNeeded, ReplicationLink, ReplicationRefused } from '../redis/replication-link.js';
import type { RedisServer } from '../redis/servers.js';
import { LOGGED_EVERY_MS, startProgress } from '../up/progress.js';
import type { CopyResult, ImportJob } from './job.js';
import { prepareScanCopy } from './scan-copy.js';
import { type Snapshot, SnapshotCopy } from './snapshot-copy.js';
import { SourceHistory } from './source-history.js';
import { ImportTargets } from './targets.js';

const PROGRESS_EVERY_MS = 200;

/** Opens a file, or copies standard input or a pipe to a temporary one, because it is read twice. `sourceId` identifies a file by its path, and a pipe by its content. */
export async function withSnapshotFile<Result>(
  path: string,
  io: CliIo,
  use: (snapshot: Snapshot, sourceId: string) => Promise<Result>,
): Promise<Result> {
  // A path that does not exist may be an address without its scheme, so any password in it is hidden.
  if (path !== '-' && !existsSync(path))
    throw new QuoinError('NOT_FOUND', `there is no file ${withoutLogin(path)}`, {
      remedy: 'Name an RDB file, or a server as redis://host:port.',
    });
  if (
    path !== '-' &&
    statSync(path).isDirectory() &&
    readdirSync(path).some((name) => name.endsWith('.manifest'))
  )
    throw explainAppendOnlyFile(path, 'the directory of an append-only file (AOF)');
  const isRegular = path !== '-' && statSync(path).isFile();
  const input = isRegular ? new RandomAccessFile(path, 'r') : RandomAccessFile.createTemporary();
  try {
    const hash = createHash('sha256');
    if (!isRegular)
      for await (const bytes of readFileBytes(path, io)) {
        input.write(bytes);
        hash.update(bytes);
      }
    return await use(
      { name: path === '-' ? 'the input' : path, input },
      isRegular ? resolve(path) : hash.digest('hex'),
    );
  } finally {
    input.close();
  }
}

async function receiveSnapshot(
  { io, isQuiet, connections }: ImportJob,
  link: ReplicationLink,
): Promise<void> {
  const progress = startProgress({ ...io, stdout: io.stderr }, isQuiet);
  const show = (): void => {
    const { sizeBytes } = link.snapshot;
    const state = sizeBytes === 0 ? 'waiting for' : `received ${formatBytes(sizeBytes)} of`;
    progress.update(`${state} the snapshot of ${link.address}`);
  };
  const timer = setInterval(show, io.interactive ? PROGRESS_EVERY_MS : LOGGED_EVERY_MS);
  const disconnect = (): void => link.disconnect();
  const { signal } = connections.policy;
  signal.addEventListener('abort', disconnect);
  try {
    signal.throwIfAborted();
    await link.receiveSnapshot();
  } catch (error) {
    signal.throwIfAborted();
    if (!isTransient(error)) throw error;
    throw new QuoinError(error.code, `no snapshot was received: ${error.message}`, {
      cause: error,
      remedy: 'See the log of Redis, and try again. With --scan the keys are copied without a snapshot.',
    });
  } finally {
    signal.removeEventListener('abort', disconnect);
    clearInterval(timer);
    progress.end();
  }
}

/** Returns whether the master's last attempt to write a snapshot has failed, for example on a full disk. */
async function hasFailedToSave({ connections }: ImportJob, master: Seed): Promise<boolean> {
  const connection = connections.open({ seeds: [master], isQuoin: false });
  const [info] = await connection.send('0', [['INFO', 'persistence']]).catch(() => []);
  connection.close();
  return findInfoField(info, 'rdb_last_bgsave_status') === 'err';
}

/**
 * Receives a snapshot from one master after the other, and calls `use` with the links, or with undefined if the keys have to be copied
 * by SCAN. `received` is called for each link as soon as it has its snapshot.
 */
export async function withLinks<Result>(
  job: ImportJob,
  history: SourceHistory,
  received: (link: ReplicationLink) => void,
  use: (links: readonly ReplicationLink[] | undefined) => Promise<Result>,
): Promise<Result> {
  const links: ReplicationLink[] = [];
  const { masters, isQuoin } = history.server;
  let reason = isQuoin ? 'because the source is a Quoin cluster' : 'as --scan says';
  try {
    for (const master of job.scans || isQuoin ? [] : masters) {
      const link = new ReplicationLink(master);
      links.push(link);
      try {
        await receiveSnapshot(job, link);
      } catch (error) {
        if (error instanceof ReplicationRefused)
          reason = `because ${link.address} refuses PSYNC (${error.message})`;
        else if (isTransient(error) && (await hasFailedToSave(job, master)))
          reason = `because ${link.address} cannot save a snapshot`;
        else throw error;
        for (const opened of links.splice(0)) opened.close();
        break;
      }
      received(link);
    }
    for (const [index, link] of links.entries()) await history.setSnapshot(index, link);
    if (links.length === 0)
      job.warn(
        `copying by SCAN and DUMP, ${reason}. This is not a snapshot: what is written, renamed or deleted meanwhile may be missed, so stop the writers first`,
      );
    return await use(links.length === 0 ? undefined : links);
  } finally {
    for (const link of links) link.close();
  }
}

export async function inspectSnapshots(
  job: ImportJob,
  links: readonly ReplicationLink[],
): Promise<SnapshotCopy> {
  const snapshots = links.map(({ address, snapshot }) => ({
    name: `the snapshot of ${address}`,
    input: snapshot,
  }));
  return (await SnapshotCopy.inspect(job, snapshots)).checkSupport();
}

export async function importFile(job: ImportJob, snapshot: Snapshot, sourceId: string): Promise<CopyResult> {
  const copy = (await SnapshotCopy.inspect(job, [snapshot])).checkSupport();
  return await ImportTargets.use(job, sourceId, (targets) => targets.writeCopy(job, copy));
}

/** Throws if the masters of a cluster do not have the slots that they had at the start, so keys may have moved between two snapshots. */
export async function checkSlots(job: ImportJob, source: RedisServer): Promise<void> {
  if (!source.isCluster) return;
  const connection = job.connections.open({ seeds: source.masters, isQuoin: false });
  const slots = await connection.call('0', 'CLUSTER', 'SLOTS').finally(() => connection.close());
  if (!source.hasLayout(slots)) throw new FullSyncNeeded('slots of the source have moved to other masters');
}

export async function importServer(job: ImportJob, source: RedisServer): Promise<CopyResult> {
  const history = await SourceHistory.read(job, source);
  return await withLinks(
    job,
    history,
    (link) => link.disconnect(),
    async (links) => {
      if (links !== undefined) await checkSlots(job, source);
      const copy = await (links ? inspectSnapshots(job, links) : prepareScanCopy(job, source));
      const result = await ImportTargets.use(job, source.address, (targets) =>
        targets.writeCopy(job, copy, history),
      );
      if (links === undefined) await checkSlots(job, source);
      return result;
    },
  );
}
