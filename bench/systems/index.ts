/** All systems, in the order in which they run. */
import { bare } from './bare.js';
import { etcd } from './etcd.js';
import { nats } from './nats.js';
import { eventualOne, eventualTwo, quoin, quoinDefault } from './quoin.js';
import { redisCluster, redisReplicated } from './redis.js';
import type { System } from './system.js';

export const SYSTEMS: readonly System[] = [
  quoin,
  quoinDefault,
  eventualOne,
  eventualTwo,
  etcd,
  nats,
  redisCluster,
  redisReplicated,
  bare,
];
