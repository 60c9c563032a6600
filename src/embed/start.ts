/** The embedding API for one node: its options, which are the keys of the configuration file, and its start. */
import { relative, resolve } from 'node:path';
import { isError, QuoinError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import { splitAddress } from '../base/network/address.js';
import type { NodeConfiguration } from '../config/types.js';
import { checkStoreDirectory } from './directory-path.js';
import { type EmbeddedNode, WorkerNode } from './embedded-node.js';
import { isEphemeral, newEphemeralId } from './ephemeral.js';
import type { NodeSettings } from './node-settings.js';
import { freePorts, isFree, START_ATTEMPTS } from './ports.js';
import { withEarlyWorker } from './start-worker.js';
import { TemporaryDirectory } from './temporary-directory.js';

/** The keys, values and defaults of the configuration file, and a logger. `buckets` and `security.users` are applied before `ready()` resolves. */
export interface StartNodeOptions extends NodeSettings {
  /** Gets the node's log lines of `log.level` and above; pino and similar loggers fit. Default: they are dropped. */
  readonly logger?: Logger;
}

/** A node uses its paths for as long as it runs, and must not follow a later `process.chdir`. */
function withAbsolutePaths(configuration: NodeConfiguration): NodeConfiguration {
  const resolveKeys = <Section extends object>(section: Section, ...keys: (keyof Section)[]): Section => {
    const paths = keys.filter((key) => typeof section[key] === 'string');
    return { ...section, ...Object.fromEntries(paths.map((key) => [key, resolve(String(section[key]))])) };
  };
  const { node, storage, security } = configuration;
  return {
    ...configuration,
    node: resolveKeys(node, 'dataDir'),
    storage: resolveKeys(storage, 'mirrorDir'),
    ...(security && {
      security: {
        ...(security.audit === 'log' ? security : resolveKeys(security, 'audit')),
        ...(security.tls && { tls: resolveKeys(security.tls, 'cert', 'key', 'ca', 'authority') }),
      },
    }),
  };
}

/** Checks options by the rules of the configuration file. Rejects with CONFIG_INVALID, naming each wrong key. */
export async function toNodeConfiguration(
  options: StartNodeOptions,
  origin: string,
): Promise<NodeConfiguration> {
  const { logger: _, ...keys } = options;
  let plain: Readonly<Record<string, unknown>>;
  try {
    // Converts the options to the content of a file: members that are undefined are left out.
    plain = JSON.parse(JSON.stringify(keys)) as typeof plain;
  } catch (cause) {
    const reason = isError(cause) ? cause.message : String(cause);
    throw new QuoinError('CONFIG_INVALID', `${origin}: the options are not plain data: ${reason}`, { cause });
  }
  if (options.log?.format !== undefined)
    throw new QuoinError(
      'CONFIG_INVALID',
      `${origin}: log.format: leave it out; the logger formats the lines`,
    );
  const { buildFromValue, checkPasswords, withAccessVariables } = await import('./configuration-check.js');
  const rules = options.security?.users === undefined ? undefined : await import('../access/rules.js');
  const configuration = buildFromValue(withAccessVariables(plain, process.env), origin, rules?.parseUser);
  checkPasswords(configuration, origin);
  return withAbsolutePaths(configuration);
}

/** Replaces ports 0 by free ones before the start, because the other nodes and cluster clients need the numbers. */
export async function withPorts(configuration: NodeConfiguration): Promise<NodeConfiguration> {
  const { listen } = configuration;
  const ports = await freePorts(Object.values(listen).filter((address) => address.endsWith(':0')).length);
  const bound = (address: string): string =>
    address.endsWith(':0') ? `${address.slice(0, -1)}${ports.pop() ?? 0}` : address;
  return {
    ...configuration,
    listen: { ...listen, resp: bound(listen.resp), http: bound(listen.http), grpc: bound(listen.grpc) },
  };
}

/** Starts a node with free ports for its ports 0. Another program may take one before the node listens, so it then tries others. */
export async function startOnFreePorts(
  configuration: NodeConfiguration,
  start: (bound: NodeConfiguration) => Promise<WorkerNode>,
): Promise<WorkerNode> {
  const given = Object.values(configuration.listen);
  for (let attempt = 1; ; attempt++) {
    const bound = await withPorts(configuration);
    try {
      return await start(bound);
    } catch (error) {
      const hasChosen = Object.values(bound.listen).some((address) => !given.includes(address));
      const isTaken = error instanceof QuoinError && error.code === 'ADDRESS_IN_USE';
      if (!isTaken || !hasChosen || attempt === START_ATTEMPTS) throw error;
      // New ports do not help if one that the program has named is taken.
      const named = Object.values(bound.listen).filter((address) => given.includes(address));
      for (const address of named) if (!(await isFree(splitAddress(address).port))) throw error;
    }
  }
}

/** An ephemeral node takes free ports unless it is given some, so that several can run on one machine. */
export const ANY_PORT = '127.0.0.1:0';

async function waitUntilStarted(node: WorkerNode): Promise<WorkerNode> {
  try {
    await node.started();
    return node;
  } catch (error) {
    await node.close();
    throw error;
  }
}

async function startEmbeddedNode(options: StartNodeOptions): Promise<WorkerNode> {
  const given = await toNodeConfiguration(options, 'startNode');
  const embedding = { logger: options.logger };
  const choose = (server: 'resp' | 'http' | 'grpc'): string =>
    options.listen?.[server] === undefined ? ANY_PORT : given.listen[server];
  const listen = { ...given.listen, resp: choose('resp'), http: choose('http'), grpc: choose('grpc') };
  if (!isEphemeral(options.node, { ...given, listen })) {
    checkStoreDirectory(options.node?.dataDir ?? relative('.', given.node.dataDir));
    return await startOnFreePorts(given, (bound) => waitUntilStarted(new WorkerNode(bound, embedding)));
  }
  return await startOnFreePorts({ ...given, listen }, (bound) => {
    const id = newEphemeralId(given);
    const temporary = new TemporaryDirectory('quoin-coordinator-');
    const node = { ...bound.node, id, dataDir: temporary.path };
    return waitUntilStarted(new WorkerNode({ ...bound, node }, { ...embedding, temporary }));
  });
}

/**
 * Starts a node on a thread of its own. Resolves when its servers are open; `node.ready()` waits for its cluster. Rejects with
 * `QuoinError` (CONFIG_INVALID, ADDRESS_IN_USE, DIRECTORY_IN_USE, ...); then nothing of it keeps running.
 */
export async function startNode(options: StartNodeOptions = {}): Promise<EmbeddedNode> {
  return await withEarlyWorker(options, () => startEmbeddedNode(options));
}
