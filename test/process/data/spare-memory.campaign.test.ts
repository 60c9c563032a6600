/**
 * A node with a full cache fills its container with a bucket in memory, and still serves large requests. The kernel enforces the limit
 * if `QUOIN_CGROUP` names a cgroup for the node. Otherwise the node reads its limit from a replaced file, which needs no privileges, and
 * only the test checks the memory for which the kernel would kill the node.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { computeHeapSizes } from '../../../src/base/memory/budget.js';
import { buildNodeEnvironment } from '../../../src/cli/up/node-process.js';
import { Fleet, fetchMetric, portOf } from '../../support/processes/fleet.js';
import { connectRealClient } from '../../support/processes/real-clients.js';

const MIB = 2 ** 20;
const LIMIT_MIB = 1024;
const LISTS = 700;
const ELEMENTS = Array.from({ length: 100 }, (_, n) => String(n).padEnd(1500));
/** The rest of the process takes about 270 MiB, and the large value needs 128 MiB to be free, which leaves less than the cache had. */
const BUCKET_MIB = 576;
const VALUE = Buffer.alloc(MIB / 8);

/** The manual asks for this flag. Node.js 24 would size its young generation by the machine's memory, because it does not read the replaced file. */
const NODE_OPTIONS = `NODE_OPTIONS=--max-semi-space-size=${computeHeapSizes(LIMIT_MIB * MIB).semiSpaceMb}`;

const PRELOAD = `
const fs = require('node:fs');
const { readFileSync } = fs;
const LIMIT_FILE = /^\\/sys\\/fs\\/cgroup\\/.*memory\\.(max|limit_in_bytes)$/;
fs.readFileSync = (path, ...rest) => (LIMIT_FILE.test(path) ? '${LIMIT_MIB * MIB}' : readFileSync(path, ...rest));
require('node:module').syncBuiltinESMExports();
`;

/** Returns a command that runs the rest of its arguments under the limit. */
function prepareLimit(directory: string): string[] {
  const cgroup = process.env.QUOIN_CGROUP;
  if (cgroup === undefined) {
    const preload = join(directory, 'limit.cjs');
    writeFileSync(preload, PRELOAD);
    return ['env', `${NODE_OPTIONS} --require=${preload}`];
  }
  // A directory that is no cgroup must fail the test, so these files are not created.
  writeFileSync(join(cgroup, 'memory.max'), String(LIMIT_MIB * MIB), { flag: 'r+' });
  writeFileSync(join(cgroup, 'memory.swap.max'), '0', { flag: 'r+' });
  return ['sh', '-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', cgroup, 'env', NODE_OPTIONS];
}

test.runIf(process.platform === 'linux')(
  'a full cache gives way to a bucket in memory and to a large value',
  { timeout: 600_000 },
  async () => {
    const sections = { limits: { memory: `${LIMIT_MIB}mb` }, storage: { checkpointInterval: '5s' } };
    const fleet = await Fleet.prepare({ nodes: 1, sections });
    onTestFinished(() => fleet.stop());
    const node = fleet.node('n1');
    const tunables = buildNodeEnvironment().GLIBC_TUNABLES;
    const wrapper = [...prepareLimit(dirname(node.configurationPath)), 'env', `GLIBC_TUNABLES=${tunables}`];
    const { pid } = fleet.startNode('n1', { wrapper });
    await fleet.untilReady();
    const client = await connectRealClient('ioredis', portOf(node.resp));
    onTestFinished(() => client.close());
    let peakMib = 0;
    const timer = setInterval(() => {
      const status = readFileSync(`/proc/${pid}/status`, 'latin1');
      peakMib = Math.max(peakMib, Number(/^RssAnon:\s*(\d+)/m.exec(status)?.[1]) / 1024);
    }, 5);
    onTestFinished(() => clearInterval(timer));
    const readLists = async (): Promise<void> => {
      for (let list = 0; list < LISTS; list++) {
        const reply = (await client.call('LRANGE', `list${list}`, '0', '-1')) as string[];
        if (reply.join() !== ELEMENTS.join()) expect.fail(`list ${list} has other elements`);
      }
    };
    const fetchEngineMib = async (): Promise<number> =>
      (await fetchMetric(node.http, 'quoin_memory_bytes')) / MIB;

    for (let list = 0; list < LISTS; list++) await client.call('RPUSH', `list${list}`, ...ELEMENTS);
    await expect.poll(fetchEngineMib, { timeout: 120_000, interval: 500 }).toBeLessThan(10);
    await readLists();
    await readLists();
    expect(await fetchEngineMib()).toBeGreaterThan(80);

    const response = await fetch(`http://${node.http}/v1/buckets`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ name: 'sessions', engine: 'memory', keys: 'spread' }),
    });
    expect(response.status).toBe(201);
    await client.call('SELECT', 'sessions');
    for (let n = 0; n < (BUCKET_MIB * MIB) / VALUE.length; n++) await client.call('SET', `key${n}`, VALUE);
    await client.call('SELECT', 'default');
    await readLists();
    // The figure includes the last writes until a checkpoint has stored them.
    await expect.poll(fetchEngineMib, { interval: 500 }).toBeLessThan(BUCKET_MIB + 40);

    const large = 'x'.repeat(32 * MIB);
    expect(await client.call('SET', 'large', large)).toBe('OK');
    expect((await client.call('GET', 'large')) === large).toBe(true);
    expect(peakMib).toBeLessThan(LIMIT_MIB);
  },
);
