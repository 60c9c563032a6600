/** The reads of a pipeline on whole nodes: they keep their order on each key, and that costs nothing unless one is overtaken. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Pipeline } from '../../src/api/operations/pipeline.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { Reply } from '../../src/keyspace/reply.js';
import type { Node } from '../../src/node/node.js';
import { CommandBatches } from '../../src/replication/log/replica/command-batches.js';
import { LogRoute } from '../../src/replication/log/routing/log-route.js';
import type { ReadConsistency, Request } from '../../src/replication/request.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { bytes, command, plain } from '../support/nodes/test-machine.js';

/** Returns a function that sends a pipeline on one connection, and returns the first value of each reply. */
function connect(world: NodeWorld, node: Node, consistency: ReadConsistency) {
  const pipeline = new Pipeline({ submit: (request) => node.data.submit(request) });
  const client = {};
  return async (...lines: string[]): Promise<number[]> => {
    const values: number[] = [];
    let [missing, ordered] = [lines.length, false];
    for (const [index, line] of lines.entries()) {
      const [name, ...args] = line.split(' ');
      const definition = command(name!);
      const complete = (reply: Reply): void => {
        if (!definition.isWrite) pipeline.readCompleted(request, reply);
        values[index] = Number([plain(reply)].flat()[0]);
        missing--;
      };
      const request: Request = {
        definition,
        bucket: node.data.bucketByName('default')!,
        args: args.map(bytes),
        completion: { complete },
        consistency,
        ordered,
        client,
        session: undefined,
      };
      pipeline.add(request);
      ordered ||= definition.isWrite;
    }
    await world.until('all have replies', () => {
      pipeline.flush();
      return missing === 0;
    });
    return values;
  };
}

const repeat = (count: number, ...lines: string[]): string[] =>
  Array.from({ length: count }, () => lines).flat();

test.each<[string, Partial<BucketSpecification>]>([
  ['raft', {}],
  ['mencius', { replication: 'mencius' }],
  ['primary', { replication: 'primary' }],
  ['spread keys', { keys: 'spread' }],
])('with %s, pipelined reads are monotonic, and only overtaken reads run again', async (_name, bucket) => {
  onTestFinished(() => void vi.restoreAllMocks());
  const world = new NodeWorld('pipelined reads', 3);
  const buckets = [{ ...SPREAD_BUCKET, keys: 'together', ...bucket } as BucketSpecification];
  const nodes = await world.startAll({ buckets });
  await world.run(nodes[0]!, ['SET', 'n', 1]);
  // Leadership moves to the preferred members first.
  await world.pass(2000);
  const sent = vi.spyOn(LogRoute.prototype, 'submit');
  const logged = vi.spyOn(CommandBatches.prototype, 'add');
  const countSent = (key: string): number =>
    sent.mock.calls.filter(([{ definition, args }]) => definition.name === 'get' && String(args[0]) === key)
      .length;
  let repeats = 0;
  for (const node of nodes)
    for (const consistency of ['linearizable', 'follower'] as const) {
      const send = connect(world, node, consistency);
      /** Sends the pipeline when a key has just expired, and lets other clients count after a delay. */
      const race = async (delayMs: number, ...lines: string[]): Promise<void> => {
        await world.run(node, ['SET', '{n}t', 1, 'PX', 5]);
        await world.pass(6);
        vi.clearAllMocks();
        const values = send(...lines);
        world.scheduler.schedule(delayMs, undefined, () => {
          for (const other of nodes) world.submit(other, ['INCR', 'n']);
        });
        const counts = (await values).filter((value) => value !== 0);
        expect(counts).not.toContain(Number.NaN);
        expect(counts).toEqual([...counts].sort((left, right) => left - right));
        await world.pass(20);
      };
      await race(0, ...repeat(50, 'GET n'));
      expect(countSent('n')).toBe(50);
      expect(logged.mock.calls.filter(([{ definition }]) => !definition.isWrite)).toEqual([]);

      for (const delayMs of [0, 0.5, 3]) {
        await race(delayMs, 'MGET n {n}t', ...repeat(50, 'GET n', 'GET other'));
        expect(countSent('other')).toBe(50);
        expect([50, 100]).toContain(countSent('n'));
        repeats += countSent('n') - 50;

        // After a small reply before a write, the second read could be logged, and then not be repeated.
        await send('GET {n}u', 'DEL {n}u');
        await race(delayMs, 'MGET n {n}t', 'MGET n {n}u', 'DEL {n}u');
      }
    }
  expect(repeats).toBeGreaterThan(0);
});
