/** `npm run bench`: runs the selected benchmarks in sequence, prints their tables and stores their results. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { UsageError } from '../load/options.js';
import type { SystemName } from '../systems/system.js';
import { COMPARE_USAGE, parseCompareOptions } from './options.js';
import { listMeasuredSystems, listPackages } from './packages.js';
import type { Part, Run } from './part.js';
import { PARTS } from './parts.js';
import { createResults, renderResults, storeResults } from './results.js';
import { measureThroughput } from './throughput.js';
import type { CompareOptions } from './types.js';

/** A file of each Debian package, which shows whether the package is installed. */
const PACKAGE_FILES: Readonly<Record<string, string>> = {
  'redis-tools': '/usr/bin/redis-benchmark',
  'redis-server': '/usr/bin/redis-server',
  'etcd-server': '/usr/bin/etcd',
  gcc: '/usr/bin/gcc',
  'golang-go': '/usr/bin/go',
  'golang-etcd-server-dev': '/usr/share/gocode/src/go.etcd.io/etcd/clientv3',
  'nats-server': '/usr/sbin/nats-server',
};

/** Returns an error message that lists the packages that are not installed, or undefined if all are. */
function describeMissing(packages: readonly string[]): string | undefined {
  const absent = packages.filter((one) => !existsSync(PACKAGE_FILES[one] ?? '/'));
  if (absent.length > 0) return `Debian packages missing: ${absent.join(' ')}`;
  if (!packages.includes('redis-server')) return undefined;
  // Valkey installs a link of that name, and its figures must not be reported as those of Redis.
  const version = String(spawnSync('redis-server', ['--version']).stdout);
  return version.startsWith('Valkey') ? 'the first redis-server on the PATH is Valkey' : undefined;
}

class Comparison implements Run {
  readonly options: CompareOptions;
  readonly #args: readonly string[];
  readonly #figures: Record<string, unknown> = {};
  readonly #missing: string[] = [];
  readonly #skipped: string[] = [];

  constructor(options: CompareOptions, args: readonly string[]) {
    const systems = new Set<SystemName>();
    for (const { name, packages } of listMeasuredSystems(options)) {
      const missing = describeMissing(packages);
      if (missing === undefined) systems.add(name);
      else this.#missing.push(`${name}: ${missing}`);
    }
    this.options = { ...options, systems };
    this.#args = args;
  }

  /** Returns the exit code: 1 when something that was asked for could not be measured. */
  async run(): Promise<number> {
    await this.attempt('throughput', async () => {
      this.keep(await measureThroughput(this));
    });
    const parts: readonly Part[] = PARTS;
    for (const part of parts)
      if (this.options.only.has(part.name))
        await this.attempt(part.name, async () => {
          const reason = part.findReasonToSkip?.(this.options);
          if (reason !== undefined) {
            this.#skipped.push(`${part.name}: skipped, because ${reason}`);
            return;
          }
          const missing = describeMissing(part.packages?.(this.options) ?? []);
          if (missing !== undefined) throw new Error(missing);
          this.say(`${part.name} ...`);
          this.keep({ [part.name]: await part.measure(this) });
        });
    const results = createResults(this.#args, this.#figures, [...this.#missing, ...this.#skipped]);
    const { format } = this.options;
    process.stdout.write(`${format === 'json' ? JSON.stringify(results) : renderResults(results, format)}\n`);
    return this.#missing.length === 0 ? 0 : 1;
  }

  readonly say = (line: string): void => {
    if (this.options.progress) process.stderr.write(`${line}\n`);
  };

  readonly attempt = async (what: string, work: () => Promise<void>): Promise<void> => {
    try {
      await work();
    } catch (error) {
      const reason = `${what}: ${error instanceof Error ? error.message : String(error)}`;
      this.#missing.push(reason);
      this.say(`failed: ${reason}`);
    }
  };

  readonly keep = (figures: Readonly<Record<string, unknown>>): void => {
    Object.assign(this.#figures, figures);
    const { results } = this.options;
    if (results !== undefined) storeResults(createResults(this.#args, figures, []), results);
  };
}

/** Returns the Debian packages for a run with these arguments. `--help` and wrong arguments need none. */
export function listComparePackages(args: readonly string[]): readonly string[] {
  try {
    const options = parseCompareOptions(args);
    return options === undefined ? [] : listPackages(options);
  } catch (error) {
    if (error instanceof UsageError) return [];
    throw error;
  }
}

export async function runCompareCommand(args: readonly string[]): Promise<number> {
  let options: CompareOptions | undefined;
  try {
    options = parseCompareOptions(args);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    process.stderr.write(`USAGE ${error.message}; see npm run bench -- --help\n`);
    return 2;
  }
  if (options === undefined) {
    process.stdout.write(`${COMPARE_USAGE}\n`);
    return 0;
  }
  return await new Comparison(options, args).run();
}
