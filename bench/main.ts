/**
 * Benchmarks on the command line. `quoin bench` is the load generator for a running cluster. `quoin bench compare`, which `npm
 * run bench` calls, starts Quoin and its competitors itself and measures them side by side.
 */
import { runCompareCommand } from './compare/main.js';
import { runLoadCommand } from './load/main.js';
import { isForOneNode, runNodeLoad } from './shards/main.js';

/** `scripts/run.mjs` installs these packages first. */
export { listComparePackages } from './compare/main.js';

/** Returns the exit code. */
export async function runBenchCommand(args: string[]): Promise<number> {
  if (args[0] === 'compare') return await runCompareCommand(args.slice(1));
  return isForOneNode(args) ? await runNodeLoad(args) : await runLoadCommand(args);
}
