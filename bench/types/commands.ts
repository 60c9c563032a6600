/** Loads of commands, sent by redis-benchmark. */
import { type Load, sizeRunsByRate } from '../compare/rounds.js';
import { runProcess } from '../support/processes.js';
import { parseRedisBenchmark } from '../support/redis-benchmark.js';

export const CLIENTS = 50;
/** redis-benchmark replaces this placeholder with a twelve-digit number. */
export const RANDOM = '__rand_int__';
/** Number of requests in a load's first run, which estimates the rate. */
export const FIRST_REQUESTS = 1000;

export interface Commands {
  /** The commands run concurrently and share the clients and the requests. */
  readonly commands: readonly (readonly string[])[];
  /** Exclusive upper bound of the random numbers. */
  readonly range: number;
  /** Default: `CLIENTS`. */
  readonly clients?: number;
  /** Requests in flight for each client. Default: 1. */
  readonly pipeline?: number;
}

/** Returns the port for clients. It is looked up for each run, because the leader of a cluster may change. */
export type FindPort = () => Promise<number>;

/** Returns the requests a second. An error reply ends redis-benchmark, and so rejects. */
export async function sendCommands(
  port: number,
  { commands, range, clients: allClients = CLIENTS, pipeline = 1 }: Commands,
  requests: number,
): Promise<number> {
  const [clients, each] = [allClients, requests].map((count) => Math.ceil(count / commands.length));
  const options = `-p ${port} -c ${clients} -n ${each} -r ${range} -P ${pipeline} --csv`.split(' ');
  const outputs = await Promise.all(
    commands.map((args) => runProcess('redis-benchmark', [...options, ...args])),
  );
  // The slowest command ends the load.
  return commands.length * Math.min(...outputs.map((output) => parseRedisBenchmark(output).ratePerSecond));
}

export function createCommandRunner(findPort: FindPort, commands: Commands): Load['run'] {
  return sizeRunsByRate(
    FIRST_REQUESTS,
    async (count) => await sendCommands(await findPort(), commands, count),
  );
}
