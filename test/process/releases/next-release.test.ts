/** What users see of levels, with real nodes: one of this release, and those of a package that stands in for the next one. */
import { execFile, spawn } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { QUOIN } from '../../../bench/support/checkout.js';
import { waitFor } from '../../../bench/support/wait.js';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { VERSION } from '../../../src/base/version.js';
import { buildNextRelease, NEXT_LEVEL, NEXT_VERSION } from '../../support/next-release.js';
import { ELECTION_TIMEOUT_MS, Fleet, portOf, TIMEOUT_MS } from '../../support/processes/fleet.js';

const TOO_LOW = `command 'quoin.next' needs level ${NEXT_LEVEL}, and the cluster is at level ${HIGHEST_LEVEL}`;

test('a command of the next release is rejected until the level is raised, after which this release refuses the directory', async () => {
  const nextQuoin = join(await buildNextRelease(), 'bin', 'quoin');
  const fleet = await Fleet.prepare({
    keys: 'spread',
    nodes: 2,
    cluster: { raiseLevelAfter: 'never', electionTimeout: `${ELECTION_TIMEOUT_MS}ms` },
  });
  onTestFinished(() => fleet.stop());
  let nextOutput = '';
  const startNext = (id: string): ReturnType<typeof spawn> => {
    const words = [nextQuoin, 'start', '--config', fleet.node(id).configurationPath];
    const child = spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'pipe', 'ipc'] });
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (chunk: Buffer) => {
        nextOutput += chunk.toString();
      });
    onTestFinished(() => void child.kill('SIGKILL'));
    return child;
  };
  const { resp, http } = fleet.node('n1');
  const get = async (path: string): Promise<Record<string, unknown>> =>
    (await (await fetch(`http://${http}${path}`)).json()) as Record<string, unknown>;
  const untilStatus = (text: string): Promise<Record<string, unknown>> =>
    waitFor(
      text,
      TIMEOUT_MS,
      async () => {
        const status = await get('/v1/cluster/status');
        return JSON.stringify(status.verdict).includes(`"healthy: ${text}`) ? status : undefined;
      },
      200,
    );
  const quoin = async (...words: string[]): Promise<string> =>
    (await promisify(execFile)(process.execPath, [QUOIN, 'cluster', ...words, '--url', `http://${http}`]))
      .stdout;

  startNext('n1');
  fleet.startNode('n2');
  await fleet.untilReady(['n2']);
  const inProgress = `all 2 nodes serve; in progress: the update to level ${NEXT_LEVEL}`;
  await untilStatus(`${inProgress} (n2 still runs ${VERSION})`);
  expect(JSON.parse(await quoin('status', '--json'))).toMatchObject({
    version: VERSION,
    level: HIGHEST_LEVEL,
    nodes: [{ version: NEXT_VERSION }, { version: VERSION }],
  });
  const client = new Redis(portOf(resp), '127.0.0.1');
  onTestFinished(() => client.disconnect());
  await expect(client.call('quoin.next', 'k')).rejects.toThrow(TOO_LOW);
  await expect(client.multi().set('k', 7).call('quoin.next', 'k').exec()).rejects.toThrow('EXECABORT');
  expect(await client.get('k')).toBeNull();
  // Each group's leader runs one of these, and both replicas must store the same.
  const storing =
    'redis.call("SET", KEYS[1], redis.pcall("quoin.next", KEYS[1]).err) return redis.call("GET", KEYS[1])';
  for (const key of ['a', 'b', 'c', 'd'])
    expect(await client.eval(storing, 1, key)).toMatch(/Unknown Redis command/);
  await expect(quoin('raise-level')).rejects.toThrow(`n2 runs Quoin ${VERSION}`);

  await fleet.kill('n2');
  const updated = startNext('n2');
  await untilStatus(`${inProgress} (the level stays until \`quoin cluster raise-level\` is run)`);
  const calling = 'return redis.call("quoin.next", KEYS[1])';
  await expect(client.eval(calling, 1, 'k')).rejects.toThrow(TOO_LOW);
  expect(nextOutput).not.toContain('a greeting');
  expect(await quoin('raise-level')).toBe(`the level has risen from ${HIGHEST_LEVEL} to ${NEXT_LEVEL}\n`);
  expect(await client.call('quoin.next', 'k')).toBe(1);
  expect(await client.multi().call('quoin.next', 'k').exec()).toEqual([[null, 2]]);
  expect(await client.eval(calling, 1, 'k')).toBe(3);
  expect(await get('/v1/nodes')).toMatchObject({ level: NEXT_LEVEL, nodes: [{}, { version: NEXT_VERSION }] });
  await waitFor(
    'a message of the next level',
    TIMEOUT_MS,
    () => nextOutput.includes('a greeting') || undefined,
  );

  updated.kill('SIGKILL');
  await waitFor('n2 to end', TIMEOUT_MS, () => updated.signalCode ?? undefined);
  const older = fleet.startNode('n2');
  expect(await older.end()).toMatchObject({ code: 1 });
  expect(older.stderr).toContain(
    `is at level ${NEXT_LEVEL} with Quoin ${NEXT_VERSION}; this is Quoin ${VERSION}`,
  );
  expect(older.stderr).toContain(`Start this node with Quoin ${NEXT_VERSION}`);
});
