/** More clients than the process may open files: the node refuses some of them, and goes on writing its log. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { Fleet, portOf, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { connectRealClient } from '../../support/processes/real-clients.js';
import { requireTools } from '../../support/tools.js';

requireTools('util-linux');

const OPEN_FILES = 256;
const CLIENTS = 300;
const VALUE = 'x'.repeat(1_000_000);
/** More than a segment of the log, so that new files are opened. */
const VALUES = 70;

test('client connections are capped so that the node keeps enough file descriptors', async () => {
  const fleet = await Fleet.prepare({ nodes: 1 });
  const clients: Socket[] = [];
  try {
    const node = fleet.startNode('n1', { wrapper: ['prlimit', `--nofile=${OPEN_FILES}:${OPEN_FILES}`] });
    await fleet.untilReady();
    expect(node.stderr).toContain('limits.maxConnections is lowered');
    const writer = await connectRealClient('ioredis', portOf(fleet.node('n1').resp));
    const rejections: string[] = [];
    for (let i = 0; i < CLIENTS; i++) {
      const client = connect(portOf(fleet.node('n1').resp), '127.0.0.1');
      client.on('data', (answer: Buffer) => rejections.push(answer.toString()));
      client.on('error', () => undefined);
      clients.push(client);
      await once(client, 'connect');
    }
    await waitFor('refusals', TIMEOUT_MS, () =>
      rejections.length >= CLIENTS - OPEN_FILES ? true : undefined,
    );
    expect(new Set(rejections)).toEqual(new Set(['-ERR max number of clients reached\r\n']));
    for (let i = 0; i < VALUES; i++) expect(await writer.call('SET', `large:${i}`, VALUE)).toBe('OK');
    writer.close();
    for (const client of clients) client.destroy();
    // With the clients gone, file descriptors are available again.
    await fleet.untilReady();
    expect(node.alive).toBe(true);
  } finally {
    for (const client of clients) client.destroy();
    await fleet.stop();
  }
});
