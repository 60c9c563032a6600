/**
 * The secret that a cluster on one machine makes for itself, with one secret on each line of its file. The file is outside the
 * data directories and no configuration names it, so a release that knows no secret still starts.
 *
 * Invariants:
 * - only the owner can read the file;
 * - the file is never replaced, so nodes that start at the same time agree on it.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, linkSync, rmSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { QuoinError } from '../../base/errors.js';
import { splitSecrets } from '../../config/secret-text.js';
import type { NodeConfiguration } from '../../config/types.js';
import { diskError } from '../../env/real/disk-errors.js';
import { makeOwnedDirectory, replaceWithDraft, writeDurableFile } from '../../env/real/permissions.js';
import { readWholeFile } from '../../env/real/platform/busy-files.js';
import { syncDirectoryBlocking } from '../../env/real/platform/sync-directory.js';

/** The name of the file in the directory of `quoin up` or `startCluster`. */
export const SECRET_FILE = 'cluster.secret';

const SECRET_BYTES = 32;

export function newSecret(): string {
  return randomBytes(SECRET_BYTES).toString('hex');
}

/** Returns whether a node has neither a secret nor a certificate with which all its peers could recognize it. */
export function lacksPeerCredentials({ cluster, security }: NodeConfiguration): boolean {
  // While TLS is optional, some peers may have no certificate yet.
  return cluster.secrets === undefined && (security?.tls?.ca === undefined || security.tls.optional);
}

export function withSecrets(configuration: NodeConfiguration, secrets: readonly string[]): NodeConfiguration {
  return { ...configuration, cluster: { ...configuration.cluster, secrets } };
}

/** In a directory such as `/tmp`, another user could have put a file there whose secret they know. */
export function hasSecretFile(path: string): boolean {
  if (!existsSync(path)) return false;
  const { uid } = statSync(path);
  return uid === process.geteuid?.() || uid === statSync(dirname(path)).uid;
}

export function readSecretFile(path: string): string[] {
  let text: string;
  try {
    text = readWholeFile(path).toString();
  } catch (error) {
    throw diskError(error, 'read', path);
  }
  const secrets = splitSecrets(text);
  if (secrets.length > 0) return secrets;
  throw new QuoinError('CONFIG_INVALID', `${path} is empty`, {
    remedy: 'Write the secret of the cluster into it, or remove it while all nodes are stopped.',
  });
}

/** Writes a new secret unless the file exists. */
export function makeSecretFile(path: string): void {
  if (existsSync(path)) return;
  const draft = `${path}.${randomBytes(4).toString('hex')}.new`;
  try {
    makeOwnedDirectory(dirname(path));
    writeDurableFile(draft, `${newSecret()}\n`, { mode: 0o600, flag: 'wx' });
    try {
      linkSync(draft, path);
      syncDirectoryBlocking(dirname(path));
    } catch {
      // Another process was first, or the file system has no hard links.
      if (!existsSync(path)) replaceWithDraft(path, draft);
    }
    rmSync(draft, { force: true });
  } catch (error) {
    throw diskError(error, 'write', path);
  }
}
