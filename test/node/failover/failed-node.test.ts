/** A node that has failed cannot trust its state, so it adds nothing to its log. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Checkpointer } from '../../../src/replication/checkpointer.js';
import { NodeWorld } from '../../support/nodes/nodes.js';

test('a node does not log a write that it had accepted just before it failed', async () => {
  const world = new NodeWorld('failed node', 1);
  const [node] = await world.startAll();
  await world.run(node!, ['SET', 'key', 'before']);
  const tick = vi.spyOn(Checkpointer.prototype, 'tick').mockImplementationOnce(() => {
    world.submit(node!, ['SET', 'key', 'after']);
    throw new Error('an invariant is broken');
  });
  onTestFinished(() => tick.mockRestore());
  await world.until('it has failed', () => world.failures.has(0));
  await world.pass(1000);
  world.crash(0, 'keep');
  const restarted = await world.start(0);
  await world.until('it serves', () => restarted.status.ready());
  expect(await world.run(restarted, ['GET', 'key'])).toBe('before');
});
