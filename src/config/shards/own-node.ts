/**
 * Derives the configuration of one node from the shards of a static store: its id, the addresses it listens on, and the other
 * nodes. The keys that set these in other topologies are not needed here, and must not contradict the shards.
 */

import { QuoinError } from '../../base/errors.js';
import { formatAddress, parseAddress, splitAddress } from '../../base/network/address.js';
import { findNearestWord } from '../../base/suggestion.js';
import { holdsReplication } from '../../topology/names.js';
import {
  listShardNodes,
  type ShardDescription,
  type ShardNode,
  validateShards,
} from '../../topology/static/shards.js';
import type { ConfigIssue } from '../issues.js';
import type { ConfigurationDocument } from '../schema.js';

/** Options of the command line that describe this node. In a static store they select a node of the file. */
export interface NodeSelection {
  readonly shard?: string | undefined;
  /**
   * The address of the replica, or `true` for the replica at `httpAddress` or the shard's only replica. Absent if this node is
   * the primary.
   */
  readonly replica?: string | true | undefined;
  readonly httpAddress?: string | undefined;
  /** The engine of the buckets that every cluster has and the file does not describe. */
  readonly engine?: string | undefined;
}

interface Outcome {
  readonly document: ConfigurationDocument;
  readonly issues: readonly ConfigIssue[];
}

const LISTENERS = ['resp', 'http', 'grpc'] as const;

function listed(names: readonly string[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;
}

function normal(option: string, text: string): string {
  const parsed = parseAddress(text);
  if (parsed === undefined) throw new QuoinError('USAGE', `${option} ${text}: must be an address host:port`);
  return formatAddress(parsed.host, parsed.port);
}

function selectReplica(
  shard: ShardDescription,
  replicas: readonly ShardNode[],
  choice: NodeSelection,
  fileName: string,
): ShardNode {
  const wanted = choice.replica === true ? choice.httpAddress : choice.replica;
  if (wanted === undefined && replicas.length === 1) return replicas[0]!;
  const has = replicas.length === 0 ? 'no replica' : `the replicas ${listed(shard.replicas)}`;
  if (wanted === undefined)
    throw new QuoinError(
      'USAGE',
      `--replica: must name one by its address; in ${fileName} ${shard.name} has ${has}`,
    );
  const address = normal(choice.replica === true ? '--http-address' : '--replica', wanted);
  const found = replicas.find(({ http }) => http === address);
  if (found === undefined)
    throw new QuoinError('USAGE', `--replica ${address}: in ${fileName} ${shard.name} has ${has}`);
  return found;
}

function selectNode(
  nodes: readonly ShardNode[],
  shards: readonly ShardDescription[],
  choice: NodeSelection,
  fileName: string,
): ShardNode {
  const names = shards.map(({ name }) => name);
  if (choice.shard === undefined) {
    const address = choice.httpAddress && normal('--http-address', choice.httpAddress);
    const found = nodes.find(({ http }) => http === address);
    if (found !== undefined) return found;
    throw new QuoinError(
      'USAGE',
      `${fileName} describes ${listed(names)}: say with --shard which of them this node is`,
    );
  }
  const index = names.indexOf(choice.shard);
  const shard = shards[index];
  if (shard === undefined) {
    const guess = findNearestWord(choice.shard, names);
    const hint = guess === undefined ? `it has ${listed(names)}` : `did you mean ${guess}?`;
    throw new QuoinError('USAGE', `--shard ${choice.shard}: ${fileName} has no such shard; ${hint}`);
  }
  const [primary, ...replicas] = nodes.filter((node) => node.shard === index);
  const node = choice.replica === undefined ? primary! : selectReplica(shard, replicas, choice, fileName);
  if (choice.httpAddress !== undefined && normal('--http-address', choice.httpAddress) !== node.http)
    throw new QuoinError(
      'USAGE',
      `--http-address ${choice.httpAddress}: ${fileName} has ${node.http} for ${node.id}${choice.replica === undefined ? '; --replica starts a replica' : ''}`,
    );
  return node;
}

/** Returns issues for keys that contradict the shards. */
function findContradictions(
  { node, advertise, cluster, listen, buckets }: ConfigurationDocument,
  own: ShardNode,
  derived: Pick<ConfigurationDocument['cluster'], 'join' | 'replicas'>,
  given: ReadonlySet<string>,
): ConfigIssue[] {
  const { host } = splitAddress(own.http);
  const areKept: readonly (readonly [path: readonly [string, ...string[]], isKept: boolean])[] = [
    [['cluster', 'join'], cluster.join.length === 0 || cluster.join.join() === derived.join.join()],
    [['cluster', 'replicas'], !given.has('cluster.replicas') || cluster.replicas === derived.replicas],
    [['cluster', 'placement'], !given.has('cluster.placement') || cluster.placement === 'modulo'],
    [['cluster', 'replaceAfter'], cluster.replaceAfter === 0],
    [['node', 'spare'], !node.spare],
    [['node', 'weight'], node.weight === 1],
    [['node', 'roles'], node.roles.includes('storage') && node.roles.includes('coordinator')],
    [['advertise'], advertise === undefined || advertise === host],
  ];
  const issues: ConfigIssue[] = areKept
    .filter(([, isKept]) => !isKept)
    .map(([path]) => ({
      path,
      message: 'in the topology static, cluster.shards determines this; leave the key out',
    }));
  for (const listener of LISTENERS) {
    const { port } = splitAddress(own[listener]);
    if (given.has(`listen.${listener}`) && splitAddress(listen[listener]).port !== port)
      issues.push({
        path: ['listen', listener],
        message: `must have port ${port}, which follows from ${own.http}`,
      });
  }
  for (const [index, { replication }] of buckets.entries())
    if (!holdsReplication('static', replication))
      issues.push({
        path: ['buckets', index, 'replication'],
        message: `the topology static cannot hold buckets of ${replication} replication; use primary`,
      });
  return issues;
}

/** The dotted keys that the sections of a configuration set. */
function givenKeys(value: unknown): ReadonlySet<string> {
  const sections: readonly (readonly [string, unknown])[] =
    typeof value === 'object' && value !== null ? Object.entries(value) : [];
  return new Set(
    sections.flatMap(([section, keys]) =>
      typeof keys === 'object' && keys !== null ? Object.keys(keys).map((key) => `${section}.${key}`) : [],
    ),
  );
}

/** Completes the document for one node of the shards. Throws USAGE when the options select none of them. */
export function applyShards(
  document: ConfigurationDocument,
  value: unknown,
  choice: NodeSelection | undefined,
  fileName: string,
): Outcome {
  const { shards, topology } = document.cluster;
  const path = ['cluster', 'shards'];
  if (topology !== 'static') {
    if (choice?.shard !== undefined || choice?.replica !== undefined)
      throw new QuoinError(
        'USAGE',
        `--shard and --replica need a file that describes shards; ${fileName} does not`,
      );
    const issues = shards.length === 0 ? [] : [{ path, message: 'belongs to the topology static' }];
    if (choice?.httpAddress === undefined) return { document, issues };
    const http = normal('--http-address', choice.httpAddress);
    return { document: { ...document, listen: { ...document.listen, http } }, issues };
  }
  if (shards.length === 0)
    return { document, issues: [{ path, message: 'is missing: the topology static is made of shards' }] };
  const faults = validateShards(shards);
  if (faults.length > 0)
    return {
      document,
      issues: faults.map(({ index, key, message }) => ({ path: [...path, index, key], message })),
    };
  const nodes = listShardNodes(shards);
  const given = givenKeys(value);
  const named = given.has('node.id') ? nodes.find(({ id }) => id === document.node.id) : undefined;
  if (choice?.shard === undefined && given.has('node.id') && named === undefined)
    return {
      document,
      issues: [
        {
          path: ['node', 'id'],
          message: `must be one of ${listed(nodes.map(({ id }) => id))}, as cluster.shards has them`,
        },
      ],
    };
  const isChosen = choice?.shard !== undefined || named === undefined;
  const own = isChosen ? selectNode(nodes, shards, choice ?? {}, fileName) : named;
  const join = nodes.map(({ grpc }) => grpc);
  const replicas = Math.max(...shards.map((shard) => shard.replicas.length + 1));
  const issues = findContradictions(document, own, { join, replicas }, given);
  const listen = Object.fromEntries(
    LISTENERS.map((listener) => [
      listener,
      given.has(`listen.${listener}`) ? document.listen[listener] : own[listener],
    ]),
  ) as ConfigurationDocument['listen'];
  return {
    document: {
      ...document,
      node: { ...document.node, id: own.id },
      listen: { ...document.listen, ...listen },
      advertise: splitAddress(own.http).host,
      cluster: { ...document.cluster, join, replicas, placement: 'modulo' },
    },
    issues,
  };
}
