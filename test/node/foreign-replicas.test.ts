import { expect, test } from 'vitest';
import { ForeignReplica } from '../../src/api/http/routes/foreign-replicas.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';

test('foreign replicas independently pull all keys, and then the changed ones', async () => {
  const world = new NodeWorld('foreign', 1);
  const [node] = await world.startAll({
    buckets: [{ ...SPREAD_BUCKET, replication: 'primary', primary: { acks: 0 } }],
  });
  const copies = [new Map<string, string>(), new Map<string, string>()];
  const replicas = copies.map(() => new ForeignReplica({ node: node! }));
  const pull = async (which: number): Promise<void> => {
    for (;;) {
      const pair = await world.settled(replicas[which]!.next());
      if (pair === undefined) return;
      copies[which]!.set(pair.key.toString(), pair.value.toString());
      expect(() => replicas[which]!.confirm({ ...pair, value: Buffer.from('another') })).toThrow(
        /not the pair/,
      );
      replicas[which]!.confirm(pair);
    }
  };
  for (const key of ['a', 'b', 'c']) await world.run(node!, ['SET', key, `${key}-1`]);
  await pull(0);
  expect(Object.fromEntries(copies[0]!)).toEqual({ a: 'a-1', b: 'b-1', c: 'c-1' });
  await world.run(node!, ['SET', 'b', 'b-2']);
  await world.run(node!, ['DEL', 'c']);
  await world.run(node!, ['SET', 'd', 'd-1']);
  await pull(0);
  expect(Object.fromEntries(copies[0]!)).toEqual({ a: 'a-1', b: 'b-2', c: '', d: 'd-1' });
  // A value that is not text arrives in the form that JSON can represent, and does not block the rest.
  await world.run(node!, ['SET', 'e', Buffer.from([0xff])]);
  const shown = await world.settled(replicas[0]!.next());
  replicas[0]!.confirm({ key: shown!.key, value: Buffer.from('\ufffd') });
  await world.run(node!, ['DEL', 'e']);
  await pull(1);
  expect(Object.fromEntries(copies[1]!)).toEqual({ a: 'a-1', b: 'b-2', d: 'd-1' });
});
