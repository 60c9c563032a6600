/** The embedding API for one node: its options, which are the keys of the configuration file, and its start. */
import { QuoinError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import type { BucketOptions } from '../client/create-bucket.js';
import { checkConfiguration } from '../server/configuration/index.js';
import type { LogLevel, NodeConfiguration } from '../server/configuration/types.js';
import { EmbeddedNode } from './embedded-node.js';
import { isEphemeral, newEphemeralId } from './ephemeral.js';
import { freePorts } from './ports.js';
import { TemporaryDirectory } from './temporary-directory.js';

/**
 * The keys, values and defaults of the configuration file (`docs/configuration.md`), and a logger. Durations need a unit
 * (`500ms`, `10s`), sizes may have one (`64kb`).
 */
export interface StartNodeOptions {
  readonly node?: {
    readonly id?: string;
    readonly dataDir?: string;
    /** Default: both. */
    readonly roles?: readonly ('storage' | 'coordinator')[];
    readonly zone?: string;
    readonly weight?: number;
    /** A spare joins a cluster but stores nothing until it replaces another node. */
    readonly spare?: boolean;
  };
  /** `host:port`; port 0 chooses a free one. */
  readonly listen?: { readonly resp?: string; readonly http?: string; readonly grpc?: string };
  readonly advertise?: string;
  readonly cluster?: {
    readonly name?: string;
    readonly join?: readonly string[];
    readonly replicas?: number;
    /** A new cluster gets this many numbered databases, as in Redis, instead of the built-in buckets. */
    readonly databases?: number;
    readonly leaseReads?: boolean;
    readonly electionTimeout?: string;
    readonly leaderSilence?: string;
    readonly heartbeatInterval?: string;
  };
  readonly storage?: {
    readonly sync?: 'always' | 'interval' | 'never';
    readonly syncStrategy?: 'auto' | 'blocking' | 'background';
    readonly mirrorDir?: string;
    readonly checkpointInterval?: string;
    readonly scrubInterval?: string;
  };
  readonly quorum?: {
    readonly timeout?: string;
    readonly maxClockDrift?: string;
    readonly readRepairChance?: number;
    readonly tombstoneGrace?: string;
    readonly maxHintAge?: string;
    readonly maxHintBytes?: number | string;
    readonly hintRate?: number | string;
    readonly repairInterval?: string;
    readonly repairRate?: number | string;
  };
  /** The missing ones are created before `ready()` resolves. */
  readonly buckets?: readonly BucketOptions[];
  readonly security?: {
    /** Files in PEM, with paths from the working directory. */
    readonly tls?: {
      readonly cert: string;
      readonly key?: string;
      readonly ca?: string;
      readonly optional?: boolean;
      readonly requireClientCertificate?: boolean;
    };
    /** The first users of a new cluster; `rules` as in `ACL SETUSER`. */
    readonly users?: readonly {
      readonly name: string;
      readonly password?: string;
      readonly passwordHash?: string;
      readonly rules?: string;
    }[];
    /** `log`, or the path of a file. */
    readonly audit?: string;
    readonly origins?: readonly string[];
    readonly hosts?: readonly string[];
  };
  readonly limits?: {
    readonly maxKeyBytes?: number | string;
    readonly maxValueBytes?: number | string;
    readonly maxConnections?: number;
    readonly maxConnectionsPerAddress?: number;
    readonly maxConnectionsPerUser?: number;
    readonly idleTimeout?: string;
  };
  /** `level`: the lines that reach `logger`. */
  readonly log?: { readonly level?: LogLevel };
  /** Gets the node's log lines; pino and similar loggers fit. Default: they are dropped. */
  readonly logger?: Logger;
}

/** Checks options by the rules of the configuration file. Throws CONFIG_INVALID, naming each wrong key. */
export function configurationOf(options: StartNodeOptions, origin: string): NodeConfiguration {
  const { logger: _, ...keys } = options;
  let plain: unknown;
  try {
    // Converts the options to the content of a file: members that are undefined are left out.
    plain = JSON.parse(JSON.stringify(keys));
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new QuoinError('CONFIG_INVALID', `${origin}: the options are not plain data: ${reason}`, { cause });
  }
  return checkConfiguration(plain, origin);
}

/** Replaces ports 0 by free ones before the start, because the other nodes and cluster clients need the numbers. */
async function withPorts(configuration: NodeConfiguration): Promise<NodeConfiguration> {
  const { listen } = configuration;
  const ports = await freePorts(Object.values(listen).filter((address) => address.endsWith(':0')).length);
  const bound = (address: string): string =>
    address.endsWith(':0') ? `${address.slice(0, -1)}${ports.pop() ?? 0}` : address;
  return {
    ...configuration,
    listen: { resp: bound(listen.resp), http: bound(listen.http), grpc: bound(listen.grpc) },
  };
}

/** An ephemeral node takes free ports unless it is given some, so that several can run on one machine. */
const ANY_PORT = '127.0.0.1:0';

async function createEmbeddedNode(options: StartNodeOptions): Promise<EmbeddedNode> {
  const given = configurationOf(options, 'startNode');
  const embedding = { logger: options.logger, wantedBuckets: options.buckets?.map(({ name }) => name) };
  const choose = (server: keyof NodeConfiguration['listen']): string =>
    options.listen?.[server] === undefined ? ANY_PORT : given.listen[server];
  const listen = { resp: choose('resp'), http: choose('http'), grpc: choose('grpc') };
  if (!isEphemeral(options.node, { ...given, listen }))
    return new EmbeddedNode(await withPorts(given), embedding);
  const id = newEphemeralId(given);
  const configuration = await withPorts({ ...given, listen });
  const temporary = new TemporaryDirectory('quoin-coordinator-');
  const node = { ...configuration.node, id, dataDir: temporary.path };
  return new EmbeddedNode({ ...configuration, node }, { ...embedding, temporary });
}

/**
 * Starts a node on a thread of its own. Resolves when its servers are open; `node.ready()` waits for its cluster. Rejects with
 * `QuoinError` (CONFIG_INVALID, ADDRESS_IN_USE, DIRECTORY_IN_USE, ...); then nothing of it keeps running.
 */
export async function startNode(options: StartNodeOptions = {}): Promise<EmbeddedNode> {
  const node = await createEmbeddedNode(options);
  try {
    await node.started();
    return node;
  } catch (error) {
    await node.stop();
    throw error;
  }
}
