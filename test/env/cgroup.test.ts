import { expect, test } from 'vitest';
import { readCgroupLimit } from '../../src/env/real/cgroup.js';

const V2 = '0::/pod/node\n';
const V1 = '5:cpu:/other\n4:memory,hugetlb:/pod/node\n0::/other\n';

test.each<[string, string, Record<string, string>, number]>([
  ['its own limit', V2, { 'pod/node/memory.max': '512', 'pod/memory.max': '900' }, 512],
  ["a parent's limit", V2, { 'pod/node/memory.max': 'max', 'pod/memory.max': '512' }, 512],
  ['no soft limit', V2, { 'pod/node/memory.max': '900', 'pod/node/memory.high': '100' }, 900],
  ["its container's limit", '0::/\n', { 'memory.max': '512' }, 512],
  ['no limit of a namespace that it has left', '0::/../other\n', { 'memory.max': '512' }, Infinity],
  ['no limit without cgroups', '', {}, Infinity],
  ["a parent's limit in version 1", V1, { 'memory/pod/memory.limit_in_bytes': '512' }, 512],
  ['no soft limit in version 1', V1, { 'memory/pod/node/memory.soft_limit_in_bytes': '100' }, Infinity],
  [
    'the limit of a hidden parent in version 1',
    V1,
    { 'memory/memory.limit_in_bytes': '900', 'memory/memory.stat': 'rss 1\nhierarchical_memory_limit 512' },
    512,
  ],
])('a process has %s', (_what, cgroups, files, limit) => {
  const read = (path: string): string | undefined =>
    path === '/proc/self/cgroup' ? cgroups : files[path.replace('/sys/fs/cgroup/', '')]?.concat('\n');
  expect(readCgroupLimit(read)).toBe(limit);
});
