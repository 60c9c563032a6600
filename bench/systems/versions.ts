/** The versions of the programs beside which Quoin is measured. */
import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { hasInstalledPackages, PACKAGES_FOLDER } from '../support/redis-packages.js';

const queryProgram = (program: string): string | undefined =>
  /\d+\.\d+\.\d+/.exec(String(spawnSync(program, ['--version']).stdout))?.[0];

function queryPackage(name: string): string | undefined {
  if (!hasInstalledPackages()) return undefined;
  return (createRequire(join(PACKAGES_FOLDER, 'package.json'))(`${name}/package.json`) as { version: string })
    .version;
}

const VERSION_QUERIES = {
  BullMQ: () => queryPackage('bullmq'),
  etcd: () => queryProgram('etcd'),
  ioredis: () => queryPackage('ioredis'),
  Redis: () => queryProgram('redis-server'),
  SQLite: () => process.versions.sqlite,
  Valkey: () => queryProgram('valkey-server'),
};

export type ComparedProgram = keyof typeof VERSION_QUERIES;

/** Returns texts such as `etcd 3.4.23`, for those programs that are installed. */
export function listPeerVersions(peers: readonly ComparedProgram[]): string[] {
  return peers.flatMap((peer) => {
    const version = VERSION_QUERIES[peer]();
    return version === undefined ? [] : `${peer} ${version}`;
  });
}
