/** Loads of commands, sent by redis-benchmark. */
import { type Load, paceByCount } from '../compare/rounds.js';
import { runProcess } from '../support/processes.js';
import { parseRedisBenchmark } from '../support/redis-benchmark.js';

export const CLIENTS = 50;
/** redis-benchmark puts a number of twelve digits in its place. */
export const RANDOM = '__rand_int__';
/** The first run of a load has this many requests, and tells the rate. */
export const FIRST_REQUESTS = 1000;

export interface Commands {
  /** They are sent side by side, and share the clients and the requests. */
  readonly commands: readonly (readonly string[])[];
  /** Random numbers are below this one. */
  readonly range: number;
}

/** Returns the port for clients. It is looked up for each run, because the leader of a cluster may change. */
export type FindPort = () => Promise<number>;

/** Returns the requests a second. An error reply ends redis-benchmark, and so rejects. */
export async function sendCommands(
  port: number,
  { commands, range }: Commands,
  requests: number,
): Promise<number> {
  const [clients, each] = [CLIENTS, requests].map((count) => Math.ceil(count / commands.length));
  const options = `-p ${port} -c ${clients} -n ${each} -r ${range} --csv`.split(' ');
  const outputs = await Promise.all(
    commands.map((words) => runProcess('redis-benchmark', [...options, ...words])),
  );
  // The slowest command ends the load.
  return commands.length * Math.min(...outputs.map((output) => parseRedisBenchmark(output).ratePerSecond));
}

export function paceCommands(findPort: FindPort, commands: Commands): Load['run'] {
  return paceByCount(FIRST_REQUESTS, async (count) => await sendCommands(await findPort(), commands, count));
}
