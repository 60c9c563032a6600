/**
 * All routes of a node, by `operationId`. A new route is an object in a file of this folder and a line in this list.
 */

import { ANYBODY } from '../../auth/requirements.js';
import { openApiDocument } from '../openapi.js';
import { type HttpRoute, jsonResponse } from '../route.js';
import { backUp } from './backup.js';
import {
  applyBucketEntry,
  createBucket,
  dropBucket,
  getBucket,
  listBuckets,
  putBucket,
  updateBucket,
} from './buckets.js';
import { listChangedKeys } from './changed.js';
import { admitNode, discardKeptCopy, getCluster, listNodes, removeNode, replaceNode } from './cluster.js';
import { awaitCommand, runCommand } from './commands.js';
import { getCompaction, startCompaction } from './compaction.js';
import { runConsoleCommands } from './console.js';
import { getCoordinator } from './coordinator.js';
import {
  getBucketUsage,
  getClusterRates,
  getClusterStatus,
  getDashboard,
  getRights,
  getSlowLog,
} from './dashboard.js';
import { changeElements, listElements } from './elements.js';
import { listEntries } from './entries.js';
import { confirmReplicationKey, getNextReplicationKey } from './foreign-replicas.js';
import { getHealth, getMetrics, getReadiness } from './health.js';
import { describeKeys } from './key-details.js';
import { deleteKey, getKey, postKey, putKey } from './kv.js';
import { raiseLevel } from './level.js';
import { listKeys } from './listing.js';
import { leaveLock, takeLock } from './locks.js';
import { runOperations } from './operations.js';
import { changePrimary, listPrimaries } from './primaries.js';
import { getMoveProgress, pauseMoves, rebalance, resumeMoves } from './rebalance.js';
import { doubleShards, listShards } from './shards.js';
import { getDefault, putDefault, waitUntilClean } from './simple.js';
import { getSlots, moveSlots } from './slots.js';
import { listBigKeys, listHotKeys } from './top-keys.js';
import { runUpstashCommand, runUpstashPipeline, runUpstashTransaction } from './upstash.js';
import { watchKeys } from './watch.js';

/** Made at the first request, since it never changes. */
let document: string | undefined;

const getDescription: HttpRoute = {
  method: 'GET',
  path: '/openapi.json',
  needs: ANYBODY,
  tag: 'Node',
  summary: 'Get this OpenAPI document',
  responses: { 200: jsonResponse('An OpenAPI document.', { type: 'object' }) },
  handle({ reply }) {
    document ??= JSON.stringify(openApiDocument(ROUTES));
    return reply.type('application/json; charset=utf-8').send(document);
  },
};

export const ROUTES: Readonly<Record<string, HttpRoute>> = {
  getKey,
  putKey,
  postKey,
  deleteKey,
  listKeys,
  listEntries,
  runOperations,
  runCommand,
  awaitCommand,
  describeKeys,
  listBigKeys,
  listElements,
  changeElements,
  runConsoleCommands,
  runUpstashCommand,
  runUpstashPipeline,
  runUpstashTransaction,
  watchKeys,
  takeLock,
  leaveLock,
  listChangedKeys,
  getDefault,
  putDefault,
  listBuckets,
  createBucket,
  getBucket,
  putBucket,
  applyBucketEntry,
  updateBucket,
  dropBucket,
  getCluster,
  getClusterStatus,
  getClusterRates,
  getBucketUsage,
  getSlowLog,
  listHotKeys,
  getSlots,
  moveSlots,
  getMoveProgress,
  rebalance,
  pauseMoves,
  resumeMoves,
  raiseLevel,
  listPrimaries,
  changePrimary,
  listShards,
  reshard: doubleShards,
  listNodes,
  removeNode,
  replaceNode,
  admitNode,
  discardKeptCopy,
  getCoordinator,
  backUp,
  waitUntilClean,
  getCompaction,
  startCompaction,
  getDashboard,
  getRights,
  getHealth,
  getReadiness,
  getMetrics,
  getDescription,
  getNextReplicationKey,
  confirmReplicationKey,
};
