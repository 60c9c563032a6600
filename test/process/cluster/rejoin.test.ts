/** `quoin start --rejoin`, as Kubernetes runs it. The second node is a spare, so that it joins and leaves without moving slots. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';

const CLEAN_END = { code: 0, signal: null };

test('a removed node rejoins as a new instance, but stays out as the same instance', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quoin-rejoin-'));
  const basePort = await freeBasePort(quoinPortOffsets(2));
  const address = (offset: number): string => `127.0.0.1:${basePort + offset}`;
  const started: QuoinProcess[] = [];
  onTestFinished(async () => {
    for (const node of started) node.signal('SIGKILL');
    await Promise.all(started.map(({ exited }) => exited));
    rmSync(directory, { recursive: true, force: true });
  });
  const start = (number: number, ...options: readonly string[]): QuoinProcess => {
    const node = new QuoinProcess([
      ...[
        'start',
        ...options,
        '--set',
        `node.id=n${number}`,
        `node.dataDir=${join(directory, `n${number}`)}`,
      ],
      ...[`listen.resp=${address(number)}`, `listen.http=${address(1000 + number)}`],
      ...[`listen.grpc=${address(2000 + number)}`, `cluster.join=${address(2000)}`],
    ]);
    started.push(node);
    return node;
  };
  const untilReady = (number: number): Promise<true> =>
    waitFor(`n${number} to be ready`, TIMEOUT_MS, async () => {
      const { ok } = await fetch(`http://${address(1000 + number)}/readyz`);
      return ok || undefined;
    });
  const startMember = async (instance: string): Promise<QuoinProcess> => {
    const node = start(1, '--spare', `--rejoin=${instance}`);
    await untilReady(1);
    await waitFor('the instance to be recorded', TIMEOUT_MS, () =>
      readFileSync(join(directory, 'n1.instance'), 'utf8') === instance ? true : undefined,
    );
    return node;
  };
  const listMembers = async (): Promise<string[]> => {
    const { nodes } = (await (await fetch(`http://${address(1000)}/v1/nodes`)).json()) as {
      readonly nodes: readonly { readonly id: string }[];
    };
    return nodes.map(({ id }) => id);
  };
  const remove = async (): Promise<void> => {
    expect((await fetch(`http://${address(1000)}/v1/nodes/n1`, { method: 'DELETE' })).status).toBe(202);
    await waitFor('n1 to be gone', TIMEOUT_MS, async () => (await listMembers()).length === 1 || undefined);
  };
  start(0);
  await untilReady(0);

  // The pod is replaced while it is a member, and then removed while it runs.
  const first = await startMember('a');
  first.signal('SIGTERM');
  await first.end();
  const second = await startMember('b');
  await remove();
  expect(await second.end()).toEqual(CLEAN_END);
  const restarted = start(1, '--spare', '--rejoin=b');
  expect(await restarted.end()).toEqual(CLEAN_END);
  expect(restarted.stderr).toContain('NODE_REMOVED');
  expect(existsSync(join(directory, 'n1.removed'))).toBe(false);

  const returned = await startMember('c');
  expect(await listMembers()).toEqual(['n0', 'n1']);
  expect(existsSync(join(directory, 'n1.removed', 'node.json'))).toBe(true);

  // This time the operator scales down first.
  returned.signal('SIGTERM');
  await returned.end();
  await remove();
  await startMember('d');
  expect(await listMembers()).toEqual(['n0', 'n1']);
});
