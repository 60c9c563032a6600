/** Writes a configuration as a file with every key, the inverse of `parse.ts`. Secrets are left out. */

import type { BucketSpecification } from '../cluster/map.js';
import type { NodeConfiguration, SecurityConfiguration } from './types.js';
import { formatDuration, formatSize } from './units.js';

type Section = Readonly<Record<string, unknown>>;

function bucketSection({
  name,
  replication,
  engine,
  keys = 'spread',
  acceptsAnyKeys,
  ttlMs,
  retention,
  historyBytes = 0,
  quorum,
  primary,
}: BucketSpecification): Section {
  return {
    name,
    replication,
    engine,
    // A named `keys` would no longer match an existing bucket of the other kind.
    ...(acceptsAnyKeys === true ? {} : { keys }),
    ttl: formatDuration(ttlMs),
    ...quorum,
    ...primary,
    ...(retention === undefined
      ? {}
      : {
          maxIdle: formatDuration(retention.maxIdleMs),
          maxMemory: formatSize(retention.maxMemoryBytes),
          eviction: retention.eviction,
        }),
    ...(historyBytes === 0 ? {} : { history: formatSize(historyBytes) }),
  };
}

/** Returns whether this is the `default` bucket of a sharded store that no file describes. Its `acks` are derived from the shards. */
function followsFromShards({ replication, primary }: BucketSpecification): boolean {
  return replication === 'primary' && primary === undefined;
}

/** Leaves out passwords and their hashes. */
function securitySection({ users, ...security }: SecurityConfiguration): Section {
  if (users === undefined) return security;
  return { ...security, users: users.map(({ name, rules }) => ({ name, rules })) };
}

/** Returns the keys and values of the file. */
export function toConfigurationDocument(configuration: NodeConfiguration): Section {
  const { node, listen, advertise, cluster, storage, quorum, buckets, limits, log, slack, security } =
    configuration;
  const {
    secrets: _secrets,
    electionTimeoutMs,
    leaderSilenceMs,
    heartbeatIntervalMs,
    replaceAfterMs,
    raiseLevelAfterMs,
    rebalanceEveryMs,
    moveBytesPerSecond,
    shardsFile: _,
    hasShardsAlone: __,
    ...clusterRest
  } = cluster;
  const { checkpointIntervalMs, scrubIntervalMs, ...storageRest } = storage;
  return {
    node,
    listen,
    advertise,
    cluster: {
      ...clusterRest,
      electionTimeout: formatDuration(electionTimeoutMs),
      leaderSilence: formatDuration(leaderSilenceMs),
      heartbeatInterval: formatDuration(heartbeatIntervalMs),
      replaceAfter: formatDuration(replaceAfterMs),
      raiseLevelAfter: Number.isFinite(raiseLevelAfterMs) ? formatDuration(raiseLevelAfterMs) : 'never',
      rebalanceEvery: formatDuration(rebalanceEveryMs),
      moveRate: formatSize(moveBytesPerSecond),
    },
    storage: {
      ...storageRest,
      checkpointInterval: formatDuration(checkpointIntervalMs),
      scrubInterval: formatDuration(scrubIntervalMs),
    },
    quorum: {
      timeout: formatDuration(quorum.timeoutMs),
      maxClockDrift: formatDuration(quorum.maxClockDriftMs),
      readRepairChance: quorum.readRepairChance,
      tombstoneGrace: formatDuration(quorum.tombstoneGraceMs),
      maxHintAge: formatDuration(quorum.maxHintAgeMs),
      maxHintBytes: formatSize(quorum.maxHintBytes),
      hintRate: formatSize(quorum.hintBytesPerSecond),
      repairInterval: formatDuration(quorum.repairIntervalMs),
      repairRate: formatSize(quorum.repairBytesPerSecond),
    },
    buckets: buckets.filter((bucket) => !followsFromShards(bucket)).map(bucketSection),
    limits: {
      ...(limits.memoryBytes === undefined ? {} : { memory: formatSize(limits.memoryBytes) }),
      maxKeyBytes: formatSize(limits.maxKeyBytes),
      maxValueBytes: formatSize(limits.maxValueBytes),
      maxConnections: limits.maxConnections,
      ...(limits.maxConnectionsPerAddress === undefined
        ? {}
        : { maxConnectionsPerAddress: limits.maxConnectionsPerAddress }),
      ...(limits.maxConnectionsPerUser === undefined
        ? {}
        : { maxConnectionsPerUser: limits.maxConnectionsPerUser }),
      idleTimeout: formatDuration(limits.idleTimeoutMs ?? 0),
      scriptTimeout: formatDuration(limits.scriptTimeoutMs),
    },
    log,
    sentinel: configuration.sentinel,
    ...(security === undefined ? {} : { security: securitySection(security) }),
    ...(slack === undefined
      ? {}
      : {
          slack: {
            listen: slack.listen,
            responseType: slack.responseType,
            ...(slack.user === undefined ? {} : { user: slack.user }),
            permissions: slack.permissions.map(({ buckets: bucket, ...permission }) => ({
              ...permission,
              bucket,
            })),
          },
        }),
  };
}
