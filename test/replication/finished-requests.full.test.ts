/** Under a steady load the queues of a node are never empty, and must still release the requests that are finished. */
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { collectGarbage } from '../../src/base/memory/heap.js';
import { NodeWorld } from '../support/nodes/nodes.js';

test('nodes release the values of finished writes while later ones are in flight', async () => {
  const world = new NodeWorld('steady load', 3);
  const nodes = await world.startAll();
  const values: WeakRef<Buffer>[] = [];
  for (let i = 0; i < 1000; i++) {
    const value = Buffer.from('value');
    values.push(new WeakRef(value));
    world.submit(nodes[i % nodes.length]!, ['SET', 'key', value]);
    await world.pass(0.1);
  }
  await setImmediate();
  collectGarbage();
  // V8's compiler may hold on to single objects.
  expect(values.slice(0, 500).filter((value) => value.deref() !== undefined).length).toBeLessThan(10);
  expect(values.at(-1)!.deref()).toBeDefined();
});
