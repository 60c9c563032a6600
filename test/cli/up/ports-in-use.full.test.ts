/** The command line names the process that occupies a port. */
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { findListeners } from '../../../src/env/real/platform/port-owners.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { requireTools } from '../../support/tools.js';
import { expectFailure, quoin } from '../memory-io.js';

requireTools('linux');

test('up names the port that is in use and leaves nothing behind', async () => {
  const dir = createTestDirectory();
  const base = await freeBasePort(quoinPortOffsets(2));
  // The second node's RESP, the only node's HTTP and the only node's gRPC port.
  for (const [offset, nodes] of [
    [1, 2],
    [1000, 1],
    [2000, 1],
  ] as const) {
    const port = base + offset;
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
    try {
      const where = ['--dir', join(dir, 'data'), '--base-port', `${base}`, '--nodes', `${nodes}`];
      const outcome = await quoin(['up', ...where]);
      expectFailure(outcome, 1, 'ADDRESS_IN_USE');
      expect(outcome.err).toContain(`127.0.0.1:${port}`);
      expect(outcome.err).toContain(`(pid ${process.pid})`);
      // The suggested command works: it uses other ports, and a directory that is not bound to the occupied ones.
      const [, advised = ''] = /`quoin (up --base-port \d+ --dir [^`]+)`/.exec(outcome.err) ?? [];
      const [, , basePort = '', , other = ''] = advised.split(' ');
      expect([Number(basePort) > base, other]).toEqual([true, join(dir, 'data')]);
      const config = ['--set', `listen.resp=127.0.0.1:${port}`, `node.dataDir=${join(dir, 'node')}`];
      const ports = ['listen.http=127.0.0.1:0', 'listen.grpc=127.0.0.1:0'];
      const start = await quoin(['start', ...config, ...ports]);
      expectFailure(start, 1, 'ADDRESS_IN_USE');
      expect(start.err).toContain(`(pid ${process.pid})`);
    } finally {
      await new Promise((resolve) => server.close(resolve));
    }
  }
  expect(() => readFileSync(join(dir, 'data', 'cluster.json'))).toThrow();
});

test('a listener is found although its process closes another descriptor during the search', async () => {
  const lower = openSync('/dev/null', 'r');
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  // The search reuses this number to list the descriptors, and closes it before it reads them.
  closeSync(lower);
  const { port } = server.address() as AddressInfo;
  expect(findListeners([port]).get(port)?.pid).toBe(process.pid);
});
