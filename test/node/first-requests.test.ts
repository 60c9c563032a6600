/** Requests that a restarted node coordinates in its first moments, while the links to and from its peers are opened. */
import { expect, onTestFinished, test } from 'vitest';
import { patchHidden } from '../../sim/patch.js';
import { Peer } from '../../src/peers/peer.js';
import { EVENTUAL_BUCKET, NodeWorld, type StartOptions } from '../support/nodes/nodes.js';
import { plain } from '../support/nodes/test-machine.js';

const ROUNDS = 20;
const bucket = 'eventual';

/** Defers all dials to this node. Returns a function that lets them happen. */
function deferDialsTo(id: string): () => void {
  const waiting = new Set<Peer>();
  let isDeferring = true;
  onTestFinished(
    patchHidden(Peer.prototype, 'dial', (receiver, args, next) =>
      isDeferring && (receiver as Peer).id === id ? waiting.add(receiver as Peer) : next(args),
    ),
  );
  return () => {
    isDeferring = false;
    for (const peer of waiting) peer.dial();
  };
}

test.each(['chord', 'managed'] as const)('a %s node serves early requests', async (topology) => {
  const world = new NodeWorld(`first requests ${topology}`, 4);
  const options: StartOptions = { topology, buckets: [{ ...EVENTUAL_BUCKET, quorum: { r: 2, w: 2 } }] };
  await world.startAll(options);
  world.crash(0);
  await world.pass(500);
  const dial = deferDialsTo('n1');
  const node = await world.start(0, options);
  await world.until('the node serves', () => node.status.state().phase === 'serving');
  const replies = [];
  for (let round = 0; round < ROUNDS; round++) {
    replies.push(world.submit(node, ['SET', `k${round}`, 'v'], { bucket }));
    replies.push(world.submit(node, ['GET', `k${round}`], { bucket }));
    await world.pass(5);
  }
  expect(node.status.ready()).toBe(false);
  dial();
  await world.pass(3000);
  expect(new Set(replies.map(([reply]) => plain(reply!)))).toEqual(new Set(['+OK', 'v']));
});
