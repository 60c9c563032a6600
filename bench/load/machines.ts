/**
 * `quoin bench --on`: a cluster with one node on each machine, loaded from the same machines. Everything is removed at the end, also after
 * a failure.
 */
import { readFileSync } from 'node:fs';
import { asError, QuoinError } from '../../src/base/errors.js';
import { formatAddress } from '../../src/base/network/address.js';
import type { Login } from '../../src/client/transport/login.js';
import { fill, type Progress } from './fill.js';
import type { LoadResult } from './generator.js';
import { type ClusterNode, MachineCluster, type MachinesLoad } from './machine-cluster.js';
import type { LoadCommand } from './options.js';

const DEFAULT_DURATION_MS = 10_000;

/** Builds the credentials and TLS settings for the supervisors. */
export function supervisorLogin({ user: username = '', ca }: Pick<LoadCommand, 'user' | 'ca'>): Login {
  const password = process.env.QUOIN_PASSWORD ?? '';
  if (ca === undefined) return { username, password };
  try {
    return { username, password, tls: { ca: readFileSync(ca) } };
  } catch (cause) {
    throw new QuoinError('USAGE', `--ca: cannot read ${ca}: ${asError(cause).message}`, { cause });
  }
}

/** Formats the `--url` value of `quoin bench` for these nodes. */
export function formatUrls(nodes: readonly ClusterNode[]): string {
  return nodes.map(({ resp: { host, port } }) => `redis://${formatAddress(host, port)}`).join(',');
}

/** The options with which each machine loads the cluster. */
function optionsFor(command: LoadCommand, nodes: readonly ClusterNode[]): MachinesLoad['options'] {
  const { bucket, route, ycsb, readRatio, mix, ratePerSecond } = command;
  return {
    url: formatUrls(nodes),
    ...(bucket === undefined ? {} : { bucket }),
    ...(route === undefined ? {} : { route }),
    ...(ycsb === undefined ? { 'read-ratio': readRatio } : { ycsb, 'skip-fill': true as const }),
    distribution: mix?.distribution ?? 'uniform',
    pipeline: command.pipeline,
    keys: command.keys,
    'value-bytes': command.valueBytes,
    rate: Math.ceil(ratePerSecond / command.on.length),
    seed: command.seed,
  };
}

export async function runOnMachines(command: LoadCommand, progress: Progress): Promise<LoadResult> {
  const { on: supervisors, basePort, durationMs = DEFAULT_DURATION_MS } = command;
  const plans = supervisors.map((_, machine) => ({ machine }));
  const machines = { supervisors, basePort, login: supervisorLogin(command) };
  const cluster = new MachineCluster(machines, plans, progress.say);
  const stop = (): void => cluster.interrupt();
  process.once('SIGINT', stop);
  process.once('SIGTERM', stop);
  try {
    await cluster.start();
    const targets = cluster.nodes.map(({ resp }) => resp);
    if (command.fills) await fill({ ...command, targets, login: cluster.login }, progress);
    return await cluster.load({
      clients: command.clients * supervisors.length,
      options: optionsFor(command, cluster.nodes),
      durationMs,
      onSecond: progress.onSecond,
    });
  } finally {
    await cluster.stop();
    process.off('SIGINT', stop);
    process.off('SIGTERM', stop);
  }
}
