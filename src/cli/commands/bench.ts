/** `quoin bench`: passes its arguments to the load generator, which is loaded only when this command runs. */
import type { Command } from 'commander';
import type { CliContext } from '../io.js';
import { loadTool } from '../load-tool.js';

const OPTIONS = `
Options:
  --url <urls>            nodes to load, redis://host:port, separated by commas (or QUOIN_URL)
  --route <nodes>         leaders or members: each client connects to such nodes of one group and uses only its keys
  --bucket <name>         bucket to use
  --clients <count>       connections (default 50)
  --pipeline <count>      requests that each client has in flight (default 1)
  --requests <count>      total requests (default 100000)
  --keys <count>          size of the key space (default 100000)
  --value-bytes <bytes>   size of a value (default 64)
  --read-ratio <share>    share of reads, 0 to 1 (default 0.5)
  --ycsb <letter>         a workload of YCSB, a to f: writes all keys first; values have 1000 bytes
  --skip-fill             do not write the keys of --ycsb first
  --distribution <name>   key distribution: uniform, zipf (some far more often) or latest
  --duration <time>       how long, as in 60s, instead of --requests; nodes may restart during the run
  --rate <count>          open loop: requests per second, sent without waiting for replies
  --seed <seed>           seed of the choice of keys
  --json                  print one line of JSON
  -h, --help              display help for command
  --on <addresses>        supervisors, host:port with commas: starts a node on the machine of each, loads them from there
                          for --duration (default 10s), and removes them; see 'quoin supervisor --help'
  --user <name>           user of the supervisors, with the password in QUOIN_PASSWORD
  --ca <file>             their CA certificate, if they use TLS (or QUOIN_CA)
  --base-port <port>      Redis port of the first node that --on starts (default 7001)

Or one node over HTTP, with averages and rates:
  --address <address>     HTTP address of the node, host:port
  --iterations <count>    writes of random keys by each worker (default 1000)
  --read-iterations <count>  reads after them (default: as many)
  --concurrency <count>   workers, each with one request at a time (default 1)

'quoin bench compare' measures side by side with other stores; see its own --help.

Examples:
  $ quoin bench --clients 64 --requests 100000
  $ quoin bench --pipeline 16 --read-ratio 0.9 --json
  $ quoin bench --ycsb a --duration 60s --rate 5000
  $ quoin bench --address 127.0.0.1:8001 --iterations 250 --concurrency 4`;

export function addBenchCommand(program: Command, context: CliContext): void {
  program
    .command('bench')
    .description('load a cluster and print throughput and latency')
    .usage('[options]')
    .argument('[options...]')
    .allowUnknownOption()
    .passThroughOptions()
    .configureHelp({ visibleArguments: () => [], visibleOptions: () => [] })
    .addHelpText('after', OPTIONS)
    .action(async (args: string[]) => {
      const { runBenchCommand } = await loadTool('bench');
      context.exitCode = await runBenchCommand(args);
    });
}
