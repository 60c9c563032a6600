/** A cluster's only node, with buckets of every engine, loses both copies of all notes of its engines and stores. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Fleet, QuoinProcess } from '../../support/processes/fleet.js';

const BUCKETS = [
  { name: 'default', replication: 'raft', engine: 'lmdb' },
  { name: 'rocks', replication: 'raft', engine: 'rocksdb', keys: 'spread' },
  { name: 'memory', replication: 'raft', engine: 'memory', keys: 'spread' },
  { name: 'eventual', replication: 'quorum', engine: 'memory', n: 1, r: 1, w: 1 },
];
const DAMAGED = 'VALUE_DAMAGED';

/** Changes the last byte of each occurrence of these texts, in the pages of all checkpoints. */
function spoil(file: string, texts: readonly string[]): void {
  const bytes = readFileSync(file);
  for (const text of texts) {
    expect(bytes.includes(text), text).toBe(true);
    while (bytes.includes(text)) bytes[bytes.indexOf(text) + text.length - 1]! ^= 1;
  }
  writeFileSync(file, bytes);
}

async function quoin(...words: readonly string[]): Promise<{ code: number | null; output: string }> {
  const process = new QuoinProcess(words);
  return { code: (await process.end()).code, output: process.stdout + process.stderr };
}

test('after losing metadata, no key reads as absent and no file is deleted until --accept-loss', async () => {
  const fleet = await Fleet.prepare({ nodes: 1, sections: { buckets: BUCKETS } });
  const { http, dataDirectory } = fleet.node('n1');
  const store = join(dataDirectory, 'store');
  const whileRunning = async (work: () => Promise<void>): Promise<void> => {
    const node = fleet.startNode('n1');
    await fleet.untilReady();
    await work();
    node.signal('SIGTERM');
    expect((await node.end()).code).toBe(0);
  };
  const write = async (key: string): Promise<void> => {
    for (const { name } of BUCKETS)
      expect((await fetch(`http://${http}/v1/kv/${name}/${key}`, { method: 'PUT', body: 'v' })).status).toBe(
        204,
      );
  };
  const read = (key: string): Promise<(string | null)[]> =>
    Promise.all(
      BUCKETS.map(async ({ name }) => {
        const response = await fetch(`http://${http}/v1/kv/${name}/${key}`);
        const text = await response.text();
        if (response.status === 404) return null;
        return text.includes(DAMAGED) ? DAMAGED : text;
      }),
    );
  try {
    await whileRunning(() => write('old'));
    const files = readdirSync(join(store, 'memory'));
    // These are the names of the engines' notes, and the values of those that describe memory files and RocksDB.
    spoil(join(store, 'data.mdb'), ['engine/', '{"next"', '{"isApplied"']);
    for (const key of ['first', 'second'])
      await whileRunning(async () => {
        await write(key);
        expect(await read('first')).toEqual(['v', 'v', 'v', 'v']);
        expect(await read('old')).toEqual(['v', 'v', DAMAGED, DAMAGED]);
        expect(await read('unknown')).toEqual([DAMAGED, DAMAGED, DAMAGED, DAMAGED]);
        expect(fleet.process('n1').stderr).toContain('--accept-loss');
        if (key === 'first') return;
        const backup = await quoin('backup', join(fleet.directory, 'backup'), '--url', `http://${http}`);
        expect(backup.code).toBe(1);
        for (const { name } of BUCKETS)
          expect(backup.output).toContain(`'${name}' is not verified: it has damaged records`);
      });
    expect(readdirSync(join(store, 'memory'))).toEqual(files);
    expect((await quoin('verify', dataDirectory)).output).toContain('keys are in doubt');
    const crashing = fleet.startNode('n1');
    await fleet.untilReady();
    const create = { method: 'PUT', body: 'v', headers: { 'If-None-Match': '*' } };
    expect(await (await fetch(`http://${http}/v1/kv/default/unknown`, create)).text()).toContain(DAMAGED);
    crashing.signal('SIGKILL');
    await crashing.end();
    const accept = () => quoin('recover', dataDirectory, '--accept-loss', '--yes', '--json');
    let accepted = await accept();
    // The command succeeds only if a checkpoint came before the crash. Either way the rejected write must not take effect.
    if (accepted.code !== 0) {
      expect(accepted.output).toContain('entries after the last checkpoint');
      await whileRunning(() => write('second'));
      accepted = await accept();
    }
    expect(JSON.parse(accepted.output)).toMatchObject({
      accepted: true,
      buckets: expect.arrayContaining(BUCKETS.map(({ name }) => name)) as unknown,
    });
    await whileRunning(async () => {
      for (const key of ['old', 'second']) expect(await read(key)).toEqual(['v', 'v', 'v', 'v']);
      expect(await read('unknown')).toEqual([null, null, null, null]);
    });
    expect((await quoin('verify', dataDirectory)).code).toBe(0);
  } finally {
    await fleet.stop();
  }
});
