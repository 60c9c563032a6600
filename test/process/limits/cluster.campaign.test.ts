/**
 * A real node with a capped heap meets the limits of a cluster with very many nodes.
 * It varies `test/cluster/cluster-size.test.ts`.
 */
import { test } from 'vitest';
import { LIMITS, type LimitName } from '../../../src/base/limits.js';
import { CLUSTER_PROBES } from './cluster-probes.js';

test.each(Object.entries(CLUSTER_PROBES))(
  '%s: holds through a checkpoint and a crash, and rejects one more',
  (name, probe) => probe(LIMITS[name as LimitName]),
);
