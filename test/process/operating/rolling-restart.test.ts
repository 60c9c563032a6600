/** Nodes are killed and started again, each as soon as the one before says that it is ready: clients notice nothing. */
import { expect, test } from 'vitest';
import { TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';

const BUCKETS = ['raft', 'mencius', 'primary', 'quorum'];
const WRITERS = 3;

test('the next node can be killed once the one before is ready again: no write fails, in buckets of each replication', async () => {
  const buckets = BUCKETS.map((replication) => ({ name: replication, replication }));
  // A busy machine can delay a replica beyond the default. A write whose request is lost still fails.
  const quorum = { timeout: '10s' };
  await withFleet({ hasElections: true, sections: { buckets, quorum } }, async (fleet) => {
    let isOver = false;
    let [turn, written] = [0, 0];
    /** Requests that each node has not answered. */
    const unanswered = new Map(fleet.nodes.map(({ id }) => [id, 0]));
    let asked = fleet.nodes;
    const rejections: string[] = [];
    const latest = new Map<string, string>();

    const write = async (bucket: string, writer: number): Promise<void> => {
      for (let count = 0; !isOver; count++) {
        const { id, http } = asked[turn++ % asked.length]!;
        unanswered.set(id, unanswered.get(id)! + 1);
        const path = `/v1/kv/${bucket}/${writer}-${count % 10}`;
        const value = `${count}`.padEnd(1000, '.');
        const answer = await fetch(`http://${http}${path}`, { method: 'PUT', body: value });
        if (answer.status === 204) latest.set(path, value);
        else rejections.push(`${path}: ${await answer.text()}`);
        unanswered.set(id, unanswered.get(id)! - 1);
        written++;
      }
    };

    /** Kills a node, and lets it miss some writes. */
    const loseNode = async (id: string): Promise<void> => {
      asked = fleet.nodes.filter((node) => node.id !== id);
      // A client of a killed node would not know what has become of its request.
      await expect.poll(() => unanswered.get(id), { timeout: TIMEOUT_MS }).toBe(0);
      await fleet.kill(id);
      const before = written;
      await expect.poll(() => written - before, { timeout: TIMEOUT_MS }).toBeGreaterThan(100);
    };

    const clients = BUCKETS.flatMap((bucket) =>
      Array.from({ length: WRITERS }, (_, writer) => write(bucket, writer)),
    );
    try {
      await loseNode('n1');
      fleet.startNode('n1');
      await fleet.untilReady(['n1']);
      await loseNode('n2');
    } finally {
      isOver = true;
      await Promise.all(clients);
    }
    expect(rejections).toEqual([]);
    for (const { http } of fleet.running())
      await Promise.all(
        [...latest].map(async ([path, value]) => {
          const found = await (await fetch(`http://${http}${path}`)).text();
          if (found !== value) expect.fail(`${http}${path}: ${found.slice(0, 100)}`);
        }),
      );
  });
});
