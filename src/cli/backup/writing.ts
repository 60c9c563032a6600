/**
 * Writes a backup from a node to a file or to standard output.
 *
 * Invariant: the file gets its name only when it is complete and durable. Until then it is called `FILE.part`.
 */
import { once } from 'node:events';
import { type FileHandle, open, rename, rm } from 'node:fs/promises';
import { get, type IncomingMessage } from 'node:http';
import { get as getSecure } from 'node:https';
import { dirname } from 'node:path';
import { asError, QuoinError } from '../../base/errors.js';
import { parseProblemResponse } from '../../client/transport/http-errors.js';
import { type Login, loginHeaders } from '../../client/transport/login.js';
import { httpScheme } from '../../client/transport/tls.js';
import { syncDirectory } from '../../env/real/sync-directory.js';
import { findSystemError } from '../../env/system-errors.js';
import { readBackup } from '../../services/backup/format.js';
import type { CliIo, Output } from '../io.js';
import { TransferProgress } from './progress.js';
import { BackupCounter, type BackupSummary } from './reading.js';

/** A node sends data continuously, so one that is silent for this long is considered gone. */
const IDLE_TIMEOUT_MS = 60_000;

async function readBody(response: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of response) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

export interface BackupQuery {
  /** Address of a node's HTTP server. */
  readonly address: string;
  readonly login: Login;
  readonly buckets: readonly string[];
  /** If set, the backup keeps following the cluster and records a restorable moment at this interval. */
  readonly everyMs?: number;
}

/** Yields the bytes of a backup from a node. */
export async function* requestBackup({
  address,
  login,
  buckets,
  everyMs,
}: BackupQuery): AsyncGenerator<Buffer, void, undefined> {
  const query = new URLSearchParams(buckets.map((name): [string, string] => ['bucket', name]));
  if (everyMs !== undefined) query.set('every', `${everyMs}ms`);
  const { tls } = login;
  const url = `${httpScheme(tls)}://${address}/v1/backup${query.size === 0 ? '' : `?${query.toString()}`}`;
  const headers = loginHeaders(login);
  const request = tls === undefined ? get(url, { headers }) : getSecure(url, { headers, ...tls });
  request.setTimeout(IDLE_TIMEOUT_MS, () =>
    request.destroy(new Error(`no answer within ${IDLE_TIMEOUT_MS} ms`)),
  );
  try {
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    const { statusCode: status = 0, headers } = response;
    if (status !== 200) throw parseProblemResponse({ status, headers, body: await readBody(response) }, url);
    for await (const chunk of response) yield chunk as Buffer;
  } catch (error) {
    if (error instanceof QuoinError) throw error;
    throw new QuoinError('UNREACHABLE', `${url}: ${asError(error).message}`, { cause: error });
  } finally {
    request.destroy();
  }
}

type Write = (bytes: Buffer) => Promise<void>;

async function copyTo(
  write: Write,
  source: AsyncIterable<Buffer>,
  io: CliIo,
  isQuiet: boolean,
): Promise<BackupSummary> {
  const progress = new TransferProgress(io, isQuiet, 'backing up');
  async function* written(): AsyncGenerator<Buffer, void, undefined> {
    for await (const bytes of source) {
      await write(bytes);
      progress.sizeBytes += bytes.length;
      yield bytes;
    }
  }
  const counter = new BackupCounter();
  try {
    // The backup is verified while it is written.
    for await (const chunk of readBackup(written())) {
      counter.add(chunk);
      progress.keys = counter.totalKeys;
      if (chunk.kind === 'records') progress.show(chunk.doneShare);
    }
  } finally {
    progress.end();
  }
  return counter.summary();
}

/** Waits while the reader of the output is slow. */
function writeTo(output: Output): Write {
  return async (bytes) => {
    if (output.write(bytes) === false && 'once' in output)
      await once(output as NodeJS.WritableStream, 'drain');
  };
}

export function toFileError(file: string, error: unknown): QuoinError {
  if (error instanceof QuoinError) return error;
  const code = findSystemError(error)?.code ?? 'DISK_FAILED';
  const remedy = 'Choose a file in a directory that exists, is writable and has free space.';
  return new QuoinError(code, `${file}: ${asError(error).message}`, { cause: error, remedy });
}

export interface BackupJob extends BackupQuery {
  /** `-` is standard output. */
  readonly file: string;
  readonly isQuiet: boolean;
}

export async function writeBackup({ file, isQuiet, ...query }: BackupJob, io: CliIo): Promise<BackupSummary> {
  const source = requestBackup(query);
  if (file === '-') return await copyTo(writeTo(io.stdout), source, io, isQuiet);
  const partial = `${file}.part`;
  let handle: FileHandle | undefined;
  const stopRequested = new AbortController();
  const forgetSignals = io.onStop(() => stopRequested.abort());
  try {
    handle = await open(partial, 'w');
    const opened = handle;
    const write: Write = async (bytes) => {
      if (stopRequested.signal.aborted)
        throw new QuoinError('BACKUP_FAILED', 'the backup was stopped; there is no file');
      await opened.appendFile(bytes);
    };
    const summary = await copyTo(write, source, io, isQuiet);
    await handle.sync();
    await handle.close();
    handle = undefined;
    await rename(partial, file);
    await syncDirectory(dirname(file));
    return summary;
  } catch (error) {
    await handle?.close();
    await rm(partial, { force: true });
    throw toFileError(file, error);
  } finally {
    forgetSignals();
  }
}
