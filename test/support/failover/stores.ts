/** The stores whose failover is compared: Quoin as `docs/operate/production.md` sets it up, and Redis with a Sentinel beside each server. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { QUOIN } from '../../../bench/support/checkout.js';
import { SECRETS } from '../manifests.js';
import { APPLICATION_HOST, SENTINEL_PORT, SERVERS, type Site } from './site.js';

export interface FailoverStore {
  readonly name: string;
  readonly dataPort: number;
  readonly routes: readonly ('Sentinel' | 'HAProxy')[];
  start(site: Site, host: string): Promise<void>;
  /** Adds the applications' user, and returns the variables with its login. */
  addUser?(site: Site): Promise<string[]>;
  /** Returns whether this server is prepared for the failure of any server. */
  isReady(site: Site, host: string, master: string): Promise<boolean>;
  /** What an operator does before stopping the master. */
  handOver?(site: Site, master: string): Promise<void>;
}

export const QUOIN_STORE: FailoverStore = {
  name: 'Quoin',
  dataPort: SENTINEL_PORT,
  routes: ['Sentinel', 'HAProxy'],
  async start(site, host) {
    const configuration = site.writeFile(`${host}.yaml`, [
      `node: { id: n${host.at(-1)}, dataDir: '${join(site.directory.path, host)}' }`,
      'listen: { resp: 0.0.0.0:7001, http: 0.0.0.0:8001, grpc: 0.0.0.0:9001 }',
      `advertise: ${host}`,
      `cluster: { join: [${SERVERS.map((server) => `${server}:9001`).join(', ')}] }`,
      `security: { users: [{ name: admin, password: '\${QUOIN_ADMIN_PASSWORD}', rules: '~* &* +@all' }] }`,
    ]);
    site.adminPassword = SECRETS.QUOIN_ADMIN_PASSWORD;
    const variables = Object.entries(SECRETS).map((variable) => variable.join('='));
    await site.start(host, 'env', ...variables, process.execPath, QUOIN, 'start', '--config', configuration);
  },
  async addUser(site) {
    const password = 'for-the-applications';
    const words = [
      'user',
      'add',
      'app',
      '~*',
      '&*',
      '--password-file',
      site.writeFile('password', [password]),
    ];
    const url = `redis://admin:${site.adminPassword}@${SERVERS[0]}:7001`;
    await site.run(APPLICATION_HOST, process.execPath, QUOIN, ...words, '--url', url, '--timeout', '90s');
    return ['REDIS_USERNAME=app', `REDIS_PASSWORD=${password}`];
  },
  async isReady(site, host) {
    const body = await site.run(
      APPLICATION_HOST,
      'curl',
      '-s',
      '--noproxy',
      '*',
      `http://${host}:8001/readyz`,
    );
    return body.includes('"ready":true');
  },
};

const REDIS_PORT = 6380;

export const REDIS_STORE: FailoverStore = {
  name: 'Redis',
  dataPort: REDIS_PORT,
  routes: ['Sentinel'],
  async start(site, host) {
    const { path } = site.directory;
    // Both programs rewrite their files, and need them again after a restart.
    const configure = (name: string, ...lines: readonly string[]): string =>
      existsSync(join(path, name))
        ? join(path, name)
        : site.writeFile(name, [`dir "${path}"`, 'protected-mode no', ...lines]);
    const server = configure(
      `${host}.conf`,
      `port ${REDIS_PORT}`,
      `dbfilename ${host}.rdb`,
      'repl-diskless-sync-delay 0',
      host === SERVERS[0] ? '' : `replicaof ${SERVERS[0]} ${REDIS_PORT}`,
    );
    const sentinel = configure(
      `${host}-sentinel.conf`,
      `port ${SENTINEL_PORT}`,
      `sentinel monitor mymaster ${SERVERS[0]} ${REDIS_PORT} 2`,
      'sentinel down-after-milliseconds mymaster 5000',
      'sentinel failover-timeout mymaster 5000',
    );
    await site.start(host, 'redis-server', server);
    await site.start(host, 'redis-server', sentinel, '--sentinel');
  },
  async isReady(site, host, master) {
    const view = await site.call(host, SENTINEL_PORT, 'INFO sentinel');
    const replication = await site.call(host, REDIS_PORT, 'INFO replication');
    return (
      view.includes('sentinel_tilt:0') &&
      view.some((line) => line.endsWith('slaves=2,sentinels=3')) &&
      replication.includes(host === master ? 'connected_slaves:2' : 'master_link_status:up')
    );
  },
  async handOver(site, master) {
    await site.call(SERVERS.find((host) => host !== master)!, SENTINEL_PORT, 'SENTINEL FAILOVER mymaster');
  },
};
