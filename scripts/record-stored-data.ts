/**
 * `npm run stored:record VERSION [FOLDER]`: keeps what a release stores, for `test/process/releases/stored-data.test.ts`.
 *
 * The release's package in `test/process/fixtures` does the writing, or the built checkout in FOLDER for a release without one.
 */
import { ok } from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { brotliCompressSync, constants } from 'node:zlib';
import { type Release, readRelease, unpackRelease, type Version } from '../bench/support/releases.js';
import { Fleet } from '../test/support/processes/fleet.js';
import { recordLoneNode } from '../test/support/stored/lone-node.js';
import { recordCluster } from '../test/support/stored/record.js';
import {
  containsText,
  findRecording,
  hasFeature,
  listTopologies,
  type Topology,
} from '../test/support/stored/recording.js';

/** Nodes first call the addresses in their stored map. No test listens on this one. */
const HOST = '127.0.0.99';
/** Configurations, filler bytes that a node writes again, and the files that speak of this machine. */
const OMITTED = /^(n\d\.yaml|reserve(-small)?|LOCK|lock\.mdb|LOG(\.old.*)?|local-login\.json)$/;
const TAR = ['--create', '--sort=name', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner'];
const COMPRESSION = {
  [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS,
  [constants.BROTLI_PARAM_QUALITY]: 9,
};

async function recordPart(release: Release, part: Topology | 'lone', folder: string): Promise<void> {
  const fleet = await Fleet.prepare({ host: HOST, nodes: part === 'lone' ? 1 : 3 });
  try {
    const manifest = await (part === 'lone'
      ? recordLoneNode(fleet, release)
      : recordCluster(fleet, part, release));
    cpSync(fleet.directory, folder, { recursive: true, filter: (path) => !OMITTED.test(basename(path)) });
    writeFileSync(join(folder, 'manifest.json'), JSON.stringify(manifest, undefined, 1));
    ok(!containsText(folder, fleet.directory), 'a file names the directory of the recording');
  } catch (error) {
    process.stderr.write(fleet.output());
    throw error;
  } finally {
    await fleet.stop();
  }
}

const [version, checkout] = process.argv.slice(2);
ok(version !== undefined, 'usage: npm run stored:record VERSION [FOLDER]');
const directory = mkdtempSync(join(tmpdir(), 'quoin-recording-'));
try {
  const release =
    checkout === undefined
      ? unpackRelease(version as Version, join(directory, 'release'))
      : readRelease(resolve(checkout));
  ok(release.version === version, `the folder has version ${release.version}`);
  const parts = [
    ...listTopologies(version),
    ...(hasFeature(version, 'freed logs') ? (['lone'] as const) : []),
  ];
  for (const part of parts) await recordPart(release, part, join(directory, part));
  const archive = execFileSync('tar', [...TAR, '--directory', directory, ...parts], {
    maxBuffer: Infinity,
  });
  const recording = brotliCompressSync(archive, { params: COMPRESSION });
  writeFileSync(findRecording(version), recording);
  process.stdout.write(`${findRecording(version)}: ${Math.round(recording.length / 1000)} kB\n`);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
