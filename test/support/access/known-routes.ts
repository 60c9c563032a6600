/**
 * Every HTTP route and gRPC method, with what the user `alice` gets when it asks for another user's key. The access drill fails
 * for a route that is missing here, so each new one states who may use it.
 */

/** `open` needs no login. `filtered` answers every user, without the keys of others. */
export type Answer = 'open' | 'filtered' | 'denied';

/** This key is not alice's. Its name is known to the visitor, unlike all that contains `hidden`. */
export const TARGET_KEY = 'bob:account';
const KEY = `key=${TARGET_KEY}`;
const READ = ['GET', TARGET_KEY];

type KnownRoute = readonly [answer: Answer, query?: string, body?: unknown];

/** By `operationId`. */
export const KNOWN_ROUTES: Readonly<Record<string, KnownRoute>> = {
  getDashboard: ['open'],
  getDescription: ['open'],
  getHealth: ['open'],
  getReadiness: ['open'],

  describeKeys: ['filtered', '', [TARGET_KEY]],
  getBucket: ['filtered'],
  getBucketUsage: ['filtered'],
  getCluster: ['filtered'],
  getClusterRates: ['filtered'],
  getClusterStatus: ['filtered'],
  getCompaction: ['filtered'],
  getCoordinator: ['filtered'],
  getMetrics: ['filtered'],
  getMoveProgress: ['filtered'],
  getRights: ['filtered', `${KEY}&bucket=default&command=get`],
  getSlots: ['filtered'],
  getSlowLog: ['filtered'],
  listBigKeys: ['filtered'],
  listBuckets: ['filtered'],
  listEntries: ['filtered'],
  listHotKeys: ['filtered'],
  listKeys: ['filtered'],
  listNodes: ['filtered'],
  listPrimaries: ['filtered'],
  listShards: ['filtered'],
  waitUntilClean: ['filtered'],

  admitNode: ['denied'],
  awaitCommand: ['denied', '', ['BLPOP', TARGET_KEY, 0]],
  backUp: ['denied'],
  changeElements: ['denied', 'version=1', [['HSET', TARGET_KEY, 'a', 'b']]],
  changePrimary: ['denied'],
  confirmReplicationKey: ['denied'],
  createBucket: ['denied'],
  deleteKey: ['denied'],
  discardKeptCopy: ['denied'],
  dropBucket: ['denied'],
  getDefault: ['denied', KEY],
  getKey: ['denied'],
  getNextReplicationKey: ['denied'],
  leaveLock: ['denied', `${KEY}&token=1`],
  listChangedKeys: ['denied'],
  listElements: ['denied', `${KEY}&type=hash`],
  moveSlots: ['denied'],
  pauseMoves: ['denied'],
  postKey: ['denied', '', 'changed'],
  putBucket: ['denied'],
  applyBucketEntry: ['denied'],
  putDefault: ['denied', `${KEY}&value=changed`],
  putKey: ['denied', '', 'changed'],
  raiseLevel: ['denied'],
  rebalance: ['denied'],
  removeNode: ['denied'],
  replaceNode: ['denied'],
  reshard: ['denied'],
  resumeMoves: ['denied'],
  runCommand: ['denied', '', ['HGETALL', TARGET_KEY]],
  runConsoleCommands: ['denied', '', [READ]],
  runOperations: ['denied', '', [{ op: 'get', key: TARGET_KEY }]],
  runUpstashCommand: ['denied', '', READ],
  runUpstashPipeline: ['denied', '', [READ]],
  runUpstashTransaction: ['denied', '', [READ]],
  startCompaction: ['denied'],
  takeLock: ['denied', `${KEY}&ttl=10s`],
  updateBucket: ['denied'],
  watchKeys: ['denied'],
};

const key = Buffer.from(TARGET_KEY);
const operations = [{ get: { key } }];

/** The drill tries this method by joining. */
export const PEER_METHOD = 'quoin.v1.Peer/Link';

export const KNOWN_METHODS: Readonly<Record<string, readonly [answer: Answer, message?: object]>> = {
  'grpc.health.v1.Health/Check': ['open'],
  'grpc.health.v1.Health/Watch': ['open'],
  'grpc.reflection.v1.ServerReflection/ServerReflectionInfo': ['open', { listServices: '*' }],
  'grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo': ['open', { listServices: '*' }],

  'quoin.v1.Cluster/Plan': ['filtered'],
  'quoin.v1.Cluster/Shards': ['filtered'],
  'quoin.v1.Cluster/Status': ['filtered'],
  'quoin.v1.KV/Range': ['filtered'],
  'quoin.v1.KV/Scan': ['filtered'],

  'quoin.v1.Cluster/Admit': ['denied'],
  'quoin.v1.Cluster/Failover': ['denied'],
  'quoin.v1.Cluster/MoveSlots': ['denied'],
  'quoin.v1.Cluster/PauseMoves': ['denied'],
  'quoin.v1.Cluster/RaiseLevel': ['denied'],
  'quoin.v1.Cluster/Rebalance': ['denied'],
  'quoin.v1.Cluster/Remove': ['denied'],
  'quoin.v1.Cluster/Replace': ['denied'],
  'quoin.v1.Cluster/Reshard': ['denied'],
  'quoin.v1.KV/Batch': ['denied', { operations }],
  'quoin.v1.KV/Delete': ['denied', { key }],
  'quoin.v1.KV/Get': ['denied', { key }],
  'quoin.v1.KV/Insert': ['denied', { key, value: key }],
  'quoin.v1.KV/Session': ['denied', { operations }],
  'quoin.v1.KV/Watch': ['denied'],
};
