/**
 * What a release has stored, as `scripts/record-stored-data.ts` keeps it in `test/process/fixtures/stored`.
 *
 * A recording has a folder for each topology, with the directories `n1` to `n3` of killed nodes and a `manifest.json`.
 * That of the managed cluster also has `backup.quoin` and `archive`, and the folder `lone` has one node that was stopped.
 * A recording never changes, so its manifest has all that a test must know.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { ROOT } from '../../../bench/support/checkout.js';

export type Topology = 'managed' | 'ring' | 'shards';

/** The early writes come before the last checkpoint, the backup and the end of the archive, and the late ones after them. */
export type Phase = 'early' | 'late';

/** The descriptions of all keys, by bucket and key. */
export type Content = Record<string, Record<string, string>>;

export interface BucketPolicy {
  readonly name: string;
  readonly replication: string;
  readonly engine: string;
  readonly keys?: 'spread';
}

/** A write that had not reached all its replicas when the nodes were killed. */
export interface PendingWrite {
  readonly bucket: string;
  readonly key: string;
  /** No other write has this value, so a search of the files finds the write. */
  readonly value: string;
  /** The nodes whose logs have it. */
  readonly holders: readonly string[];
  readonly isAcknowledged: boolean;
}

export interface Manifest {
  readonly version: string;
  readonly topology: Topology;
  /** The buckets of the configuration, which has no entry for `default`. */
  readonly buckets: readonly BucketPolicy[];
  /** What the release itself has read after each phase. */
  readonly content: Readonly<Record<Phase, Content>>;
  /** The ETag of `early:text` and of `late:text`, by the path `BUCKET/KEY`. */
  readonly versions: Readonly<Record<string, string>>;
  readonly pending: readonly PendingWrite[];
  /** A time before the early phase, and the keys that the archive has for it. */
  readonly archived?: { readonly moment: string; readonly content: Content } | undefined;
}

/** A majority of the managed cluster has logged the creation of this bucket, but no node has applied it. */
export const PENDING_BUCKET = 'pending-bucket';

/** The configuration lists a user and a bucket of this name, and commands have removed both. */
export const REMOVED_ENTRY = 'removed';

/** A restore of `default` from the backup into this bucket was interrupted. */
export const RESTORED_BUCKET = 'restored';

/** This user may read the keys `early:*`. */
export const USER = { name: 'app', password: 'stored-password', rules: '~early:* +@read' };

/** The first release with each feature. */
const FIRST_RELEASES = {
  'other designs': '0.2.0',
  users: '0.2.0',
  backups: '0.2.0',
  migrations: '0.2.0',
  collections: '0.3.0',
  'keys together': '0.3.0',
  hyperloglogs: '0.4.0',
  'quick moves of empty slots': '0.5.0',
  tables: '0.6.0',
  'table versions': '0.7.0',
  'applied entries': '0.10.0',
  'checked migrations': '0.10.0',
  'freed logs': '0.10.0',
  'indexes of paths and nulls': '0.10.0',
  'ordered jobs': '0.10.0',
  'restore runs': '0.10.0',
};

export function hasFeature(version: string, feature: keyof typeof FIRST_RELEASES): boolean {
  return version.localeCompare(FIRST_RELEASES[feature], 'en', { numeric: true }) >= 0;
}

export function listTopologies(version: string): Topology[] {
  return hasFeature(version, 'other designs') ? ['managed', 'ring', 'shards'] : ['managed'];
}

export const findRecording = (version: string): string =>
  join(ROOT, `test/process/fixtures/stored/${version}.tar.br`);

/** Puts the files of one part into a folder that exists. */
export function unpackRecording(version: string, part: Topology | 'lone', folder: string): Manifest {
  const input = brotliDecompressSync(readFileSync(findRecording(version)));
  execFileSync('tar', ['--extract', '--strip-components=1', '--directory', folder, part], { input });
  return JSON.parse(readFileSync(join(folder, 'manifest.json'), 'utf8')) as Manifest;
}

/** Whether any file below a folder has this text. */
export function containsText(folder: string, text: string): boolean {
  return readdirSync(folder, { recursive: true, withFileTypes: true }).some(
    (entry) => entry.isFile() && readFileSync(join(entry.parentPath, entry.name)).includes(text),
  );
}
