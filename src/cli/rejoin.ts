/**
 * `quoin start --rejoin INSTANCE`: a node that was removed from its cluster joins it again as a new node, when it starts as another instance.
 *
 * Kubernetes keeps the volume of a pod after scaling down, and also restarts a container that has ended because its node was removed. The
 * pod's UID tells the two apart: only a new pod joins again, so a restart does not undo a removal.
 *
 * Invariant: the data directory is moved only after the cluster itself has said that the node is no member.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { formatAddress, splitAddress } from '../base/address.js';
import { asError, QuoinError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import type { NodeConfiguration } from '../server/configuration/index.js';

const READY_POLL_MS = 100;

export interface RejoinOptions {
  readonly instance: string;
  readonly configuration: NodeConfiguration;
  readonly logger: Logger;
  /** Runs the node until it has stopped. */
  readonly run: (configuration: NodeConfiguration) => Promise<void>;
  /** True shows that the running node is a member: a removed one is never ready. */
  readonly isReady: () => boolean;
}

/** The address at which the other nodes reach this one. */
export function toPeerAddress({ advertise, listen }: NodeConfiguration): string {
  return formatAddress(advertise, splitAddress(listen.grpc).port);
}

/** Keeps the latest old directory only, so that repeated scaling does not fill the volume. */
function moveAside(directory: string): void {
  if (!existsSync(directory)) return;
  rmSync(`${directory}.removed`, { recursive: true, force: true });
  renameSync(directory, `${directory}.removed`);
}

export async function runWithRejoin(options: RejoinOptions): Promise<void> {
  const { instance, configuration, logger, run, isReady } = options;
  const { node, storage, cluster } = configuration;
  const dataDir = resolve(node.dataDir);
  // The file names the last instance that was a member.
  const path = `${dataDir}.instance`;
  let isMember = existsSync(path) && readFileSync(path, 'utf8') === instance;
  const recordMembership = (): void => {
    isMember = true;
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, instance, { flush: true });
  };
  if (!existsSync(dataDir)) recordMembership();
  const polling = setInterval(() => {
    try {
      if (!isMember && isReady()) recordMembership();
    } catch (error) {
      logger.warn({ path, reason: asError(error).message }, 'the instance could not be recorded');
    }
  }, READY_POLL_MS).unref();
  try {
    await run(configuration);
  } catch (error) {
    // Without its own address among the contacts the node cannot form a second cluster.
    const join = cluster.join.filter((address) => address !== toPeerAddress(configuration));
    const wasRemoved = error instanceof QuoinError && error.code === 'NODE_REMOVED';
    if (!wasRemoved || isMember || join.length === 0) throw error;
    if (storage.mirrorDir !== undefined) moveAside(resolve(storage.mirrorDir));
    moveAside(dataDir);
    recordMembership();
    logger.warn({ oldData: `${dataDir}.removed` }, 'this node was removed earlier, and joins as a new node');
    await run({ ...configuration, cluster: { ...cluster, join } });
  } finally {
    clearInterval(polling);
  }
}
