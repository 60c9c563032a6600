/**
 * Derives the configurations of the nodes that `quoin start --processes` runs from one file.
 *
 * Invariants:
 * - the first process is the configured node, with its id, ports and directories, so a plain `quoin start` can grow into several;
 * - a node's id, ports and directories do not depend on the number of processes;
 * - further nodes join the cluster of the first one, so machines need not agree on their numbers of processes.
 */
import { existsSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { formatAddress, splitAddress } from '../../base/network/address.js';
import { parseProcessId, withProcessSuffix } from '../../base/process-ids.js';
import { KnownMap } from '../../cluster/known-map.js';
import type { ClusterMap, NodeDescription } from '../../cluster/map.js';
import type { NodeConfiguration } from '../../config/index.js';
import { toPeerAddress } from '../../embed/rejoin.js';
import { RealDisk } from '../../env/real/disk.js';

const MAX_PORT = 65_535;

export function parseProcessCount(text: string): number {
  const count = /^\d+$/.test(text) ? Number(text) : 0;
  if (count >= 1 && count <= LIMITS.maxNodes) return count;
  throw new QuoinError('USAGE', `--processes ${text}: must be a whole number from 1 to ${LIMITS.maxNodes}`);
}

function toProcessDirectory(directory: string, number: number): string {
  return number === 1 ? directory : withProcessSuffix(resolve(directory), number);
}

/** Port 0 stays, because the system then chooses a free port for each process. */
function toProcessAddress(address: string, number: number): string {
  const { host, port } = splitAddress(address);
  return port === 0 ? address : formatAddress(host, port + number - 1);
}

/** Returns the newest map that a process has stored. A damaged file counts as none, because the node repairs or reports it. */
function readStoredMap({ node }: NodeConfiguration, number: number): ClusterMap | undefined {
  try {
    return new KnownMap(new RealDisk(), toProcessDirectory(node.dataDir, number)).stored()?.newest;
  } catch {
    return undefined;
  }
}

/** Returns the members of the cluster according to the newest map that one of the first `count` processes has stored. */
function readStoredMembers(configuration: NodeConfiguration, count: number): readonly NodeDescription[] {
  const maps = Array.from({ length: count }, (_, index) => readStoredMap(configuration, index + 1) ?? []);
  return maps.flat().sort((left, right) => right.epoch - left.epoch)[0]?.nodes ?? [];
}

/** Returns `cluster.join` for the first process. Without contacts it would form a second cluster after losing its directory. */
function findFirstContacts(configuration: NodeConfiguration, count: number): readonly string[] {
  const { cluster, node } = configuration;
  if (cluster.join.length > 0 || readStoredMap(configuration, 1) !== undefined) return cluster.join;
  return readStoredMembers(configuration, count).flatMap(({ id, grpc }) => (id === node.id ? [] : grpc));
}

/** Returns whether the cluster consists of this machine's processes, as far as its configuration and its stored maps tell. */
export function isLoneMachine(configuration: NodeConfiguration, count: number): boolean {
  const { cluster, node } = configuration;
  const first = toPeerAddress(configuration);
  const own = Array.from({ length: count }, (_, index) => toProcessAddress(first, index + 1));
  return (
    cluster.join.every((address) => own.includes(address)) &&
    readStoredMembers(configuration, count).every(({ id }) => parseProcessId(id).configuredId === node.id)
  );
}

/** Returns the configuration of process `number` of `count`, counted from 1. */
export function deriveProcessConfiguration(
  configuration: NodeConfiguration,
  number: number,
  count: number,
): NodeConfiguration {
  const { node, listen, cluster, storage, security, sentinel } = configuration;
  // The configured id names the machine: it is unique in the cluster and, unlike a host name or an address, never changes.
  const zone = node.zone === '' ? node.id : node.zone;
  if (number === 1)
    return {
      ...configuration,
      node: { ...node, zone },
      cluster: { ...cluster, join: findFirstContacts(configuration, count) },
    };
  const { positions: _, ...sharedNode } = node;
  const { mirrorDir } = storage;
  const firstAddress = toPeerAddress(configuration);
  const isFounder = cluster.join.includes(toProcessAddress(firstAddress, number));
  return {
    ...configuration,
    node: {
      ...sharedNode,
      id: withProcessSuffix(node.id, number),
      dataDir: toProcessDirectory(node.dataDir, number),
      zone,
    },
    listen: {
      resp: toProcessAddress(listen.resp, number),
      http: toProcessAddress(listen.http, number),
      grpc: toProcessAddress(listen.grpc, number),
      ...(listen.sentinel === undefined ? {} : { sentinel: toProcessAddress(listen.sentinel, number) }),
    },
    sentinel: {
      ...sentinel,
      announce: sentinel.announce && toProcessAddress(sentinel.announce, number),
      announcePort: sentinel.announcePort && sentinel.announcePort + number - 1,
    },
    cluster: isFounder ? cluster : { ...cluster, join: [...new Set([firstAddress, ...cluster.join])] },
    storage:
      mirrorDir === undefined ? storage : { ...storage, mirrorDir: toProcessDirectory(mirrorDir, number) },
    slack: undefined,
    ...(security === undefined ? {} : { security: withoutAuthority(security) }),
  };
}

type SecuritySettings = NonNullable<NodeConfiguration['security']>;

/** Only the first process signs certificates, because two processes could both accept a join token that is valid once. */
function withoutAuthority(security: SecuritySettings): SecuritySettings {
  if (security.tls === undefined) return security;
  const { authority: _, ...tls } = security.tls;
  return { ...security, tls };
}

function checkPortRanges({ listen, slack }: NodeConfiguration, count: number): void {
  const ranges = [
    ...Object.entries(listen).map(([name, address]) => ({ key: `listen.${name}`, address, size: count })),
    ...(slack === undefined ? [] : [{ key: 'slack.listen', address: slack.listen, size: 1 }]),
  ]
    .map(({ key, address, size }) => ({ key, size, ...splitAddress(address) }))
    .filter(({ port }) => port !== 0);
  for (const { key, host, port, size } of ranges) {
    const last = port + size - 1;
    const overlapped = ranges.find((other) => other.host === host && other.port > port && other.port <= last);
    if (last <= MAX_PORT && overlapped === undefined) continue;
    const problem =
      overlapped === undefined ? `the last port is ${MAX_PORT}` : `${overlapped.key} has ${overlapped.port}`;
    throw new QuoinError(
      'USAGE',
      `--processes ${count}: ${key} needs the ports ${port} to ${last}, and ${problem}`,
      { remedy: 'Choose ports that leave one free for each process.' },
    );
  }
}

/** Rejects a mount point, because the directories beside it would silently be on another disk. */
function checkSameDisk(key: string, directory: string | undefined, count: number): void {
  if (directory === undefined || !existsSync(directory)) return;
  const path = resolve(directory);
  if (statSync(path).dev === statSync(dirname(path)).dev) return;
  for (let number = 2; number <= count; number++) {
    const sibling = toProcessDirectory(path, number);
    if (!existsSync(sibling))
      throw new QuoinError('USAGE', `--processes ${count}: ${sibling} would not be on the disk of ${path}`, {
        remedy: `Move the files into a directory within ${path} and name that in ${key}, or create ${sibling} yourself.`,
      });
  }
}

/** Throws USAGE unless `count` processes can run from this configuration. */
export function checkProcessSettings(configuration: NodeConfiguration, count: number): void {
  const { cluster, listen, node, storage, security } = configuration;
  if (cluster.topology !== 'managed')
    throw new QuoinError('USAGE', `--processes needs the topology managed, not ${cluster.topology}`, {
      remedy: 'Start each node with its own quoin start.',
    });
  if (count === 1) return;
  if (splitAddress(listen.grpc).port === 0)
    throw new QuoinError('USAGE', '--processes: listen.grpc needs a port other than 0');
  if (security?.tls !== undefined && security.tls.ca === undefined)
    throw new QuoinError('USAGE', '--processes: the nodes need security.tls.ca to recognize each other');
  checkPortRanges(configuration, count);
  checkSameDisk('node.dataDir', node.dataDir, count);
  checkSameDisk('storage.mirrorDir', storage.mirrorDir, count);
}

/** Throws USAGE if `count` processes would leave out members of the cluster that have run on this machine. */
export function checkNoProcessLeftOut(configuration: NodeConfiguration, count: number): void {
  const { id: ownId, dataDir } = configuration.node;
  // A node that has never had further processes need not read its map twice.
  if (count === 1 && !existsSync(toProcessDirectory(dataDir, 2))) return;
  const numbers = readStoredMembers(configuration, count)
    .map(({ id }) => parseProcessId(id))
    .filter(({ configuredId, number }) => configuredId === ownId && number > count)
    .map(({ number }) => number);
  if (numbers.length === 0) return;
  const ids = numbers.map((number) => withProcessSuffix(ownId, number));
  throw new QuoinError('USAGE', `this would leave members of the cluster stopped: ${ids.join(', ')}`, {
    remedy: `Start with --processes ${Math.max(...numbers)}. To run fewer, first remove each of them: quoin cluster remove ${ids[0]}.`,
  });
}
