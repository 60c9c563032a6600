/** One Redis for the loads of `ranges` that Quoin serves from single nodes. */
import { freeBasePort } from '../support/ports.js';
import { callOnce } from '../support/redis-cli.js';
import { waitUntilServing } from '../support/single-node.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { startSingleRedis } from '../systems/redis.js';

export async function startQuietRedis(): Promise<{ readonly port: number; stop(): Promise<void> }> {
  const port = await freeBasePort([0]);
  const directory = temporaryDirectory('quoin-bench-redis-');
  const server = await startSingleRedis(directory.path, port);
  await waitUntilServing(port, server);
  // A rewrite of the append-only file would run in the background of later loads.
  await callOnce(port, 'CONFIG', 'SET', 'auto-aof-rewrite-percentage', '0');
  return { port, stop: () => server.stop('SIGKILL').then(() => directory.remove()) };
}
