/** A machine that has left a cluster rejoins under its old id with an empty directory, and keeps its guarantees from then on. */
import { rmSync } from 'node:fs';
import { expect, test } from 'vitest';
import { type Fleet, withFleet } from '../../support/processes/fleet.js';

const BUCKETS = ['default', 'mencius', 'quorum'];
const KEYS = Array.from({ length: 20 }, (_, number) => `key${number}`);

async function ask(fleet: Fleet, id: string, path: string, options: RequestInit = {}): Promise<Response> {
  const answer = await fetch(`http://${fleet.node(id).http}${path}`, options);
  if (!answer.ok) throw new Error(`${path} at ${id}: ${answer.status} ${await answer.text()}`);
  return answer;
}

async function write(fleet: Fleet, id: string, value: string): Promise<void> {
  for (const bucket of BUCKETS)
    for (const key of KEYS) await ask(fleet, id, `/v1/kv/${bucket}/${key}`, { method: 'PUT', body: value });
}

test('a machine that was removed joins again under its id, and survives a kill', () =>
  withFleet({ hasElections: true }, async (fleet) => {
    await write(fleet, 'n2', 'before');
    await ask(fleet, 'n1', '/v1/nodes/n2', { method: 'DELETE' });
    const { code } = await fleet.process('n2').end();
    expect(code).toBe(0);
    rmSync(fleet.node('n2').dataDirectory, { recursive: true });
    const words = ['--join', fleet.node('n1').grpc];
    fleet.startNode('n2', { words });
    await fleet.untilReady();
    await write(fleet, 'n2', 'after');
    await fleet.kill('n2');
    fleet.startNode('n2', { words });
    await fleet.untilReady();
    for (const bucket of BUCKETS)
      for (const key of KEYS)
        expect(await (await ask(fleet, 'n2', `/v1/kv/${bucket}/${key}`)).text()).toBe('after');
  }));
