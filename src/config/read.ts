/** Reads a configuration from text or from a value. This brings the YAML parser and, for the rules of users, all commands. */
import { parseUser } from '../access/rules.js';
import { ConfigurationSource } from './document.js';
import { buildConfiguration, buildFromValue, toConfigError } from './parse.js';
import type { NodeSelection } from './shards/own-node.js';
import { isShardFile, readShardFile } from './shards/shard-file.js';
import type { NodeConfiguration } from './types.js';
import { expandVariables } from './variables.js';

/**
 * Parses a node's configuration. For the file of a static store, `choice` names the node that it is parsed for. `overrides` are
 * `key=value` texts, of which later ones win. Throws CONFIG_INVALID.
 */
export function parseConfiguration(
  text: string,
  fileName: string,
  overrides: readonly string[] = [],
  choice?: NodeSelection,
): NodeConfiguration {
  const hasShardsAlone = isShardFile(text);
  const source = hasShardsAlone
    ? ConfigurationSource.fromValue(
        { cluster: { topology: 'static', shards: readShardFile(text, fileName) } },
        fileName,
      )
    : ConfigurationSource.fromText(text, fileName);
  for (const assignment of overrides) source.override(assignment);
  const { value, issues } = expandVariables(source.value);
  if (issues.length > 0) throw toConfigError(source, issues);
  const configuration = buildConfiguration(source, value, parseUser, choice);
  return hasShardsAlone
    ? { ...configuration, cluster: { ...configuration.cluster, hasShardsAlone } }
    : configuration;
}

/**
 * Checks a configuration that is given as a value, with the keys and rules of the file. Errors name `origin` instead of the
 * file. Variables are not expanded. Throws CONFIG_INVALID.
 */
export function checkConfiguration(value: unknown, origin: string): NodeConfiguration {
  return buildFromValue(value, origin, parseUser);
}
