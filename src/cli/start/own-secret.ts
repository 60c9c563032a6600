/**
 * Finds the secret of a node that is configured with none. `quoin up` and `startCluster` keep it in their directory, beside the
 * nodes' files and data. The processes of a machine that is a whole cluster keep it beside the first data directory.
 *
 * Invariant: no secret is made for a cluster with members elsewhere, which could not know it.
 */
import { accessSync, constants, existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { NodeConfiguration } from '../../config/index.js';
import {
  hasSecretFile,
  lacksPeerCredentials,
  makeSecretFile,
  newSecret,
  readSecretFile,
  SECRET_FILE,
  withSecrets,
} from '../../embed/cluster-files/secret-file.js';
import { isGeneratedFile } from '../up/generated-file.js';
import { rosterPath } from '../up/roster.js';
import { isLoneMachine } from './process-configuration.js';

const toProcessesFile = ({ node }: NodeConfiguration): string => `${resolve(node.dataDir)}.secret`;

/** `file` is the node's configuration file. */
export function withOwnSecret(configuration: NodeConfiguration, file: string | undefined): NodeConfiguration {
  if (!lacksPeerCredentials(configuration)) return configuration;
  const paths = [
    toProcessesFile(configuration),
    join(dirname(resolve(configuration.node.dataDir)), SECRET_FILE),
  ];
  if (file !== undefined && existsSync(rosterPath(dirname(file))) && isGeneratedFile(file)) {
    // The `quoin up` that wrote the directory, and may still run it, can be of a release that made no secret.
    const path = join(dirname(file), SECRET_FILE);
    makeSecretFile(path);
    paths.unshift(path);
  }
  const found = paths.find(hasSecretFile);
  return found === undefined ? configuration : withSecrets(configuration, readSecretFile(found));
}

function isReadOnly(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK);
    return false;
  } catch {
    return existsSync(directory);
  }
}

/** Makes a secret for `count` processes that need one. Returns the variables that they must be started with. */
export function makeProcessesSecret(configuration: NodeConfiguration, count: number): Record<string, string> {
  if (count === 1 || !lacksPeerCredentials(configuration) || !isLoneMachine(configuration, count)) return {};
  const path = toProcessesFile(configuration);
  if (!isReadOnly(dirname(path))) makeSecretFile(path);
  // The processes start and stop together, so without a place for the file a secret for this run serves them too.
  return hasSecretFile(path) ? {} : { QUOIN_CLUSTER_SECRET: newSecret() };
}
