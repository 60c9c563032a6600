import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { type HttpServer, startHttpServer } from '../../../src/api/http/index.js';
import { createFakeCluster, type FakeNode, setAddresses } from '../../support/fakes/fake-node.js';
import { expectFailure, type Outcome, quoin } from '../memory-io.js';

let cluster: FakeNode[];
let server: HttpServer;

beforeEach(async () => {
  cluster = createFakeCluster(2);
  server = await startHttpServer({ node: cluster[0]!, address: '127.0.0.1:0' });
  setAddresses(cluster, [server.address, server.address], [server.address, server.address]);
});

afterEach(async () => {
  await server.close();
});

const call = (...words: string[]): Promise<Outcome> =>
  quoin(['cluster', 'slots', ...words, '--url', `http://${server.address}`]);

describe('quoin cluster slots', () => {
  test('shows which group owns which slots, and what is moving', async () => {
    const { code, out } = await call();
    expect([
      code,
      out
        .trim()
        .split('\n')
        .map((line) => line.trim().split(/\s{2,}/)),
    ]).toEqual([
      0,
      [
        ['slots', 'group'],
        ['0-8191', '1'],
        ['8192-16383', '2'],
      ],
    ]);
    await call('0-9', '--to', '2', '--no-wait');
    expect((await call()).out).toMatch(/moving +from group +to group\n0-9 +1 +2\n/);
  });

  test('moves slots, and ends when they have arrived', async () => {
    const moving = call('100-199', '--to', '2');
    await waitFor('the request', 20_000, () => cluster[0]!.moves);
    cluster[0]!.moves = undefined;
    const { code, out } = await moving;
    expect([code, out.trimEnd().split('\n').at(-1)]).toEqual([0, 'group 2 owns slots 100-199']);
  });

  test.each([
    [['16384', '--to', '2'], /the last slot is 16383/],
    [['9-8', '--to', '2'], /one slot or a range/],
    [['9', '--to', 'n2'], /number of a group/],
    [['9'], /give the slots and --to GROUP/],
    [['--to', '2'], /give the slots and --to GROUP/],
  ])('refuses %j as wrong usage', async (words, message) => {
    const outcome = await call(...words);
    expectFailure(outcome, 2, 'USAGE');
    expect(outcome.err).toMatch(message);
  });
});
