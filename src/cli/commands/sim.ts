/** `quoin sim`: passes its arguments to the simulator, which is loaded only when this command runs. */
import type { Command } from 'commander';
import type { CliContext } from '../io.js';
import { loadTool } from '../load-tool.js';

const OPTIONS = `
Options:
  --product           short runs of what users get by default: one, three or five nodes with Raft buckets
  --design <name>     short runs of one design: product, eventual, mencius, primary, shards, ring
  --preset <name>     short runs of a preset as shipped: practical, memory, simple, mencius or chord
  --seed <seed>       seed of the run, or of the first of several (default 1)
  --steps <count>     events in each run (default 100000; a short run draws them)
  --nodes <count>     nodes in the cluster (default 5; a short run draws them)
  --topology <name>   managed (default); static: shards with primaries; chord: a ring with eventual buckets alone
  --updates           update nodes to a newer release, and roll them back
  --snapshots         short runs with faults during snapshots and slot migrations
  --slips             short runs in which an operator makes a mistake and undoes it
  --slip <name>       only this one: empty-disks, swapped-directories, foreign-directory, edited-file, restore, first-disk,
                      wrong-secret
  --seeds <count>     number of runs, counting up from --seed
  --minutes <number>  count up from --seed, and start no run after this time; 0.5 is 30 seconds
  --mutation <name>   plant a bug that the simulator must catch; 'list' names them
  --json              print one line of JSON for each run
  -h, --help          display help for command

Several runs end with a table of how often each feature met each fault.
Exit code 1 on a violation, with the command that replays it.

Examples:
  $ quoin sim --seed 7 --steps 200000
  $ quoin sim --product --seeds 20 --json`;

export function addSimCommand(program: Command, context: CliContext): void {
  program
    .command('sim')
    .description('simulate a cluster with faults, from a seed, and check its guarantees')
    .usage('[options]')
    .argument('[options...]')
    .allowUnknownOption()
    .configureHelp({ visibleArguments: () => [], visibleOptions: () => [] })
    .addHelpText('after', OPTIONS)
    .action(async (args: string[]) => {
      const { runSimCommand } = await loadTool('sim');
      context.exitCode = await runSimCommand(args);
    });
}
