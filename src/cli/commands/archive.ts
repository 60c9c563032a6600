/** `quoin archive FOLDER`: follows a cluster, so that it can be restored to any moment. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import { asError, type ErrorCode, QuoinError } from '../../base/errors.js';
import { DEFAULT_EVERY_MS, removeExpiredFiles, writeArchiveFile } from '../backup/archive.js';
import { formatUtcTime } from '../backup/progress.js';
import { describeUnverified, listUnverifiedInUse } from '../backup/reading.js';
import { chooseKeepMs, DEFAULT_KEEP_MS } from '../backup/retention.js';
import { durationWithDefault, type NodeOptions, withCluster, withConnection } from '../connection.js';
import { type CliContext, type CliIo, printJson, printLine } from '../io.js';
import { collect } from './backup.js';

interface ArchiveOptions extends NodeOptions {
  readonly bucket?: readonly string[];
  readonly every: number;
  readonly renew: number;
  /** It is undefined unless the option was given. */
  readonly keep: number | undefined;
  readonly json?: boolean;
}

const PAUSE_MS = 1000;
/**
 * These errors end the command before its first moment, because its arguments are wrong then. Later it retries after every error,
 * so that a change of the users that is taken back does not end the archive.
 */
const START_ERRORS: ReadonlySet<ErrorCode> = new Set(['USAGE', 'NOT_AUTHENTICATED', 'NOT_PERMITTED']);

/**
 * An archive file that has its first moment and is still being written. `ended` resolves when the file is stopped, or with the
 * error that ended it.
 */
interface ActiveFile {
  readonly ended: Promise<Error | undefined>;
  readonly stop: AbortController;
}

async function startFile(folder: string, options: ArchiveOptions, io: CliIo): Promise<ActiveFile> {
  const { bucket: buckets = [], every: everyMs, json = false } = options;
  const stop = new AbortController();
  return await withCluster(
    options,
    io,
    ({ address, login }) =>
      new Promise<ActiveFile>((resolve, reject) => {
        const ended = writeArchiveFile({
          folder,
          query: { address, login, buckets, everyMs },
          signal: stop.signal,
          onFirstMoment: (atMs, summary) => {
            for (const bucket of listUnverifiedInUse(summary))
              printLine(io.stderr, `warning: ${describeUnverified(bucket)}`);
            if (json) printJson(io, { whole: new Date(atMs).toISOString(), unverified: summary.unverified });
            else printLine(io.stdout, `can be restored as of any moment from ${formatUtcTime(atMs)} on`);
            resolve({ ended, stop });
          },
        }).then(
          () => undefined,
          (error: unknown) => asError(error),
        );
        // Has an effect only if the file ends before it is complete.
        void ended.then((error) => reject(error ?? new Error('stopped')));
      }),
  );
}

async function archive(
  folder: string,
  options: ArchiveOptions,
  io: CliIo,
  stopped: AbortSignal,
): Promise<void> {
  const whenStopped = new Promise<'stopped'>((resolve) => {
    stopped.addEventListener('abort', () => resolve('stopped'));
  });
  let current: ActiveFile | undefined;
  let hasStarted = false;
  while (!stopped.aborted) {
    const starting = startFile(folder, options, io);
    const next = await Promise.race([starting, whenStopped]).catch(asError);
    if (next === 'stopped') {
      starting.then(({ stop }) => stop.abort()).catch(() => undefined);
      break;
    }
    if (next instanceof Error) {
      if (!hasStarted && next instanceof QuoinError && START_ERRORS.has(next.code)) throw next;
      printLine(io.stderr, `cannot follow the cluster: ${next.message}; trying again`);
      await Promise.race([delay(PAUSE_MS), whenStopped]);
      continue;
    }
    // The previous file was continued until this one was complete.
    current?.stop.abort();
    current = next;
    hasStarted = true;
    await removeExpiredFiles(folder, chooseKeepMs(folder, options.keep));
    const renewal = new AbortController();
    const due = delay(Math.min(options.renew, 2 ** 31 - 1), undefined, { signal: renewal.signal }).catch(
      () => undefined,
    );
    const ended = await Promise.race([next.ended, due, whenStopped]);
    renewal.abort();
    if (ended instanceof Error) {
      printLine(io.stderr, `${ended.message}; beginning a new file`);
      current = undefined;
    }
  }
  current?.stop.abort();
  await current?.ended;
}

export function addArchiveCommand(program: Command, { io }: CliContext): void {
  withConnection(program.command('archive'))
    .description('back up a running cluster continuously, for point-in-time restore')
    .argument('<folder>', 'archive folder, created if missing')
    .option('--bucket <name>', 'only this bucket; can be given several times', collect)
    .addOption(durationWithDefault('--every <duration>', 'interval between restore points', DEFAULT_EVERY_MS))
    .addOption(durationWithDefault('--renew <duration>', 'begin a new full copy after this time', 86_400_000))
    .addOption(durationWithDefault('--keep <duration>', 'how long to keep restore points', DEFAULT_KEEP_MS))
    .option('--json', 'print JSON objects')
    .addHelpText(
      'after',
      "\nRuns until it is stopped (Ctrl-C). Linearizable buckets are archived continuously; eventual ones only with each full copy.\n\nExamples:\n  $ quoin archive /backups/archive --keep 30d\n  $ quoin restore /backups/archive --at '2026-12-20 14:03:07' --bucket orders=orders-before",
    )
    .action(async (folder: string, options: ArchiveOptions, command: Command) => {
      const keep = command.getOptionValueSource('keep') === 'default' ? undefined : options.keep;
      const stopped = new AbortController();
      const forgetSignals = io.onStop(() => stopped.abort());
      try {
        await archive(folder, { ...options, keep }, io, stopped.signal);
      } finally {
        forgetSignals();
      }
    });
}
