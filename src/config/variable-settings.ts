/**
 * Settings that have an environment variable. Manifests pass newer settings so, because earlier releases reject their keys and
 * must start with the same files. An empty variable counts as not set.
 *
 * Invariant: no error shows the value of `QUOIN_CLUSTER_SECRET`.
 */
import { QuoinError } from '../base/errors.js';
import { configurationSchema } from './schema.js';

type Environment = Readonly<Record<string, string | undefined>>;

/** Embedded nodes read only these. */
const ACCESS_SETTINGS = [
  ['QUOIN_CLUSTER_SECRET', 'cluster', 'secret'],
  ['QUOIN_TRUSTED_NETWORK', 'security', 'trustedNetwork'],
] as const;

const SETTINGS = [
  ...ACCESS_SETTINGS,
  ['QUOIN_FOUNDING', 'cluster', 'founding'],
  ['QUOIN_HTTP_ON_RESP_PORT', 'security', 'httpOnRespPort'],
  ['QUOIN_SENTINEL', 'listen', 'sentinel'],
  ['QUOIN_SENTINEL_ANNOUNCE', 'sentinel', 'announce'],
  ['QUOIN_SENTINEL_ANNOUNCE_PORT', 'sentinel', 'announcePort'],
] as const;

/** The value is checked here, so that its error names the variable. */
function readVariable(
  environment: Environment,
  [variable, section, key]: (typeof SETTINGS)[number],
  code: 'USAGE' | 'CONFIG_INVALID',
): string | undefined {
  const value = environment[variable] ?? '';
  if (value === '') return undefined;
  const issue = configurationSchema.shape[section].safeParse({ [key]: value }).error?.issues[0];
  if (issue === undefined) return value;
  throw new QuoinError(code, `${key === 'secret' ? variable : `${variable}=${value}`}: ${issue.message}`);
}

/** Returns the variables as values of `--set`. Throws USAGE. */
export function readVariableOverrides(environment: Environment): string[] {
  return SETTINGS.flatMap((setting) => {
    const value = readVariable(environment, setting, 'USAGE');
    const [, section, key] = setting;
    return value === undefined ? [] : `${section}.${key}=${JSON.stringify(value)}`;
  });
}

/** Adds the variables for access to the options of an embedded node, unless those have the key. Throws CONFIG_INVALID. */
export function withAccessVariables(
  options: Readonly<Record<string, unknown>>,
  environment: Environment,
): object {
  const completed = { ...options };
  for (const setting of ACCESS_SETTINGS) {
    const [, section, key] = setting;
    const { [section]: given = {} } = completed;
    // The schema reports a section that is not a group of keys.
    if (typeof given !== 'object' || given === null || Array.isArray(given) || key in given) continue;
    const value = readVariable(environment, setting, 'CONFIG_INVALID');
    if (value !== undefined) completed[section] = { ...given, [key]: value };
  }
  return completed;
}
