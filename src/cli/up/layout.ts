/**
 * Decides the ports and files of a local cluster before anything is started.
 *
 *   DIR/cluster.json   options of the cluster, and the nodes added and removed since (`roster.ts`)
 *   DIR/n1.yaml        the node's configuration, written again by each `up` (`generated-file.ts`)
 *   DIR/n1.log         its log
 *   DIR/n1.restart     a request to start it again (`restart-request.ts`)
 *   DIR/shards.yaml    the shards of a sharded store (`sharded.ts`)
 *   DIR/cluster.secret what the nodes prove to each other, without `--tls` (`embed/cluster-files/secret-file.ts`)
 *   DIR/ca.crt, ...    certificates and a login, with `--tls` (`secured.ts`)
 *   DIR/up.json        the `quoin up` that runs it (`state.ts`)
 *   DIR/LOCK           held by `quoin restart`
 *   DIR/up.log         output of `quoin up` when it runs in the background
 *   DIR/n1/            the node's data
 *
 * Nodes `n1`... store and coordinate. Nodes `c1`..., which follow them, only coordinate, and nodes `l1`... only keep logs. The
 * proxy keeps no files.
 */

import { existsSync, mkdtempSync, readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { stringify } from 'yaml';
import { QuoinError } from '../../base/errors.js';
import type { NodeRole } from '../../cluster/map.js';
import { parseConfiguration } from '../../config/index.js';
import { makeSecretFile, SECRET_FILE } from '../../embed/cluster-files/secret-file.js';
import { makeIgnoredDirectory } from '../../env/real/git-ignore.js';
import { writeDurableFile } from '../../env/real/permissions.js';
import { findSystemError } from '../../env/system-errors.js';
import { listShardNodes, type ShardDescription } from '../../topology/static/shards.js';
import { quoteForShell, shortPath } from '../io.js';
import { Drafts } from '../shards/drafts.js';
import { escapePath } from '../start/paths.js';
import { AUTHORITY_FILE, DEFAULT_RESP_PORT } from '../start/secure-node.js';
import { addGeneratedHeader, readEditedFile, toEditedPath } from './generated-file.js';
import { getPreset } from './presets.js';
import {
  type Addition,
  changeRoster,
  formatRoster,
  modeOfConfiguration,
  modeOfRoster,
  type Roster,
  readRoster,
  rosterPath,
  withAdded,
  withSet,
} from './roster.js';
import { makeSecurity, securitySection, writeCertificate } from './secured.js';
import { formatLocalShardFile, pairedShards, SHARD_FILE } from './sharded.js';

export interface LayoutOptions {
  /** Number of storage nodes. Defaults to that of the preset. */
  readonly nodes?: number;
  readonly dir: string;
  readonly preset: string;
  readonly basePort: number;
  /** Number of nodes that only coordinate. Defaults to that of the preset. */
  readonly coordinators?: number;
  /** Nodes that only keep logs. */
  readonly logNodes?: number;
  readonly ephemeral?: boolean;
  /** Whether connections are encrypted and there is an administrator. Defaults to the directory's setting, or else false. */
  readonly tls?: boolean;
  readonly set?: readonly string[];
}

export interface NodeLayout {
  readonly id: string;
  readonly roles: readonly NodeRole[];
  readonly spare: boolean;
  readonly resp: string;
  readonly http: string;
  readonly grpc: string;
  /** The data directory. */
  readonly dir: string;
  readonly configurationPath: string;
  readonly logPath: string;
  /** Path of the authority's certificate. Absent: the node's connections are not encrypted. */
  readonly ca?: string;
}

export interface LocalLayout {
  readonly dir: string;
  readonly nodes: readonly NodeLayout[];
  /** Address of the proxy, for presets that have one. */
  readonly proxy: string | undefined;
  /** Absent: the store has no shards. */
  readonly shards?: readonly ShardDescription[];
}

/** File in the cluster's directory with the output of a `quoin up` in the background. */
export const UP_LOG = 'up.log';

const HOST = '127.0.0.1';
const STORING: readonly NodeRole[] = ['storage', 'coordinator'];
const HTTP_OFFSET = 1000;
const GRPC_OFFSET = 2000;
/** Places the proxy just below the nodes' HTTP ports, by default at 8000. */
const PROXY_OFFSET = 999;
const MAX_PORT = 65535;
/** The range that `--base-port` accepts. */
export const BASE_PORTS = { min: 1024, max: 63_000 };
export const DEFAULT_PRESET = 'practical';

/** Options as given to `quoin up`. The directory or the defaults supply the missing ones. */
export type GivenOptions = Omit<LayoutOptions, 'preset' | 'basePort'> &
  Partial<Pick<LayoutOptions, 'preset' | 'basePort'>>;

/** Completes the options with those that the directory was made with. */
export function completeOptions<Given extends GivenOptions>(
  given: Given,
): Given & Pick<LayoutOptions, 'preset' | 'basePort'> {
  const defaults = { preset: DEFAULT_PRESET, basePort: DEFAULT_RESP_PORT };
  if (given.ephemeral === true || !existsSync(rosterPath(given.dir))) return { ...defaults, ...given };
  try {
    const { nodes, basePort, preset, coordinators, logNodes, set } = readRoster(given.dir);
    // The node counts stored in the directory apply only to its preset. `checkRoster` rejects a different preset.
    if (given.preset !== undefined && given.preset !== preset) return { ...defaults, ...given };
    const made = { nodes, basePort, preset, coordinators, logNodes };
    return { ...made, ...given, set: withSet(set, given.set) };
  } catch {
    // `checkRoster` reports the problem.
    return { ...defaults, ...given };
  }
}

function coordinatorCount(options: LayoutOptions): number {
  return options.coordinators ?? getPreset(options.preset).coordinators;
}

/** Returns the cluster that a directory was made for. Throws NOT_FOUND when it was made for none. */
export function readLocalLayout(dir: string): LocalLayout {
  const path = resolve(dir);
  let roster: Roster;
  try {
    roster = readRoster(path);
  } catch (cause) {
    throw new QuoinError('NOT_FOUND', `no local cluster in ${path}`, {
      cause,
      remedy: 'Start one with `quoin up`, or name its directory with --dir.',
    });
  }
  return toLayout(path, roster);
}

function toLayout(dir: string, roster: Roster): LocalLayout {
  const { shards } = roster;
  return {
    ...{ dir, nodes: listNodeLayouts(dir, roster), proxy: proxyAddress(roster) },
    ...(shards === undefined ? {} : { shards }),
  };
}

/** Returns the roster that these options describe, with the changes that the cluster in the directory has seen since. */
function buildRoster(options: LayoutOptions): Roster {
  const { basePort, preset, dir, ephemeral, logNodes = 0, tls: hasTls = false } = options;
  const coordinators = coordinatorCount(options);
  const { isSharded = false, nodes: usual } = getPreset(preset);
  const { nodes = usual } = options;
  if (isSharded && coordinators + logNodes > 0)
    throw new QuoinError(
      'USAGE',
      `--preset ${preset}: each node keeps a shard; leave out ${logNodes > 0 ? '--log-nodes' : '--coordinators'}`,
    );
  const shards = isSharded ? { shards: pairedShards(nodes, httpAt(basePort)) } : {};
  const tls = hasTls ? { tls: {} } : {};
  const set = options.set === undefined || options.set.length === 0 ? {} : { set: options.set };
  const wanted = {
    nodes,
    basePort,
    preset,
    coordinators,
    logNodes,
    added: [],
    removed: [],
    ...shards,
    ...tls,
    ...set,
  };
  if (ephemeral === true || !existsSync(rosterPath(dir))) return wanted;
  try {
    const { added, removed, shards: currentShards, tls: currentTls } = readRoster(dir);
    return {
      ...{ ...wanted, added, removed },
      ...(isSharded && currentShards !== undefined ? { shards: currentShards } : {}),
      ...(currentTls === undefined ? {} : { tls: currentTls }),
    };
  } catch {
    // `checkRoster` reports the problem.
    return wanted;
  }
}

/** Returns a command that makes the requested cluster in another directory. */
function otherCluster(dir: string, flag: string, value: string | number): string {
  return `quoin up ${flag} ${value} --dir ${quoteForShell(`${shortPath(dir)}-${value}`)}`;
}

/** Returns the roster of the directory, which is written when there is none yet. */
async function checkRoster(dir: string, wanted: Roster, overrides: readonly string[]): Promise<Roster> {
  const path = rosterPath(dir);
  if (!existsSync(path)) {
    const otherFiles = readdirSync(dir).filter((name) => !name.startsWith('.') && name !== UP_LOG);
    if (otherFiles.length > 0)
      throw new QuoinError(
        'FOREIGN_DIRECTORY',
        `--dir ${dir} holds other files (${otherFiles.slice(0, 3).join(', ')}) and was not made by quoin up`,
      );
    const roster = wanted.tls === undefined ? wanted : await addSecurity(dir, wanted, overrides);
    writeDurableFile(path, formatRoster(roster), { mode: modeOfRoster(roster) });
    return roster;
  }
  let found: Roster;
  try {
    found = readRoster(dir);
  } catch (cause) {
    throw new QuoinError('FOREIGN_DIRECTORY', `${path} is damaged`, { cause });
  }
  // The number of nodes depends on the preset unless it is given, so the preset is compared first.
  for (const [key, flag] of [
    ['preset', '--preset'],
    ['nodes', '--nodes'],
    ['basePort', '--base-port'],
    ['coordinators', '--coordinators'],
    ['logNodes', '--log-nodes'],
  ] as const)
    if (found[key] !== wanted[key])
      throw new QuoinError(
        'WRONG_CLUSTER',
        `--dir ${dir} was made with ${flag} ${found[key]}, not ${wanted[key]}`,
        {
          remedy: `Leave ${flag} out to start that cluster, or make another one: ${otherCluster(dir, flag, wanted[key])}`,
        },
      );
  if (wanted.tls !== undefined && found.tls === undefined)
    throw new QuoinError('WRONG_CLUSTER', `--dir ${dir} was made without --tls`, {
      remedy: 'Leave --tls out to start that cluster, or make another one in another --dir.',
    });
  const { set } = wanted;
  if (set === undefined || set.join('\n') === found.set?.join('\n')) return found;
  return await changeRoster(dir, async (before) => {
    const roster = { ...before, set };
    return { roster, result: roster };
  });
}

/** Makes the files that all nodes and their clients share, and returns the roster with the password. */
async function addSecurity(dir: string, roster: Roster, overrides: readonly string[]): Promise<Roster> {
  const nodes = listNodeLayouts(dir, roster);
  const { cluster } = parseConfiguration(configurationText(nodes[0]!, roster), 'n1.yaml', overrides);
  const clients = nodes.filter(({ roles }) => roles.includes('coordinator'));
  const passwordHash = await makeSecurity(
    dir,
    cluster.name,
    clients.map(({ resp }) => resp),
  );
  return { ...roster, tls: { passwordHash } };
}

export const httpAt =
  (basePort: number) =>
  (index: number): string =>
    `${HOST}:${basePort + HTTP_OFFSET + index}`;

function getNodePaths(
  dir: string,
  id: string,
  { tls }: Pick<Roster, 'tls'>,
): Pick<NodeLayout, 'dir' | 'configurationPath' | 'logPath' | 'ca'> {
  return {
    ...(tls === undefined ? {} : { ca: join(dir, AUTHORITY_FILE) }),
    dir: join(dir, id),
    configurationPath: join(dir, `${id}.yaml`),
    logPath: join(dir, `${id}.log`),
  };
}

/** The current nodes of the cluster, in the order of their ports. */
export function listNodeLayouts(dir: string, roster: Roster): NodeLayout[] {
  const { nodes: count, basePort, coordinators, logNodes, added, removed, shards } = roster;
  if (shards !== undefined)
    return listShardNodes(shards)
      .filter(({ id }) => !removed.includes(id))
      .map(({ id, resp, http, grpc }) => ({
        ...{ id, roles: STORING, spare: false, resp, http, grpc },
        ...getNodePaths(dir, id, roster),
      }));
  const layout = (id: string, index: number, roles: readonly NodeRole[], spare = false): NodeLayout => ({
    id,
    roles,
    spare,
    resp: `${HOST}:${basePort + index}`,
    http: httpAt(basePort)(index),
    grpc: `${HOST}:${basePort + GRPC_OFFSET + index}`,
    ...getNodePaths(dir, id, roster),
  });
  return [
    ...Array.from({ length: count }, (_, index) => layout(`n${index + 1}`, index, STORING)),
    ...Array.from({ length: coordinators }, (_, index) =>
      layout(`c${index + 1}`, count + index, ['coordinator']),
    ),
    ...Array.from({ length: logNodes }, (_, index) =>
      layout(`l${index + 1}`, count + coordinators + index, ['log']),
    ),
    ...added.map(({ id, index, spare, isLog }) =>
      layout(id, index, isLog === true ? ['log'] : STORING, spare),
    ),
  ].filter(({ id }) => !removed.includes(id));
}

function proxyAddress({ preset, basePort }: Pick<Roster, 'preset' | 'basePort'>): string | undefined {
  return getPreset(preset).proxy ? `${HOST}:${basePort + PROXY_OFFSET}` : undefined;
}

/**
 * Returns the addresses for `cluster.join`: those of all initial nodes, or, for a node that was added later, those of all other
 * nodes.
 */
function listJoinAddresses({ id, grpc }: NodeLayout, roster: Roster): string[] {
  const first = listNodeLayouts('.', { ...roster, added: [], removed: [] });
  const isFirst = first.some((node) => node.id === id);
  // If the only initial node lost its disk, it would start a new cluster of its own. Once there are other nodes, it therefore
  // joins them.
  if (isFirst && (first.length > 1 || roster.added.length === 0))
    return first.length === 1 ? [] : first.map((node) => node.grpc);
  return listNodeLayouts('.', roster)
    .map((node) => node.grpc)
    .filter((address) => address !== grpc);
}

/** Returns the section `security` of a node's configuration. */
function buildSecurityConfig({ id }: NodeLayout, roster: Roster): object {
  const { tls } = roster;
  if (tls === undefined) return {};
  return { security: securitySection(id, listNodeLayouts('.', roster)[0]?.id === id, tls.passwordHash) };
}

function configurationText(node: NodeLayout, roster: Roster): string {
  const { shards } = roster;
  if (shards !== undefined)
    return stringify({
      node: { id: node.id, dataDir: escapePath(node.dir) },
      cluster: { topology: 'static', shards },
      ...buildSecurityConfig(node, roster),
      log: { format: 'json' },
    });
  const { buckets, topology, databases } = getPreset(roster.preset);
  return stringify({
    node: {
      id: node.id,
      dataDir: escapePath(node.dir),
      roles: node.roles,
      ...(node.spare ? { spare: true } : {}),
    },
    listen: { resp: node.resp, http: node.http, grpc: node.grpc },
    advertise: HOST,
    // `stringify` leaves out the keys that are undefined.
    cluster: { topology, databases, join: listJoinAddresses(node, roster) },
    buckets,
    ...buildSecurityConfig(node, roster),
    log: { format: 'json' },
  });
}

/** Checks the values of `--set` before any file is written, so that a mistake is reported once and not by every node. */
function checkOverrides(roster: Roster, overrides: readonly string[]): void {
  for (const node of listNodeLayouts('.', roster))
    parseConfiguration(configurationText(node, roster), `${node.id}.yaml`, overrides);
}

/** Drafts the configurations of these nodes, a copy of each one that was edited, and the file with the shards. */
export function draftConfigurations(
  nodes: readonly NodeLayout[],
  roster: Roster,
  onEdited?: (path: string) => void,
): Drafts {
  const drafts = new Drafts();
  for (const node of nodes) {
    const path = node.configurationPath;
    const settings = configurationText(node, roster);
    const edited = readEditedFile(path, settings);
    if (edited !== undefined) {
      // An edit may have added a password.
      drafts.add(toEditedPath(path), edited, 0o600);
      onEdited?.(path);
    }
    drafts.add(path, addGeneratedHeader(settings), modeOfConfiguration(roster));
  }
  if (roster.shards !== undefined)
    drafts.add(join(dirname(nodes[0]!.configurationPath), SHARD_FILE), formatLocalShardFile(roster.shards));
  return drafts;
}

export function writeCertificates(nodes: readonly NodeLayout[], { tls }: Roster): void {
  if (tls !== undefined)
    for (const { id, configurationPath } of nodes) writeCertificate(dirname(configurationPath), id, HOST);
}

/** Returns every address that the cluster needs. */
export function listRequiredAddresses(options: LayoutOptions): string[] {
  const roster = buildRoster(options);
  const proxy = proxyAddress(roster);
  const nodes = listNodeLayouts('.', roster).flatMap(({ resp, http, grpc }) => [resp, http, grpc]);
  return proxy === undefined ? nodes : [...nodes, proxy];
}

/** Returns the number of consecutive ports that current and former nodes use. */
export function portsTaken({ nodes, coordinators, logNodes, added, shards = [] }: Roster): number {
  return Math.max(
    nodes + coordinators + logNodes,
    listShardNodes(shards).length,
    ...added.map(({ index }) => index + 1),
  );
}

export function checkPortRange(roster: Roster): void {
  const { basePort } = roster;
  const count = portsTaken(roster);
  if (basePort + GRPC_OFFSET + count - 1 > MAX_PORT)
    throw new QuoinError(
      'USAGE',
      `--base-port ${basePort}: the ports of ${count} nodes go beyond ${MAX_PORT}`,
    );
}

/** Throws when the options cannot be laid out. Changes nothing. */
export function checkLayout(options: LayoutOptions): void {
  const roster = buildRoster(options);
  checkPortRange(roster);
  checkOverrides(roster, options.set ?? []);
}

/** Writes the files of a cluster, after `checkLayout`. */
export async function prepareCluster(
  options: LayoutOptions,
  onEdited?: (path: string) => void,
): Promise<LocalLayout> {
  try {
    const dir = options.ephemeral === true ? mkdtempSync(join(tmpdir(), 'quoin-')) : resolve(options.dir);
    makeIgnoredDirectory(dir);
    const roster = await checkRoster(dir, buildRoster({ ...options, dir }), options.set ?? []);
    const layout = toLayout(dir, roster);
    if (roster.tls === undefined) makeSecretFile(join(dir, SECRET_FILE));
    writeCertificates(layout.nodes, roster);
    draftConfigurations(layout.nodes, roster, onEdited).commit();
    return layout;
  } catch (error) {
    if (error instanceof QuoinError) throw error;
    const reason = error instanceof Error ? error.message : String(error);
    const code = findSystemError(error)?.code ?? 'DISK_FAILED';
    throw new QuoinError(code, `--dir ${options.dir}: ${reason}`, { cause: error });
  }
}

/**
 * Adds nodes to the layout of a running cluster. The `quoin up` that runs it notices them and starts them. `check` receives the
 * new nodes before anything is written, and may throw.
 */
export async function addToLayout(
  dir: string,
  addition: Addition,
  check: (added: readonly NodeLayout[]) => Promise<void>,
): Promise<readonly NodeLayout[]> {
  const isNew = (before: Roster, { id }: NodeLayout): boolean => !before.added.some((node) => node.id === id);
  return await changeRoster(dir, async (before) => {
    if (before.shards !== undefined)
      throw new QuoinError('NOT_SUPPORTED', 'the nodes of a sharded store keep its shards', {
        remedy: 'Double the number of shards with `quoin cluster reshard`.',
      });
    const roster = withAdded(before, addition);
    checkPortRange(roster);
    const added = listNodeLayouts(dir, roster).filter(
      (node) => roster.added.some(({ id }) => id === node.id) && isNew(before, node),
    );
    await check(added);
    writeCertificates(added, roster);
    draftConfigurations(added, roster).commit();
    return { roster, result: added };
  });
}
