/**
 * The owner of a directory reads in a loop, and compares each result with a model. An attached process writes meanwhile, the node takes
 * checkpoints and compacts its file, and the owner is killed. Write number n gives the slot n % SLOTS the value n, or empties it.
 */
import { closeSync, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import * as z from 'zod';
import { effort } from '../../support/effort.js';
import { cleanUp, newDirectory, quoin, run, TIMEOUT_MS } from '../../support/processes/applications.js';
import { compactAtSocket } from '../../support/processes/local-reads.js';

afterEach(cleanUp);

const LIVES = effort(30, 2);
const LIFE_MS = 1200;
/** There are enough slots for most to stay unchanged over a checkpoint, and for a tree with several levels. */
const SLOTS = 150;
const DELETE_EVERY = 7;
const OPTIONS = { shared: true, storage: { checkpointInterval: '100ms' } } as const;
const INDEXES = { key: ['id'], unique: { byName: ['name'] }, indexes: { byTeam: ['team'] } } as const;
const Row = z.object({ id: z.int(), name: z.string(), team: z.int(), write: z.int() });

/** The writer puts the number of its last acknowledged write into the file `PROGRESS`, and sends the next one only afterwards. */
const OWNER = `import { openSync, readSync } from 'node:fs';
  import { open } from 'quoin';
  import * as z from 'zod';
  const [SLOTS, DELETE_EVERY] = [${SLOTS}, ${DELETE_EVERY}];
  const bucket = (await open(process.env.DIRECTORY, ${JSON.stringify(OPTIONS)})).bucket();
  const rows = bucket.table('rows', z.object({ id: z.int(), name: z.string(), team: z.int(), write: z.int() }), ${JSON.stringify(INDEXES)});
  await rows.prepare();
  const [progress, bytes] = [openSync(process.env.PROGRESS, 'r'), [Buffer.alloc(8), Buffer.alloc(8)]];
  function readAcknowledged() {
    // A read of a file may be torn by a write.
    do for (const copy of bytes) readSync(progress, copy, 0, 8, 0);
    while (!bytes[0].equals(bytes[1]));
    return bytes[0].readDoubleLE();
  }
  function getExpected(slot, writes) {
    const last = writes - ((((writes - slot) % SLOTS) + SLOTS) % SLOTS);
    return last <= 0 || last % DELETE_EVERY === 0 ? undefined : last;
  }
  const toNumber = (value) => (value === undefined ? undefined : Number(String(value)));
  const listTeam = (slot) => Array.from({ length: 10 }, (_, at) => slot - (slot % 10) + at);
  const READS = [
    async (slot) => [[slot, toNumber(await bucket.get('key:' + slot))]],
    async (slot) => [[slot, toNumber(await bucket.hash('hash:' + slot).get('write'))]],
    async (slot) => [[slot, (await rows.get(slot))?.write]],
    async (slot) => [[slot, (await rows.index('byName').get('name ' + slot))?.write]],
    async (slot) => {
      const page = await rows.index('byTeam').page({ prefix: [Math.floor(slot / 10)] });
      return listTeam(slot).map((id) => [id, page.rows.find((row) => row.id === id)?.write]);
    },
  ];
  let seen = 0;
  async function readOn() {
    for (;;) {
      const kind = Math.floor(Math.random() * READS.length);
      const first = Math.max(seen, readAcknowledged());
      const found = await READS[kind](Math.floor(Math.random() * SLOTS));
      const last = readAcknowledged() + 1;
      let writes = first;
      while (writes <= last && !found.every(([slot, value]) => value === getExpected(slot, writes))) writes++;
      if (writes > last) throw new Error(JSON.stringify({ kind, first, last, found }));
      seen = Math.max(seen, writes);
    }
  }
  console.log('reading');
  await Promise.all([readOn(), readOn(), readOn()]);`;

test('local reads are linearizable through checkpoints, compactions and kills, beside an attached writer', {
  timeout: LIVES * TIMEOUT_MS,
}, async () => {
  const environment = { DIRECTORY: newDirectory(), PROGRESS: join(newDirectory(), 'progress') };
  const progress = openSync(environment.PROGRESS, 'w');
  let acknowledged = 0;
  for (let life = 0; life < LIVES; life++) {
    const owner = await run(OWNER, environment);
    await owner.line((line) => line === 'reading', TIMEOUT_MS);
    await using store = await quoin.open(environment.DIRECTORY, { ...OPTIONS, timeoutMs: TIMEOUT_MS });
    const bucket = store.bucket();
    const rows = bucket.table('rows', Row, INDEXES);
    const send = (write: number) =>
      bucket.transaction(async (tx) => {
        const id = write % SLOTS;
        if (write % DELETE_EVERY === 0) {
          for (const key of [`key:${id}`, `hash:${id}`]) tx.delete(key);
          await tx.table(rows).delete(id);
          return;
        }
        // Some values have pages of their own, and some expire.
        const value = String(write).padEnd(write % 5 === 0 ? 6000 : 300);
        tx.set(`key:${id}`, value, write % 3 === 0 ? { ttlMs: 86_400_000 } : {});
        tx.hash(`hash:${id}`).set('write', String(write));
        await tx.table(rows).set({ id, name: `name ${id}`, team: Math.floor(id / 10), write });
      });
    const writeUntil = async (isOver: () => boolean): Promise<void> => {
      do {
        await send(acknowledged + 1);
        writeSync(progress, new Float64Array([++acknowledged]), 0, 8, 0);
      } while (!isOver());
    };
    const writeFor = (durationMs: number): Promise<void> => {
      const endMs = performance.now() + durationMs;
      return writeUntil(() => performance.now() >= endMs);
    };
    await writeFor(LIFE_MS / 2);
    let isCompacted = false;
    const compacting = compactAtSocket(store.socketPath!).finally(() => {
      isCompacted = true;
    });
    await Promise.all([compacting, writeUntil(() => isCompacted)]);
    await writeFor((LIFE_MS / 2) * (0.5 + Math.random()));
    // The next owner replays the log if no attached process has taken the directory over meanwhile.
    await store.close();
    await owner.stop('SIGKILL');
    expect(owner.output()).toBe('reading\n');
  }
  closeSync(progress);
});
