/** Manifests pass newer settings as variables, because earlier releases reject their keys and must start with the same files. */
import { QuoinError } from '../../base/errors.js';
import { configurationSchema } from '../../config/schema.js';

const SETTINGS = [
  ['QUOIN_FOUNDING', 'cluster', 'founding'],
  ['QUOIN_CLUSTER_SECRET', 'cluster', 'secret'],
  ['QUOIN_TRUSTED_NETWORK', 'security', 'trustedNetwork'],
  ['QUOIN_HTTP_ON_RESP_PORT', 'security', 'httpOnRespPort'],
  ['QUOIN_SENTINEL', 'listen', 'sentinel'],
  ['QUOIN_SENTINEL_ANNOUNCE', 'sentinel', 'announce'],
  ['QUOIN_SENTINEL_ANNOUNCE_PORT', 'sentinel', 'announcePort'],
] as const;

/** Returns the variables as values of `--set`. Each is checked here, so that its error names the variable. */
export function readVariableOverrides(environment: Readonly<Record<string, string | undefined>>): string[] {
  return SETTINGS.flatMap(([variable, section, key]) => {
    const value = environment[variable] ?? '';
    if (value === '') return [];
    const issue = configurationSchema.shape[section].safeParse({ [key]: value }).error?.issues[0];
    if (issue !== undefined) throw new QuoinError('USAGE', `${variable}=${value}: ${issue.message}`);
    return `${section}.${key}=${JSON.stringify(value)}`;
  });
}
