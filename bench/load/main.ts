/** `quoin bench`: the load generator's command. The CLI prints errors thrown here like any other error. */
import { QuoinError } from '../../src/base/errors.js';
import { fill, type Progress } from './fill.js';
import { type LoadResult, runLoad, type SecondFigures } from './generator.js';
import { runOnMachines } from './machines.js';
import { LOAD_USAGE, type LoadCommand, parseLoadOptions, UsageError } from './options.js';
import type { Latencies } from './statistics.js';
import { runSupervised } from './supervised.js';

const milliseconds = (value: number): string => value.toFixed(3);

function describeLatencies({ mean, p50, p90, p99, p999, max }: Latencies): string {
  const named = { mean, p50, p90, p99, 'p99.9': p999, max };
  return Object.entries(named)
    .map(([name, value]) => `${name} ${milliseconds(value)}`)
    .join('  ');
}

function describeLoad(command: LoadCommand): string {
  const { clients, on, ratePerSecond, pipeline, valueBytes, keys, ycsb, mix, readRatio } = command;
  const machines = on.length === 0 ? '' : ` on each of ${on.length} machines`;
  const shape = ratePerSecond > 0 ? `open loop at ${ratePerSecond}/s` : `pipeline ${pipeline}`;
  const workloadText =
    ycsb === undefined ? `${Math.round(readRatio * 100)} % reads` : `YCSB workload ${ycsb.toUpperCase()}`;
  const distribution = mix?.distribution === 'uniform' ? '' : `, ${mix?.distribution}`;
  return `${clients} clients${machines}, ${shape}, ${workloadText}, ${valueBytes}-byte values, ${keys} keys${distribution}`;
}

function report(command: LoadCommand, result: LoadResult): string {
  const { operations, latencyMs, ratePerSecond, requests, seconds, errors } = result;
  const lines = [
    describeLoad(command),
    `${Math.round(ratePerSecond)} requests/s  (${requests} in ${seconds.toFixed(2)} s, ${errors} errors)`,
    `latency ms  ${describeLatencies(latencyMs)}`,
  ];
  const kinds = Object.entries(operations);
  if (kinds.length > 1)
    for (const [kind, figures] of kinds)
      lines.push(
        `  ${kind}: ${figures.requests} requests, ${figures.errors} errors, ${describeLatencies(figures.latencyMs)}`,
      );
  if (result.served !== undefined) lines.push(`the nodes have served ${result.served} commands meanwhile`);
  if (result.processorMicros !== undefined)
    lines.push(`they have used ${result.processorMicros.toFixed(1)} µs of processor time for each request`);
  if (operations.scan !== undefined)
    lines.push('Scans are unordered: they give keys, without values, in the order of their hashes.');
  return lines.join('\n');
}

function describeSecond({
  second,
  requests,
  errors,
  latencyMs: { p50, p99, p999, max },
}: SecondFigures): string {
  const latencies = `p50 ${milliseconds(p50)}  p99 ${milliseconds(p99)}  p99.9 ${milliseconds(p999)}  max ${milliseconds(max)}`;
  return `${String(second).padStart(4)} s  ${String(requests).padStart(7)} requests  ${errors} errors  ${latencies}`;
}

/** Returns the exit code: 1 when any request was answered with an error. Throws USAGE, or what kept the load from being run. */
export async function runLoadCommand(args: readonly string[]): Promise<number> {
  let command: LoadCommand | undefined;
  try {
    command = parseLoadOptions(args);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    throw new QuoinError('USAGE', error.message, { cause: error, remedy: 'See quoin bench --help.' });
  }
  if (command === undefined) {
    process.stdout.write(`${LOAD_USAGE}\n`);
    return 0;
  }
  if (command.isSupervised) return await runSupervised(command);
  const { json } = command;
  const say = (text: string): void => {
    if (!json) process.stderr.write(`${text}\n`);
  };
  const progress = { say, onSecond: (figures: SecondFigures) => say(describeSecond(figures)) };
  const result =
    command.on.length > 0 ? await runOnMachines(command, progress) : await run(command, progress);
  process.stdout.write(`${json ? JSON.stringify(result) : report(command, result)}\n`);
  return result.errors === 0 ? 0 : 1;
}

async function run(command: LoadCommand, progress: Progress): Promise<LoadResult> {
  if (command.fills) await fill(command, progress);
  return await runLoad(command, progress);
}
