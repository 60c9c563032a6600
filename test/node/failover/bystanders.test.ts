/** With the shipped timers, the clients of the other nodes notice the death of a node only by a delay. */
import { expect, test } from 'vitest';
import { defaultConfiguration } from '../../../src/config/types.js';
import { NodeWorld } from '../../support/nodes/nodes.js';
import { VirtualRedisClient } from './redis-client.js';

const { buckets, cluster } = defaultConfiguration();
const { electionTimeoutMs, heartbeatIntervalMs } = cluster;

test.each([
  ['raft', 'follower'],
  ['raft', 'leader'],
  ['primary', 'follower'],
  ['primary', 'leader'],
  ['mencius', 'member'],
  ['quorum', 'member'],
] as const)('the death and return of a %s %s closes nothing and fails nothing', async (replication, role) => {
  const world = new NodeWorld(`${replication} ${role}`, 3);
  const isEventual = replication === 'quorum';
  const specification = isEventual
    ? { ...buckets.find(({ name }) => name === 'quorum')!, name: 'default' }
    : { ...buckets[0]!, replication };
  const options = { electionTimeoutMs, heartbeatIntervalMs, buckets: [specification] };
  const nodes = await world.startAll(options);
  await world.run(nodes[0]!, ['set', 'first', 'write']);
  // The preferred leader takes over meanwhile.
  await world.pass(3000);
  const findLeader = ({ data } = nodes[0]!) => {
    const bucket = data.bucketByName('default')!;
    return data.locate(bucket.slot ?? 0, bucket).leader;
  };
  const leader = findLeader();
  const victim = nodes.findIndex(({ id }) => (id === leader) === (role === 'leader'));
  const others = [...nodes.keys()].filter((machine) => machine !== victim);
  const clients = others.map((machine) => new VirtualRedisClient(world, machine));
  const replies: unknown[] = [];
  const work = async (): Promise<void> => {
    for (let step = 0; step < 80; step++) {
      await world.pass(50);
      if (role === 'follower') for (const machine of others) expect(findLeader(nodes[machine])).toBe(leader);
      for (const client of clients)
        client.send(isEventual ? 'SET key value' : 'INCR counter', (reply) => replies.push(reply));
    }
  };
  await work();
  await world.pass(0.5);
  world.crash(victim, 'keep');
  await work();
  const returned = await world.start(victim, options);
  await work();
  const isOver = (): boolean =>
    returned.status.ready() && clients.every(({ unanswered }) => unanswered.length === 0);
  await world.until('the node is back, and all writes are answered', isOver);
  for (const client of clients) expect(client).toMatchObject({ closes: 0, errors: [] });
  if (!isEventual) expect(new Set(replies)).toEqual(new Set(replies.map((_, index) => index + 1)));
});
