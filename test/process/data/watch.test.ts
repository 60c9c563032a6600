/** WATCH on real nodes: a transaction's watched keys stay valid across a change of leader. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { computeSlot } from '../../../src/base/slots.js';
import { Fleet } from '../../support/processes/fleet.js';
import { RespSocket } from '../../support/resp-socket.js';

let fleet: Fleet;

beforeEach(async () => {
  fleet = await Fleet.start();
});

afterEach(async () => {
  await fleet.stop();
});

test('an absent key that came and went is noticed after the death of the leader', async () => {
  const slot = computeSlot(Buffer.from('lock'));
  const groups = await fleet.groups(fleet.nodes[0]!.id);
  const group = groups.find(({ slots }) => slots.some(({ from, to }) => from <= slot && slot <= to))!.id;
  const leader = await fleet.leaderOf(group, fleet.nodes[0]!.id);
  const witness = fleet.nodes.find(({ id }) => id !== leader)!;
  const [touched, untouched, other] = await Promise.all(
    [0, 1, 2].map(() => RespSocket.connect(witness.resp)),
  );
  try {
    await touched!.command('WATCH', 'lock');
    await other!.command('SET', 'lock', 'mine');
    await other!.command('DEL', 'lock');
    await untouched!.command('WATCH', 'lock');
    await fleet.kill(leader);
    await fleet.leaderOf(group, witness.id, (id) => id !== leader);
    for (const [client, outcome] of [
      [touched!, null],
      [untouched!, ['OK']],
    ] as const) {
      await client.command('MULTI');
      await client.command('SET', 'lock', 'taken');
      expect(await client.command('EXEC')).toEqual(outcome);
    }
  } finally {
    for (const client of [touched, untouched, other]) client?.close();
  }
});
