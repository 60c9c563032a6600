/**
 * Turns a value into a `NodeConfiguration`, in stages: the schema's rules, features that this version lacks, and the rules
 * between keys. Every error names the location (file and line, or `--set`), the key, the rule and, where one is known, the
 * likely fix. All errors of a stage are reported together.
 */

import type { parseUser } from '../access/rules.js';
import { invariant, QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { formatAddress, isDialableHost, isLoopbackHost, parseAddress } from '../base/network/address.js';
import { DEFAULT_ENGINE, ENGINE_CHOICE, type EngineKind, isEngine } from '../engine/engines.js';
import type { TlsConfiguration } from '../security/node-tls.js';
import { holdsReplication, isTopology } from '../topology/names.js';
import { checkBucketRules, initialBuckets } from './buckets.js';
import type { ConfigurationSource } from './document.js';
import { type ConfigIssue, joinIssues, keyAndMessage, toIssues } from './issues.js';
import { type ConfigurationDocument, configurationSchema } from './schema.js';
import { applyShards, type NodeSelection } from './shards/own-node.js';
import {
  DEFAULT_ELECTION_TIMEOUT_MS,
  DEFAULT_LEADER_SILENCE_MS,
  type NodeConfiguration,
  type SecurityConfiguration,
  type SlackConfiguration,
} from './types.js';
import { formatDuration } from './units.js';
import { unsupportedInConfiguration } from './unsupported.js';

/** A follower must miss at least this many heartbeats before it replaces the leader. */
const MIN_HEARTBEATS = 3;

/** A value needs no more than this, so applications do not load the YAML parser. */
type IssueLocator = Pick<ConfigurationSource, 'fileName' | 'locate'>;

/** The parser of rules loads all commands, so a caller may omit it for a value without users. */
type UserParser = typeof parseUser | undefined;

/** Errors name `origin` instead of a file. Throws CONFIG_INVALID. */
export function buildFromValue(value: unknown, origin: string, parseRules: UserParser): NodeConfiguration {
  return buildConfiguration({ fileName: origin, locate: () => origin }, value, parseRules);
}

export function buildConfiguration(
  source: IssueLocator,
  value: unknown,
  parseRules: UserParser,
  choice?: NodeSelection,
): NodeConfiguration {
  // Compiling the schema would take longer than checking one value.
  const parsed = configurationSchema.safeParse(value, { jitless: true });
  if (!parsed.success) throw toConfigError(source, toIssues(parsed.error, configurationSchema, value));
  const unsupported = unsupportedInConfiguration(parsed.data);
  if (unsupported.length > 0) throw toConfigError(source, unsupported);
  const { document, issues } = applyShards(parsed.data, value, choice, source.fileName);
  if (issues.length > 0) throw toConfigError(source, issues);
  const configuration = fromDocument(document, source.fileName, choice?.engine);
  const relations = [...checkUserRules(document, parseRules), ...checkRelations(document, configuration)];
  if (relations.length > 0) throw toConfigError(source, relations);
  return configuration;
}

export function toConfigError(source: IssueLocator, issues: readonly ConfigIssue[]): QuoinError {
  const texts = issues.map((issue) => `${source.locate(issue.path)}: ${keyAndMessage(issue)}`);
  return new QuoinError('CONFIG_INVALID', joinIssues(texts));
}

function advertisedHost(document: ConfigurationDocument): string {
  if (document.advertise !== undefined) return document.advertise;
  const host = parseAddress(document.listen.grpc)?.host ?? '127.0.0.1';
  return isDialableHost(host) ? host : '127.0.0.1';
}

function fromDocument(
  document: ConfigurationDocument,
  fileName: string,
  engine: string = DEFAULT_ENGINE,
): NodeConfiguration {
  const { node, cluster, storage, quorum, limits } = document;
  const { placement, topology } = cluster;
  const { sentinel, ...listen } = document.listen;
  invariant(isTopology(topology), 'a configuration has a topology that this version lacks');
  return {
    node: {
      id: node.id,
      dataDir: node.dataDir ?? `.quoin/${node.id}`,
      roles: [...new Set(node.roles)],
      zone: node.zone,
      weight: node.weight,
      ...(node.spare ? { spare: true } : {}),
      ...(node.virtualNodes === undefined ? {} : { virtualNodes: node.virtualNodes }),
      ...(node.positions.length === 0 ? {} : { positions: node.positions }),
    },
    listen: sentinel === undefined ? listen : { ...listen, sentinel },
    advertise: advertisedHost(document),
    cluster: {
      name: cluster.name,
      topology,
      join: cluster.join,
      founding: cluster.founding,
      ...(cluster.secret.length === 0 ? {} : { secrets: cluster.secret }),
      ...(topology === 'static' ? { shards: cluster.shards, shardsFile: fileName } : {}),
      replicas: cluster.replicas,
      placement: topology === 'chord' ? 'ring' : placement,
      ...(cluster.databases === undefined ? {} : { databases: cluster.databases }),
      leaseReads: cluster.leaseReads,
      ...leaderTimeouts(cluster),
      heartbeatIntervalMs: cluster.heartbeatInterval,
      replaceAfterMs: cluster.replaceAfter,
      ...(cluster.successors === undefined ? {} : { successors: cluster.successors }),
      raiseLevelAfterMs: cluster.raiseLevelAfter,
      rebalanceEveryMs: cluster.rebalanceEvery,
      moveBytesPerSecond: cluster.moveRate,
    },
    storage: {
      sync: storage.sync,
      ...(storage.mirrorDir === undefined ? {} : { mirrorDir: storage.mirrorDir }),
      checkpointIntervalMs: storage.checkpointInterval,
      scrubIntervalMs: storage.scrubInterval,
      syncStrategy: storage.syncStrategy,
    },
    quorum: {
      timeoutMs: quorum.timeout,
      maxClockDriftMs: quorum.maxClockDrift,
      readRepairChance: quorum.readRepairChance,
      tombstoneGraceMs: quorum.tombstoneGrace,
      maxHintAgeMs: quorum.maxHintAge,
      maxHintBytes: quorum.maxHintBytes,
      hintBytesPerSecond: quorum.hintRate,
      repairIntervalMs: quorum.repairInterval,
      repairBytesPerSecond: quorum.repairRate,
    },
    buckets: initialBuckets(document.buckets, parseEngine(engine), topology, cluster.databases),
    ...(document.buckets.length === 0 ? {} : { listedBuckets: document.buckets.map(({ name }) => name) }),
    limits: limitsFrom(limits),
    log: document.log,
    sentinel: document.sentinel,
    ...(document.slack === undefined ? {} : { slack: slackFrom(document.slack) }),
    ...securityFrom(document.security),
  };
}

/** Maps the engine names of other stores to the closest engine of Quoin. */
const OTHER_ENGINES: Readonly<Record<string, string>> = {
  ...{ bolt: 'lmdb', boltdb: 'lmdb' },
  ...{ badger: 'rocksdb', badgerdb: 'rocksdb' },
};

export function parseEngine(text: string): EngineKind {
  const normalized = text.trim().toLowerCase();
  const name = Object.hasOwn(OTHER_ENGINES, normalized) ? OTHER_ENGINES[normalized]! : normalized;
  if (isEngine(name)) return name;
  throw new QuoinError('USAGE', `--db-type ${text}: must be ${ENGINE_CHOICE}`);
}

/** Returns the valid `leaderSilence` that is closest to the default. */
export function fitLeaderSilenceMs(heartbeatIntervalMs: number, electionTimeoutMs: number): number {
  return Math.min(
    Math.max(DEFAULT_LEADER_SILENCE_MS, MIN_HEARTBEATS * heartbeatIntervalMs),
    electionTimeoutMs,
  );
}

/** When `electionTimeout` is configured and `leaderSilence` is not, the election time-out is used for both. */
function leaderTimeouts({
  electionTimeout,
  leaderSilence,
  heartbeatInterval,
}: ConfigurationDocument['cluster']): Pick<
  NodeConfiguration['cluster'],
  'electionTimeoutMs' | 'leaderSilenceMs'
> {
  const electionTimeoutMs = electionTimeout ?? DEFAULT_ELECTION_TIMEOUT_MS;
  const leaderSilenceMs =
    leaderSilence ?? electionTimeout ?? fitLeaderSilenceMs(heartbeatInterval, electionTimeoutMs);
  return { electionTimeoutMs, leaderSilenceMs };
}

function slackFrom(slack: NonNullable<ConfigurationDocument['slack']>): SlackConfiguration {
  return {
    listen: slack.listen,
    signingSecret: slack.signingSecret,
    botToken: slack.botToken,
    responseType: slack.responseType,
    ...(slack.user === undefined ? {} : { user: slack.user }),
    permissions: slack.permissions.map(({ bucket, ...permission }) => ({ ...permission, buckets: bucket })),
  };
}

function limitsFrom({
  memory,
  idleTimeout,
  scriptTimeout,
  maxConnectionsPerAddress,
  maxConnectionsPerUser,
  ...limits
}: ConfigurationDocument['limits']): NodeConfiguration['limits'] {
  return {
    ...limits,
    scriptTimeoutMs: scriptTimeout,
    ...(memory === undefined ? {} : { memoryBytes: memory }),
    ...(maxConnectionsPerAddress === undefined ? {} : { maxConnectionsPerAddress }),
    ...(maxConnectionsPerUser === undefined ? {} : { maxConnectionsPerUser }),
    ...(idleTimeout === 0 ? {} : { idleTimeoutMs: idleTimeout }),
  };
}

/** Leaves out the keys that the file does not set. */
function securityFrom({
  tls,
  users,
  audit,
  origins,
  hosts,
  httpOnRespPort,
  trustedNetwork,
}: ConfigurationDocument['security']): Pick<NodeConfiguration, 'security'> {
  const security: SecurityConfiguration = {
    ...(tls === undefined ? {} : { tls: tlsFrom(tls) }),
    ...(users.length === 0 ? {} : { users }),
    ...(audit === undefined ? {} : { audit }),
    ...(origins.length === 0 ? {} : { origins }),
    ...(hosts.length === 0 ? {} : { hosts }),
    ...(httpOnRespPort ? {} : { httpOnRespPort }),
    ...(trustedNetwork ? { trustedNetwork } : {}),
  };
  return Object.keys(security).length === 0 ? {} : { security };
}

function tlsFrom({
  cert,
  key = cert,
  ca,
  authority,
  ...rest
}: NonNullable<ConfigurationDocument['security']['tls']>): TlsConfiguration {
  return {
    cert,
    key,
    ...(ca === undefined ? {} : { ca }),
    ...rest,
    ...(authority === undefined ? {} : { authority }),
  };
}

/** Returns issues for settings that a ring without a master does not support. */
function checkRingSettings({ cluster, node, buckets }: ConfigurationDocument): ConfigIssue[] {
  if (cluster.topology !== 'chord')
    return cluster.successors === undefined
      ? []
      : [{ path: ['cluster', 'successors'], message: 'is for the topology chord; leave the key out' }];
  const issues: ConfigIssue[] = [];
  if (cluster.placement !== 'ring' && cluster.placement !== 'balanced')
    issues.push({
      path: ['cluster', 'placement'],
      message: 'must be ring in the topology chord; leave the key out',
    });
  if (node.roles.includes('log') || node.roles.includes('map'))
    issues.push({
      path: ['node', 'roles'],
      message:
        'log and map are of no use in the topology chord: it keeps no logs, and all nodes change the map',
    });
  buckets.forEach(({ replication }, index) => {
    if (!holdsReplication('chord', replication))
      issues.push({
        path: ['buckets', index, 'replication'],
        message: `the topology chord cannot hold buckets of ${replication} replication; use quorum`,
      });
  });
  return issues;
}

function checkUserRules({ security }: ConfigurationDocument, parseRules: UserParser): ConfigIssue[] {
  return security.users.flatMap(({ rules }, index) => {
    invariant(parseRules !== undefined, 'a configuration with users comes with the parser of their rules');
    const user = parseRules('', rules);
    return typeof user === 'string'
      ? { path: ['security', 'users', index, 'rules'], message: `has an invalid rule: ${user}` }
      : [];
  });
}

function checkDatabases({ cluster, buckets }: NodeConfiguration): ConfigIssue[] {
  if (cluster.databases === undefined) return [];
  const path = ['cluster', 'databases'];
  if (cluster.topology !== 'managed')
    return [{ path, message: `needs the topology managed; ${cluster.topology} cannot keep keys together` }];
  if (buckets.length > LIMITS.maxBuckets)
    return [{ path, message: `makes more than ${LIMITS.maxBuckets} buckets together with those listed` }];
  return [];
}

/** Checks the rules that involve more than one key. */
function checkRelations(document: ConfigurationDocument, configuration: NodeConfiguration): ConfigIssue[] {
  const issues = [...checkRingSettings(document), ...checkDatabases(configuration)];
  const { cluster, listen } = configuration;
  const { heartbeatIntervalMs, electionTimeoutMs, leaderSilenceMs } = cluster;
  if (heartbeatIntervalMs * MIN_HEARTBEATS > electionTimeoutMs)
    issues.push({
      path: ['cluster', 'heartbeatInterval'],
      message: `must be at most a third of cluster.electionTimeout (${formatDuration(electionTimeoutMs)})`,
    });
  else if (heartbeatIntervalMs * MIN_HEARTBEATS > leaderSilenceMs)
    issues.push({
      path: ['cluster', 'leaderSilence'],
      message: `must be at least three times cluster.heartbeatInterval (${formatDuration(heartbeatIntervalMs)})`,
    });
  if (leaderSilenceMs > electionTimeoutMs)
    issues.push({
      path: ['cluster', 'leaderSilence'],
      message: `must be at most cluster.electionTimeout (${formatDuration(electionTimeoutMs)})`,
    });
  const { topology, placement } = cluster;
  const conflict = topology === 'managed' ? `placement ${placement}` : `topology ${topology}`;
  if (cluster.rebalanceEveryMs > 0 && (topology !== 'managed' || placement === 'modulo'))
    issues.push({
      path: ['cluster', 'rebalanceEvery'],
      message: `is not supported with the ${conflict}; leave the key out`,
    });

  const { tombstoneGraceMs, maxHintAgeMs } = configuration.quorum;
  if (maxHintAgeMs > tombstoneGraceMs)
    issues.push({
      path: ['quorum', 'maxHintAge'],
      message: `must be at most quorum.tombstoneGrace (${formatDuration(tombstoneGraceMs)}): a later hint could bring a deleted key back`,
    });

  const names = document.security.users.map(({ name }) => name);
  const duplicateName = names.findIndex((name, index) => names.indexOf(name) !== index);
  if (duplicateName >= 0)
    issues.push({
      path: ['security', 'users', duplicateName, 'name'],
      message: `${names[duplicateName]} is listed twice`,
    });

  const tls = configuration.security?.tls;
  if (tls !== undefined && tls.ca === undefined && (cluster.join.length > 0 || tls.requireClientCertificate))
    issues.push({
      path: ['security', 'tls', 'ca'],
      message: `is missing; name the CA file that verifies ${cluster.join.length > 0 ? 'peers' : 'clients'}`,
    });

  const duplicateJoin = cluster.join.findIndex((item, index) => cluster.join.indexOf(item) !== index);
  if (duplicateJoin >= 0)
    issues.push({
      path: ['cluster', 'join', duplicateJoin],
      message: `${cluster.join[duplicateJoin]} is listed twice`,
    });
  const grpcPort = parseAddress(listen.grpc)?.port ?? 0;
  const own = formatAddress(configuration.advertise, grpcPort);
  const joinsOthers = cluster.join.length > 0 && !cluster.join.includes(own);
  const isLocal = (address: string): boolean => isLoopbackHost(parseAddress(address)?.host ?? '');
  if (joinsOthers && document.advertise === undefined && isLocal(own) && !cluster.join.some(isLocal))
    issues.push({
      path: ['cluster', 'join'],
      message: `the nodes there would look for this one at ${own}; set advertise to the host by which they reach it`,
    });
  const { roles } = configuration.node;
  if (roles.includes('log') && roles.includes('storage'))
    issues.push({
      path: ['node', 'roles'],
      message:
        'log and storage exclude each other: a node with the role log keeps the log alone, and holds no data',
    });
  if (configuration.node.spare === true && !roles.includes('storage') && !roles.includes('log'))
    issues.push({
      path: ['node', 'spare'],
      message: 'is for nodes that can store data or keep logs; this one has neither the role storage nor log',
    });
  if (configuration.node.spare === true && cluster.join.length === 0)
    issues.push({
      path: ['node', 'spare'],
      message: 'a node on its own cannot be a spare; set cluster.join, or leave the key out',
    });

  const listeners = ['resp', 'http', 'grpc', 'sentinel'] as const;
  listeners.forEach((listener, index) => {
    const earlier = listeners.slice(0, index).find((other) => listen[other] === listen[listener]);
    if (earlier !== undefined && parseAddress(listen[listener] ?? '')?.port !== 0)
      issues.push({
        path: ['listen', listener],
        message: `is the address of listen.${earlier} too; give each its own`,
      });
  });

  const slackListen = configuration.slack?.listen;
  const taken = listeners.find((listener) => listen[listener] === slackListen);
  if (slackListen !== undefined && taken !== undefined && parseAddress(slackListen)?.port !== 0)
    issues.push({
      path: ['slack', 'listen'],
      message: `is the address of listen.${taken} too; give each its own`,
    });

  if (cluster.join.length === 0 && !configuration.node.roles.includes('storage'))
    issues.push({
      path: ['node', 'roles'],
      message: 'a node on its own needs the role storage; add the role, or set cluster.join',
    });
  if (cluster.join.length === 0 && !configuration.node.roles.includes('coordinator'))
    issues.push({
      path: ['node', 'roles'],
      message: 'a node on its own needs the role coordinator; add the role, or set cluster.join',
    });
  // The configuration does not say how many of the other nodes store data. If all of them do, a group has this size, so it can be
  // no larger.
  const groupSize = joinsOthers
    ? cluster.replicas
    : Math.min(cluster.replicas, Math.max(1, cluster.join.length));
  issues.push(...checkBucketRules(document.buckets, groupSize));
  return issues;
}
