import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { type HttpServer, startHttpServer } from '../../../src/api/http/index.js';
import { createFakeCluster, type FakeNode, setAddresses } from '../../support/fakes/fake-node.js';
import { expectFailure, type Outcome, quoin } from '../memory-io.js';

let cluster: FakeNode[];
let server: HttpServer;
let node: FakeNode;

beforeEach(async () => {
  cluster = createFakeCluster(2);
  node = cluster[0]!;
  server = await startHttpServer({ node, address: '127.0.0.1:0' });
  setAddresses(cluster, [server.address, server.address], [server.address, server.address]);
  // Group 1 has two hot slots.
  const slots = [
    { slot: 5, bytes: 100, load: 50 },
    { slot: 9, bytes: 100, load: 50 },
  ];
  node.slotReports = [{ request: 1, groups: [{ group: 1, isLed: true, measuredMs: 60_000 }], slots }];
});

afterEach(async () => {
  await server.close();
});

const call = (...words: string[]): Promise<Outcome> =>
  quoin(['cluster', 'rebalance', ...words, '--url', `http://${server.address}`]);

const lastLine = ({ out }: Outcome): string => out.trimEnd().split('\n').at(-1) ?? '';

describe('quoin cluster rebalance', () => {
  test('shows with --dry-run what would move, and moves nothing', async () => {
    const outcome = await call('--by', 'load', '--dry-run');
    expect([outcome.code, lastLine(outcome)]).toEqual([0, '1 slot would move.']);
    expect(outcome.out).toMatch(/from group +to group +slots\n1 +2 +5\n/);
    expect(node.moves).toBeUndefined();
  });

  test('moves slots, and ends when they have arrived', async () => {
    const moving = call('--by', 'load');
    await waitFor('the plan', 20_000, () => node.moves);
    node.moves = undefined;
    const outcome = await moving;
    expect([outcome.code, lastLine(outcome)]).toEqual([0, '1 slot moved']);
    const again = await call();
    expect([again.code, lastLine(again)]).toEqual([
      0,
      'The groups are balanced as well as slots allow: nothing moves.',
    ]);
  });

  test('pauses and resumes, and does not wait for what is paused', async () => {
    expect(JSON.parse((await call('--pause', '--json')).out)).toEqual({ paused: true });
    expect(node.movesPausedSince).toBeDefined();
    const outcome = await call('--by', 'load');
    expect(lastLine(outcome)).toBe('1 slot will move after `quoin cluster rebalance --resume`.');
    expect((await call('--resume')).code).toBe(0);
    expect(node.movesPausedSince).toBeUndefined();
  });

  test.each([
    [['--by', 'keys'], /Allowed choices are slots, bytes, load/],
    [['--pause', '--resume'], /cannot be used with/],
    [['--pause', '--dry-run'], /cannot be used with/],
  ])('refuses %j as wrong usage', async (words, message) => {
    const outcome = await call(...words);
    expectFailure(outcome, 2, 'USAGE');
    expect(outcome.err).toMatch(message);
    expect(node.moves).toBeUndefined();
  });

  test('says why nothing can be balanced while a node leaves', async () => {
    node.nodes = node.nodes.map((one) => (one.id === 'n2' ? { ...one, leaving: true } : one));
    const outcome = await call('--by', 'load');
    expectFailure(outcome, 1, 'MOVES_REFUSED');
    expect(outcome.err).toContain("node 'n2' is leaving");
    expect(node.moves).toBeUndefined();
  });
});

describe('POST /v1/cluster/rebalance', () => {
  const post = async (path: string, body: unknown): Promise<{ status: number; detail: unknown }> => {
    const response = await fetch(`http://${server.address}/v1/cluster/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    const { detail } = (await response.json()) as { detail?: unknown };
    return { status: response.status, detail };
  };

  test.each([
    ['rebalance', { by: 'keys' }, 400, 'by: must be one of slots, bytes, load'],
    ['rebalance', { dryRun: 'yes' }, 400, 'dryRun: must be true or false'],
    ['rebalance', { to: 2 }, 400, 'to: unknown key'],
    ['slots', { first: 0, last: 1, group: 2, epoch: 0 }, 409, 'the plan was made for epoch 0'],
    ['slots', { first: 0, last: 1, group: 2, epoch: 'x' }, 400, 'epoch: must be a number'],
  ])('%s refuses %j, and nothing moves', async (path, body, status, detail) => {
    expect(await post(path, body)).toEqual({ status, detail: expect.stringContaining(detail) });
    expect(node.moves).toBeUndefined();
  });
});
