/**
 * Loads the simulator or the benchmarks for their commands. They are programs of their own that are built on `src` and lie beside
 * it, in a checkout as in the package. So the command line finds them by path, as it does the script of a worker thread.
 */
import { sourceUrl } from '../base/source-folder.js';

/** Runs a tool with the arguments of its command, and resolves with the exit code. */
type RunTool = (args: string[]) => Promise<number>;

/** What `main.ts` exports in each of these folders. */
interface Tools {
  readonly bench: { readonly runBenchCommand: RunTool };
  readonly sim: { readonly runSimCommand: RunTool };
}

export async function loadTool<Name extends keyof Tools>(name: Name): Promise<Tools[Name]> {
  return (await import(sourceUrl(`../${name}/main.js`).href)) as Tools[Name];
}
