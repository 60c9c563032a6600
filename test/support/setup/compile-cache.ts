/**
 * Runs before the files with real nodes, and gives all their processes one compile cache, which saves about a
 * quarter of each start. A campaign starts its nodes without it, as users do.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import Module from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { QUOIN } from '../../../bench/support/checkout.js';
import { IS_CAMPAIGN } from '../effort.js';

const FILL_TIMEOUT_MS = 60_000;

/** A process writes the cache only at a clean exit, and most tests kill their nodes. */
async function fillCache(dataDirectory: string): Promise<void> {
  const listeners = ['resp', 'http', 'grpc'].map((server) => `listen.${server}=127.0.0.1:0`);
  const words = ['start', '--json', '--set', `node.dataDir=${dataDirectory}`, ...listeners];
  const node = fork(QUOIN, words, {
    execArgv: [],
    stdio: ['ignore', 'pipe', 'ignore', 'ipc'],
    timeout: FILL_TIMEOUT_MS,
  });
  // The node prints its addresses once it has started.
  node.stdout!.once('data', () => node.kill());
  await once(node, 'exit');
}

export async function setup(): Promise<(() => void) | undefined> {
  // Each project runs this function, and they share the cache of the first.
  if (IS_CAMPAIGN || !('enableCompileCache' in Module) || process.env.NODE_COMPILE_CACHE) return undefined;
  const directory = mkdtempSync(join(tmpdir(), 'quoin-compiled-'));
  process.env.NODE_COMPILE_CACHE = join(directory, 'cache');
  await fillCache(join(directory, 'data'));
  return () => rmSync(directory, { recursive: true, force: true, maxRetries: 20 });
}
