/** `quoin table export` as a process that writes to a pipe. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { QUOIN } from '../../../bench/support/checkout.js';
import { connect } from '../../../src/client/index.js';
import { Fleet } from '../../support/processes/fleet.js';

test('an export ends without an error when its reader closes the pipe, as head does', async () => {
  const fleet = await Fleet.start({ nodes: 1 });
  onTestFinished(() => fleet.stop());
  const url = `redis://${fleet.node('n1').resp}`;
  const client = connect({ nodes: [url] });
  onTestFinished(() => client.close());
  await client
    .bucket()
    .table('notes', z.object({ id: z.int(), text: z.string() }), { key: ['id'] })
    .setMany(Array.from({ length: 100 }, (_, id) => ({ id, text: 'x'.repeat(20_000) })));

  const child = spawn(process.execPath, [QUOIN, 'table', 'export', 'notes', '--url', url]);
  child.stdout.once('data', () => child.stdout.destroy());
  const [errors] = await Promise.all([child.stderr.toArray(), once(child, 'exit')]);
  expect([errors.join(''), child.exitCode]).toEqual(['', 0]);
});
