/** One instance of the shop, with a Quoin node inside. README.md lists the settings. */
import { startNode } from 'quoin';
import { buckets, createApp } from './app.js';

const { QUOIN_ID: id, QUOIN_JOIN: join, QUOIN_PORT: peerPort = 0, HOST: host = '127.0.0.1' } = process.env;
const { DATA_DIR: dataDir = `.quoin/${id}`, PORT: port = 3000 } = process.env;
const { SESSION_SECRET: secret = 'for trying out only, never in production' } = process.env;

const node = await startNode({
  // A fixed few instances have an id and hold the data. All others only coordinate, and may be killed at any time.
  node: id === undefined ? { roles: ['coordinator'] } : { id, dataDir },
  listen: { resp: `${host}:0`, http: `${host}:0`, grpc: `${host}:${peerPort}` },
  cluster: { join: join?.split(',') ?? [] },
  buckets,
});
void node.ended.then((error) => {
  if (error !== undefined) throw error;
});
await node.ready();

const url = `redis://${node.addresses.resp}`;
const app = await createApp({ store: node, url, secret, logger: { level: 'warn' } });
const address = await app.listen({ host, port: Number(port) });

// The application finishes its requests and jobs while the node still answers.
for (const signal of ['SIGTERM', 'SIGINT'])
  process.once(signal, async () => {
    await app.close();
    await node.stop();
  });
console.log(JSON.stringify({ id: node.id, address, dashboard: `http://${node.addresses.http}` }));
