/** One instance of the shop, with a Quoin node inside. README.md lists the settings. */
import { once } from 'node:events';
import { Quoin, type Store, startNode } from 'quoin';
import { buckets, createApp } from './app.js';

/** How long a stop waits for requests in progress. */
const GRACE_MS = 2000;

const { QUOIN_ID: id, QUOIN_JOIN: join, QUOIN_PORT: peerPort = 0, HOST: host = '127.0.0.1' } = process.env;
const {
  DATA_DIR: dataDir = `.quoin/${id ?? 'single'}`,
  PORT: port = 3000,
  DASHBOARD_PORT: httpPort = 0,
} = process.env;
const { SESSION_SECRET: givenSecret, QUOIN_ADMIN_PASSWORD: password } = process.env;
if (!/^(127\.[\d.]+|localhost)$/.test(host) && !(givenSecret && password))
  throw new Error(`other machines can reach ${host}, so set SESSION_SECRET and QUOIN_ADMIN_PASSWORD`);
const secret = givenSecret ?? 'for trying out only, never in production';
const login = password === undefined ? undefined : { username: 'admin', password };

async function openStore(): Promise<Store> {
  const listen = { resp: `${host}:0`, http: `${host}:${httpPort}`, grpc: `${host}:${peerPort}` };
  // The node reads QUOIN_CLUSTER_SECRET itself.
  const users = login ? [{ name: login.username, password: login.password, rules: '~* &* +@all' }] : [];
  const options = { listen, cluster: { join: join?.split(',') }, security: { users }, buckets };
  // A fixed few instances of a cluster have an id and hold the data. All others only coordinate, and may be killed at any time.
  const store =
    id !== undefined || join === undefined
      ? new Quoin(dataDir, { ...options, node: { id } })
      : await startNode({ ...options, node: { roles: ['coordinator'] } });
  await store.ready();
  return store;
}

await using store = await openStore();
const app = await createApp({ store, secret, login, logger: { level: 'warn' } });
try {
  const address = await app.listen({ host, port: Number(port) });
  const signals = [once(process, 'SIGTERM'), once(process, 'SIGINT')];
  console.log(JSON.stringify({ id: id ?? null, address, redis: store.url }));
  await Promise.race(signals);
} finally {
  // Fastify closes only the connections that are idle now. The others would stay for their keep-alive time of 72 s.
  setInterval(() => app.server.closeIdleConnections(), 20).unref();
  setTimeout(() => app.server.closeAllConnections(), GRACE_MS).unref();
  // The application finishes its requests and jobs while the store still answers.
  await app.close();
}
