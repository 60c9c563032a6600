/** Commands over large collections on whole nodes: long ones cost no election, and oversized ones never reach the log. */

import { expect, onTestFinished, test, vi } from 'vitest';
import type { BucketSpecification } from '../../src/cluster/map.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import type { Reply } from '../../src/keyspace/reply.js';
import { CommandBatches } from '../../src/replication/log/replica/command-batches.js';
import { variants } from '../support/effort.js';
import { ELECTION_TIMEOUT_MS, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { bytes, command, plain, type Word } from '../support/nodes/test-machine.js';

const SIZE = 10_100;
const MEMBERS = Array.from({ length: SIZE }, (_, number) => `m${number}`);

async function startCluster(replication: BucketSpecification['replication'] = 'raft') {
  const world = new NodeWorld('large collections', 3);
  const buckets = [{ ...SPREAD_BUCKET, keys: 'together', replication } as BucketSpecification];
  const nodes = await world.startAll({ buckets });
  await world.run(nodes[0]!, ['SADD', 's', ...MEMBERS]);
  // Leadership moves to the preferred members first.
  await world.pass(2000);
  const listTerms = (): string =>
    JSON.stringify(
      nodes.map((node) => node.status.groupStatus().map(({ local, leader }) => [local?.term, leader])),
    );
  onTestFinished(() => void vi.restoreAllMocks());
  return { world, nodes, listTerms };
}

/** Makes commands block their node for many election timeouts of simulated time. */
function slowDown({ scheduler }: NodeWorld, names: readonly string[]): void {
  for (const definition of names.map(command)) {
    const { execute } = definition;
    vi.spyOn(definition, 'execute').mockImplementation((context, args) => {
      scheduler.running!.workFor(15 * ELECTION_TIMEOUT_MS);
      return execute(context, args);
    });
  }
}

function toTransaction(...commands: readonly (readonly Word[])[]): Word[] {
  const queued = commands.map(([name, ...words]) => ({
    bucketId: 0,
    definition: command(String(name)),
    args: words.map(bytes),
  }));
  return ['quoin.exec', ...encodeTransaction(bytes('s'), [], queued)];
}

test.each(variants(['raft', 'mencius', 'primary'] as const))(
  'long reads and writes cost no election in a %s bucket',
  async (replication) => {
    const { world, nodes, listTerms } = await startCluster(replication);
    const terms = listTerms();
    slowDown(world, ['sintercard', 'sdiffstore']);
    const read = ['SINTERCARD', 1, 's'];
    for (const consistency of ['linearizable', 'follower', 'stale'] as const)
      for (const node of nodes) expect(await world.run(node, read, { consistency })).toBe(SIZE);
    expect(await world.run(nodes[1]!, ['SDIFFSTORE', 'to', 's', 's'])).toBe(0);
    expect(await world.run(nodes[2]!, toTransaction(['RENAME', 's', 't'], ['SINTERCARD', 1, 't']))).toEqual([
      '+OK',
      SIZE,
    ]);
    await world.pass(3000);
    expect(listTerms()).toBe(terms);
  },
);

test('a long read sees neither more nor less than the earlier writes of its pipeline', async () => {
  const { world, nodes } = await startCluster();
  const client = {};
  const read = ['SINTERCARD', 1, 's'];
  const replies = [read, ['SADD', 's', 'new'], read, ['DEL', 's'], read].map((words) =>
    world.submit(nodes[0]!, words, { client }),
  );
  await world.until('all are answered', () => replies.every(({ length }) => length > 0));
  expect(plain(replies.flat())).toEqual([SIZE, 1, SIZE + 1, 1, 0]);
});

test('an oversized request is rejected, and never reaches the log', async () => {
  const { world, nodes } = await startCluster();
  const logged = vi.spyOn(CommandBatches.prototype, 'add');
  const keys = Array<Word>(500).fill('s');
  for (const words of [
    ['SUNION', ...keys],
    ['SUNIONSTORE', 'to', ...keys],
    toTransaction(...keys.map((key) => ['COPY', key, 'to'])),
  ])
    expect(await world.run(nodes[1]!, words)).toMatch(/about 5050000 elements, and the limit is 5000000/);
  expect(logged).not.toHaveBeenCalled();
});

test('a primary that is cut off stops acknowledging writes, although it stays busy', async () => {
  const world = new NodeWorld('cut off while busy', 3);
  const nodes = await world.startAll({
    buckets: [{ ...SPREAD_BUCKET, keys: 'together', replication: 'primary', primary: { acks: 0 } }],
  });
  await world.run(nodes[0]!, ['SADD', 's', ...MEMBERS]);
  await world.pass(2000);
  world.separate([0, 1], [2]);
  world.separate([0], [1]);
  const rounds: (readonly Reply[])[][] = [];
  for (let round = 0; round < 12; round++) {
    rounds.push(nodes.map((node) => world.submit(node, ['SET', 'k', round])));
    await world.pass(100);
    for (const { process } of world.machines) process!.workFor(400);
    await world.pass(400);
  }
  const isAcknowledged = rounds.map((replies) => replies.flat().map(plain).includes('+OK'));
  expect(isAcknowledged[0]).toBe(true);
  expect(isAcknowledged.slice(6)).not.toContain(true);
});
