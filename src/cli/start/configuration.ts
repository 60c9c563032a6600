/** Loads the configuration that a node starts with: the file of `--config` with the changes of `--set`. `paths.ts` resolves its paths. */

import { dirname, resolve } from 'node:path';
import { decodeText } from '../../base/encoding/text.js';
import { QuoinError } from '../../base/errors.js';
import {
  checkPasswords,
  findUnexpandedKeys,
  type NodeConfiguration,
  type NodeSelection,
  parseConfiguration,
  toConfigurationDocument,
} from '../../config/index.js';
import { readWholeFile } from '../../env/real/platform/busy-files.js';
import { ConfiguredPaths } from './paths.js';

export interface LoadedConfiguration {
  readonly configuration: NodeConfiguration;
  /** Settings that are valid but may be unintended. */
  readonly warnings: readonly string[];
}

function readConfigurationFile(path: string): string {
  let bytes: Buffer;
  try {
    bytes = readWholeFile(path);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new QuoinError('CONFIG_INVALID', `cannot read ${path}: ${reason}`, {
      cause: error,
      remedy: 'Check the path that --config was given; without --config the defaults apply.',
    });
  }
  const text = decodeText(bytes, path);
  if (text.trim() === '')
    throw new QuoinError('CONFIG_INVALID', `${path} is empty`, {
      remedy: 'Write the configuration into it; to run with the defaults, leave --config out.',
    });
  return text;
}

/**
 * Certificates usually are in the directory of the configuration file. Relative paths start there, so that they do not depend on
 * the working directory.
 */
function resolveSecurityPaths(
  file: string,
  security: NonNullable<NodeConfiguration['security']>,
  paths: ConfiguredPaths,
): NonNullable<NodeConfiguration['security']> {
  const { tls, audit } = security;
  const directory = dirname(file);
  const resolvePath = (key: string, path: string): string =>
    resolve(directory, paths.read(`security.${key}`, path, directory));
  const withAudit =
    audit === undefined || audit === 'log' ? security : { ...security, audit: resolvePath('audit', audit) };
  if (tls === undefined) return withAudit;
  const { cert, key, ca, authority } = tls;
  const certFile = resolvePath('tls.cert', cert);
  const files = {
    cert: certFile,
    key: key === cert ? certFile : resolvePath('tls.key', key),
    ...(ca === undefined ? {} : { ca: resolvePath('tls.ca', ca) }),
    ...(authority === undefined ? {} : { authority: resolvePath('tls.authority', authority) }),
  };
  return { ...withAudit, tls: { ...tls, ...files } };
}

/** Warns about `node.zone` in a sharded store, because only the list of shards decides where copies of the data are. */
function findIneffectiveSettings({ node, cluster }: NodeConfiguration): readonly string[] {
  return cluster.topology === 'static' && node.zone !== ''
    ? ['node.zone has no effect in a sharded store: cluster.shards says which nodes hold the same keys']
    : [];
}

/** Such a text is a valid value, so it gets only a warning. */
function findPlaceholders(configuration: NodeConfiguration): readonly string[] {
  return findUnexpandedKeys(toConfigurationDocument(configuration)).map(
    (key) =>
      `${key} looks like a placeholder, but is used as written: only a whole value \${NAME} is replaced`,
  );
}

/** Throws CONFIG_INVALID. Without a file the defaults apply. */
export function loadConfiguration(
  file: string | undefined,
  overrides: readonly string[],
  choice?: NodeSelection,
): LoadedConfiguration {
  const text = file === undefined ? '' : readConfigurationFile(file);
  const configuration = parseConfiguration(text, file ?? 'defaults', overrides, choice);
  checkPasswords(configuration, file ?? '--set');
  const paths = new ConfiguredPaths();
  const { node, storage, security } = configuration;
  const { mirrorDir } = storage;
  return {
    configuration: {
      ...configuration,
      node: { ...node, dataDir: paths.read('node.dataDir', node.dataDir) },
      ...(mirrorDir === undefined
        ? {}
        : { storage: { ...storage, mirrorDir: paths.read('storage.mirrorDir', mirrorDir) } }),
      ...(security === undefined ? {} : { security: resolveSecurityPaths(file ?? '', security, paths) }),
    },
    warnings: [
      ...paths.warnings,
      ...findIneffectiveSettings(configuration),
      ...findPlaceholders(configuration),
    ],
  };
}
