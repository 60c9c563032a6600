/**
 * Measures the memory engine, both by itself and as eventual buckets use it (records that merge by version, with the information
 * for the next checkpoint). The results are the resident memory for each key compared with a JavaScript Map, each in a new child
 * process that has already created such keys once, and the rates of get and put on one thread.
 *
 * An eventual bucket may need up to `MERGED_EXTRA_BYTES` more for each key than the memory engine.
 *
 *     node --import tsx bench/memory-engine.ts [keys]
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { computeKeyHash } from '../src/base/slots.js';
import { PersistentMemoryEngine } from '../src/engine/ledger/persistent-memory-engine.js';
import { MemoryEngine } from '../src/engine/memory/memory-engine.js';
import type { DiskTable, Engine } from '../src/engine/types.js';

const KEY_BYTES = 16;
const VALUE_BYTES = 64;
const MERGED_EXTRA_BYTES = 24;
/** Versions of eventual buckets are hybrid logical times: 40 bits of milliseconds above 13 others. */
const FIRST_MERGED_VERSION = 90_000_000_000 * 2 ** 13;

const EMPTY_TABLE: DiskTable = {
  get: () => undefined,
  summary: () => undefined,
  scan: () => {},
  scanSummaries: () => {},
};

function formatKey(number: number): Buffer {
  return Buffer.from(`key:${String(number).padStart(KEY_BYTES - 4, '0')}`, 'latin1');
}

/** Resident memory after garbage collection. */
async function residentBytes(): Promise<number> {
  for (let round = 0; round < 5; round++) {
    globalThis.gc?.();
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  return process.memoryUsage().rss;
}

/** Creates and drops every key and value once, so that the growth of the collector's young generation is not counted. */
function warmUp(keys: number): void {
  let made = 0;
  for (let i = 0; i < keys; i++) {
    const pair = {
      key: formatKey(i),
      token: computeKeyHash(formatKey(i)),
      value: Buffer.alloc(VALUE_BYTES, i),
    };
    made += pair.key.length + pair.value.length;
  }
  if (made === 0) throw new Error('there must be keys');
}

async function measureMap(keys: number): Promise<void> {
  warmUp(keys);
  const before = await residentBytes();
  const map = new Map<string, { value: Buffer; version: number; expiresAtMs: number }>();
  for (let i = 0; i < keys; i++) {
    map.set(formatKey(i).toString('latin1'), {
      value: Buffer.alloc(VALUE_BYTES, i),
      version: i + 1,
      expiresAtMs: 0,
    });
  }
  const after = await residentBytes();
  console.log(`map:    ${((after - before) / map.size).toFixed(1)} bytes of RSS per key`);
}

function rate(name: string, operations: number, run: (i: number) => void): void {
  const start = performance.now();
  for (let i = 0; i < operations; i++) run(i);
  const seconds = (performance.now() - start) / 1000;
  console.log(`        ${name}: ${(operations / seconds / 1e6).toFixed(2)} M/s`);
}

/** The engine to measure, with the way in which it is filled. `number` grows with each write. */
interface Subject {
  readonly engine: Engine;
  write(keyHash: number, key: Buffer, value: Buffer, number: number): void;
}

function plainSubject(): Subject {
  const engine = new MemoryEngine();
  return { engine, write: (keyHash, key, value, number) => engine.put(keyHash, key, value, number, 0) };
}

function mergedSubject(): Subject {
  const engine = new PersistentMemoryEngine(EMPTY_TABLE, { mergesRecords: true, load: true });
  return {
    engine,
    write: (keyHash, key, value, number) => {
      const result = engine.merge(keyHash, key, value, FIRST_MERGED_VERSION + number, 0);
      if (result !== 'applied') throw new Error(`a newer record was not taken: ${result}`);
    },
  };
}

async function measureEngine(name: string, keys: number, create: () => Subject): Promise<void> {
  const value = Buffer.alloc(VALUE_BYTES, 'v');
  warmUp(keys);
  const before = await residentBytes();
  const subject = create();
  const { engine } = subject;
  for (let i = 0; i < keys; i++) {
    const key = formatKey(i);
    subject.write(computeKeyHash(key), key, value, i + 1);
  }
  const after = await residentBytes();
  const held = engine.memoryBytes() / keys;
  console.log(
    `${name} ${((after - before) / engine.keyCount()).toFixed(1)} bytes of RSS per key (${held.toFixed(1)} accounted for)`,
  );

  // Keys and their hashes are created in advance, in random order, so that only the engine is measured.
  const order = Array.from({ length: Math.min(keys, 500_000) }, (_, i) => (i * 7_368_787) % keys);
  const keyBuffers = order.map(formatKey);
  const keyHashes = keyBuffers.map((key) => computeKeyHash(key));
  let writes = keys;
  const writeAgain = (i: number): void => subject.write(keyHashes[i]!, keyBuffers[i]!, value, ++writes);
  for (let round = 0; round < 2; round++) {
    rate('get        ', order.length, (i) => {
      if (engine.get(keyHashes[i]!, keyBuffers[i]!) === undefined) throw new Error('a key is missing');
    });
    rate('put (over) ', order.length, writeAgain);
    rate('remove     ', order.length, (i) => engine.remove(keyHashes[i]!, keyBuffers[i]!));
    rate('put (new)  ', order.length, writeAgain);
  }
  const seen = { count: 0 };
  const start = performance.now();
  engine.scan(0, Number.MAX_SAFE_INTEGER, () => {
    seen.count++;
    return true;
  });
  console.log(`        scan       : ${(seen.count / (performance.now() - start) / 1000).toFixed(2)} M/s`);
}

/** Measures one engine in a separate process. Returns the bytes of resident memory for each key. */
function measureInChild(subject: string, keys: string): number {
  const script = fileURLToPath(import.meta.url);
  const loader = script.endsWith('.ts') ? ['--import', 'tsx'] : [];
  const { stdout, status } = spawnSync(process.execPath, ['--expose-gc', ...loader, script, subject, keys], {
    stdio: ['ignore', 'pipe', 'inherit'],
    encoding: 'utf8',
  });
  process.stdout.write(stdout);
  const bytes = /([\d.]+) bytes of RSS/.exec(stdout)?.[1];
  if (status !== 0 || bytes === undefined) throw new Error(`the measurement of ${subject} failed`);
  return Number(bytes);
}

const [subjectName, count] = [process.argv[2], Number(process.argv[3] ?? 1_000_000)];
if (subjectName === 'map') await measureMap(count);
else if (subjectName === 'engine') await measureEngine('engine:', count, plainSubject);
else if (subjectName === 'merged') await measureEngine('merged:', count, mergedSubject);
else {
  const keys = subjectName ?? '1000000';
  measureInChild('map', keys);
  const plain = measureInChild('engine', keys);
  const merged = measureInChild('merged', keys);
  console.log(
    `merged over engine: ${(merged - plain).toFixed(1)} bytes of RSS per key (allowed: ${MERGED_EXTRA_BYTES})`,
  );
}
