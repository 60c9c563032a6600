import { describe, expect, test } from 'vitest';
import { NodeWorld } from '../support/nodes/nodes.js';
import { toPositionText, Watcher } from '../support/nodes/watcher.js';

describe('a watcher', () => {
  test('gets the changes of keys with its prefix from the moment it begins', async () => {
    const world = new NodeWorld('watch', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    await world.run(nodes[0]!, ['SET', 'user:1', 'before']);
    const watcher = Watcher.on(nodes[1]!, { prefix: 'user:' });
    await world.until('the watch begins', () => watcher.isBegun);
    await world.run(nodes[0]!, ['SET', 'user:1', 'ada']);
    await world.run(nodes[0]!, ['SET', 'other', 'x']);
    await world.run(nodes[2]!, ['DEL', 'user:1']);
    await world.until('it has the changes', () => watcher.changes.length === 2);
    expect(watcher.changes).toEqual(['put user:1=ada', 'delete user:1']);
  });

  test('goes on at another node from where it was', async () => {
    const world = new NodeWorld('watch elsewhere', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    const first = Watcher.on(nodes[0]!);
    await world.until('the watch begins', () => first.isBegun);
    await world.run(nodes[0]!, ['SET', 'a', '1']);
    await world.run(nodes[0]!, ['SET', 'b', '1']);
    await world.until('it has both', () => first.changes.length === 2);
    const after = toPositionText(nodes[0]!, first.events[1]!);
    first.watch.close();
    await world.run(nodes[0]!, ['SET', 'c', '1']);
    const second = Watcher.on(nodes[1]!, { after });
    await world.until('the other has the rest', () => second.changes.length === 2);
    expect([first.changes[0], ...second.changes].sort()).toEqual(['put a=1', 'put b=1', 'put c=1']);
  });

  test('that begins at 0 gets the current state first', async () => {
    const world = new NodeWorld('watch the present', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    const keys = Array.from({ length: 300 }, (_, i) => `key:${i}`);
    for (const key of keys) await world.run(nodes[0]!, ['SET', key, 'x']);
    const watcher = Watcher.on(nodes[1]!, { after: '0' });
    await world.until('it has all', () => watcher.changes.length === keys.length + 1);
    expect(watcher.changes[0]).toBe('reset');
    expect(watcher.changes.slice(1).sort()).toEqual(keys.map((key) => `put ${key}=x`).sort());
    await world.run(nodes[0]!, ['SET', 'later', 'x']);
    await world.until('changes follow', () => watcher.changes.includes('put later=x'));
  });

  test('gets all changes of a transaction as one event, and what expires', async () => {
    const world = new NodeWorld('watch a transaction', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    const watcher = Watcher.on(nodes[1]!);
    await world.until('the watch begins', () => watcher.isBegun);
    await world.run(nodes[0]!, ['MSET', '{t}a', '1', '{t}b', '2']);
    await world.run(nodes[0]!, ['SET', 'brief', 'x', 'PX', '50']);
    await world.until('it expires', () => watcher.changes.includes('expire brief'));
    expect(watcher.events.map(({ changes }) => changes.length)).toEqual([0, 2, 1, 1]);
  });

  test('learns of each change of a collection', async () => {
    const world = new NodeWorld('watch a hash', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    const watcher = Watcher.on(nodes[1]!);
    await world.until('the watch begins', () => watcher.isBegun);
    await world.run(nodes[0]!, ['HSET', 'h', 'field', '1']);
    await world.run(nodes[2]!, ['HSET', 'h', 'field', '2']);
    await world.until('it has both', () => watcher.events.length === 3);
    expect(watcher.events.flatMap(({ changes }) => changes.map(({ key }) => key.toString()))).toEqual([
      'h',
      'h',
    ]);
  });

  test('begins again when the bucket is emptied', async () => {
    const world = new NodeWorld('watch a flush', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    for (let i = 0; i < 10; i++) await world.run(nodes[0]!, ['SET', `key:${i}`, 'x']);
    const watcher = Watcher.on(nodes[1]!);
    await world.until('the watch begins', () => watcher.isBegun);
    await world.run(nodes[0]!, ['FLUSHDB']);
    await world.until('it begins again', () => watcher.changes.includes('reset'));
    await world.run(nodes[0]!, ['SET', 'new', 'x']);
    await world.until('it knows the present', () => watcher.changes.at(-1) === 'put new=x');
    expect(watcher.keys.getValue('key:1')).toBeUndefined();
  });
});
