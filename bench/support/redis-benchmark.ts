/** Runs redis-benchmark and parses its results. */
import type { Sample, Workload } from '../systems/system.js';
import { HOT_KEY, loadLimiterScript } from './limiter-script.js';
import { runProcess } from './processes.js';

/**
 * Returns the arguments for a workload, without the program's name. `command`: the arguments of a command that redis-benchmark
 * does not have.
 */
export function redisBenchmarkArgs(
  port: number,
  workload: Workload,
  command: readonly string[] = [],
): string[] {
  return [
    ...['-p', String(port), ...(command.length > 0 ? [] : ['-t', workload.operation])],
    ...['-c', String(workload.clients), '-n', String(workload.requests)],
    ...['-r', String(workload.keys), '-d', String(workload.valueBytes)],
    ...(workload.pipeline > 1 ? ['-P', String(workload.pipeline)] : []),
    ...(workload.mode === 'routed' ? ['--cluster'] : []),
    '--csv',
    ...command,
  ];
}

/** redis-benchmark puts a number and, in cluster mode, the hash tag of a slot into the key. */
function formatKey({ keys, mode }: Workload): string {
  if (keys === 1) return HOT_KEY;
  return mode === 'routed' ? 'limit:{tag}:__rand_int__' : 'limit:__rand_int__';
}

/** Parses the CSV output: a line with headings, and one line for each test. In cluster mode there is other text around them. */
export function parseRedisBenchmark(csv: string): Sample {
  const lines = csv.split(/\r?\n/);
  const headerIndex = lines.findIndex((line) => line.startsWith('"test","rps"'));
  const names = lines[headerIndex]?.split(',').map((cell) => cell.replaceAll('"', ''));
  const row = lines
    .slice(headerIndex + 1)
    .find((line) => /^"[^"]+","[0-9.]+"/.test(line))
    ?.split(',')
    .map((cell) => Number(cell.replaceAll('"', '')));
  if (headerIndex < 0 || names === undefined || row === undefined)
    throw new Error(`redis-benchmark printed no figures:\n${csv}`);
  const column = (name: string): number => row[names.indexOf(name)] ?? Number.NaN;
  return {
    ratePerSecond: column('rps'),
    p50Ms: column('p50_latency_ms'),
    p99Ms: column('p99_latency_ms'),
  };
}

export async function redisBenchmark(port: number, workload: Workload): Promise<Sample> {
  const command = workload.operation === 'script' ? (await loadLimiterScript(port))(formatKey(workload)) : [];
  const args = redisBenchmarkArgs(port, workload, command);
  return parseRedisBenchmark(await runProcess('redis-benchmark', args));
}
