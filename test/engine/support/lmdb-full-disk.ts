/** A process with a file size limit: it fills the store in its first argument and prints the outcome. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { QuoinError } from '../../../src/base/errors.js';
import { commit, contents, writeOf } from './disk-writes.js';
import { openLmdb } from './lmdb.js';

const store = openLmdb(process.argv[2]!);
const table = store.openTable('t');
const dropped = store.openTable('dropped');
await commit(store, { tables: new Map(['t', 'dropped'].map((name) => [name, [writeOf('x', 'before')]])) });
store.dropTable('dropped');
// Lets LMDB's writer become idle, as it is between two checkpoints, since its promises behave differently then.
for (let turn = 0; turn < 100; turn++) await nextTurn();
const large = Array.from({ length: 200 }, (_, i) => writeOf(`key ${i}`, Buffer.alloc(100_000, i)));
const attempt = async (batch: Parameters<typeof commit>[1]): Promise<string> => {
  try {
    await commit(store, batch);
    return 'durable';
  } catch (error) {
    return error instanceof QuoinError ? error.code : String(error);
  }
};
const outcome = await attempt({ tables: new Map([['t', [writeOf('x', 'after'), ...large]]]) });
const keptCount = contents(dropped).length;
const later = await attempt({ notes: new Map([['n', Buffer.from('1')]]) });
const held = contents(table).map(([, value]) => value);
// An unhandled rejection would end the process in the next event loop iteration.
await nextTurn();
process.stdout.write(`${outcome}; then ${later}; holds ${held.join()}\n`);
process.stdout.write(`the dropped table had ${keptCount} record; tables: ${store.tables().join()}\n`);
await store.close();
