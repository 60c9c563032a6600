/** Ends a test run with the times of its files, so that a test that becomes slow is noticed, and then with what has failed. */
import { readFileSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import type { Reporter, SerializedError, TestModule } from 'vitest/node';
import { choosePart, TEST_FILES } from '../../tiers.js';
import { IS_CAMPAIGN } from '../effort.js';
import { MissingToolsError, type ToolName } from '../tools.js';
import { formatBudgets, formatGrowth, type RecordedSeconds, updateRecord } from './time-budgets.js';

const FILES_SHOWN = process.env.CI === undefined ? 3 : Number.POSITIVE_INFINITY;

const MESSAGE_LENGTH = 2000;

const RECORD = new URL('../../processor-seconds.json', import.meta.url);

export const readRecordedSeconds = (): RecordedSeconds =>
  JSON.parse(readFileSync(RECORD, 'utf8')) as RecordedSeconds;

const formatSeconds = (seconds: number | undefined): string =>
  (seconds === undefined ? '-' : `${seconds.toFixed(1)} s`).padStart(10);

function formatTimes(modules: readonly TestModule[]): string {
  const lines = modules
    .map((module) => {
      const { collectDuration, duration } = module.diagnostic();
      return { module, seconds: (collectDuration + duration) / 1000 };
    })
    .sort((one, other) => other.seconds - one.seconds)
    .slice(0, FILES_SHOWN)
    .map(
      ({ module, seconds }) =>
        `${formatSeconds(seconds)} ${formatSeconds(module.meta().processorSeconds)}  ${module.relativeModuleId}`,
    );
  return lines.length === 0 ? '' : `Slowest files:\n   elapsed  processor\n${lines.join('\n')}\n\n`;
}

/** A campaign runs the files at other sizes, for which there is no budget. */
function compareTimes(modules: readonly TestModule[]): string {
  if (IS_CAMPAIGN) return '';
  const files = modules.flatMap((module) => {
    const seconds = module.meta().processorSeconds;
    return seconds === undefined
      ? []
      : [{ path: module.relativeModuleId, project: module.project.name, seconds }];
  });
  const recorded = readRecordedSeconds();
  if (process.env.QUOIN_RECORD_TIMES === '1') {
    const paths = TEST_FILES.map(({ path }) => path);
    writeFileSync(RECORD, `${JSON.stringify(updateRecord(files, recorded, paths), undefined, 2)}\n`);
  }
  return formatGrowth(files, recorded) + formatBudgets(files);
}

/** The runner counts the skipped tests of the files that it has run, but knows nothing of these files. */
function formatSkippedFiles(modules: readonly TestModule[]): string {
  const paths = new Set(modules.map(({ relativeModuleId }) => relativeModuleId));
  const parts = new Set([...paths].map(choosePart));
  const skipped = TEST_FILES.filter(({ path, part }) => parts.has(part) && !paths.has(path));
  // A run of chosen files skips nothing.
  if (skipped.length === 0 || skipped.some(({ project }) => !project.startsWith('campaign:'))) return '';
  return `Skipped files, which \`npm run test:release\` runs:\n${skipped.map(({ path }) => `  ${path}\n`).join('')}\n`;
}

function formatMissingTools(modules: readonly TestModule[]): string {
  // An error loses its class on the way from the worker, but keeps its fields.
  const errors = modules
    .flatMap((module) => module.errors())
    .filter(({ name }) => name === MissingToolsError.name);
  if (errors.length === 0) return '';
  const tools = new Set(errors.flatMap((error) => error.tools as readonly ToolName[]));
  const { message } = new MissingToolsError([...tools].sort());
  return `${errors.length} of ${modules.length} files did not run: ${message}\n\n`;
}

const formatFailure = (where: string, { message, stacks, actual }: SerializedError): string => {
  const frame = stacks?.[0] === undefined ? '' : ` (${basename(stacks[0].file)}:${stacks[0].line})`;
  // An assertion's message abbreviates the value, which is often the output of a program that has failed.
  const value = typeof actual === 'string' ? `  actual: ${actual.slice(0, MESSAGE_LENGTH)}\n` : '';
  return `FAILED ${where}${frame}\n  ${message.slice(0, MESSAGE_LENGTH)}\n${value}`;
};

/** The failures come last, because the viewers of long logs show their end. */
function formatFailures(modules: readonly TestModule[], unhandled: readonly SerializedError[]): string {
  const failures = modules.flatMap((module) => {
    const file = module.relativeModuleId;
    const hooks = [module, ...module.children.allSuites()].flatMap((suite) => suite.errors());
    const isUnfinished = module.state() === 'pending' || module.state() === 'queued';
    return [
      // The runner's own error for a worker that has exited does not name the file.
      ...(isUnfinished ? [`FAILED ${file}\n  the file did not run to its end\n`] : []),
      ...hooks.map((error) => formatFailure(file, error)),
      ...[...module.children.allTests('failed')].flatMap((test) =>
        (test.result().errors ?? []).map((error) => formatFailure(`${file} > ${test.fullName}`, error)),
      ),
    ];
  });
  return [...failures, ...unhandled.map((error) => formatFailure('outside of a test', error))].join('');
}

export class RunSummary implements Reporter {
  #total = 0;
  #ended = 0;

  onTestRunStart(files: readonly unknown[]): void {
    this.#total = files.length;
    this.#ended = 0;
  }

  /** A terminal shows the progress in one line. The log of CI gets a line for each file, so that it shows where a run has hung. */
  onTestModuleEnd(module: TestModule): void {
    const progress = `${++this.#ended} of ${this.#total} files`;
    if (process.env.CI !== undefined)
      process.stdout.write(`${progress}: ${module.relativeModuleId} ${module.state()}\n`);
    else if (process.stdout.isTTY) process.stdout.write(`${progress}\r`);
  }

  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly SerializedError[]): void {
    process.stdout.write(
      formatTimes(modules) +
        formatSkippedFiles(modules) +
        compareTimes(modules) +
        formatFailures(modules, unhandled) +
        formatMissingTools(modules),
    );
  }
}
