/** The keys and values of the part `growth`, and data directories that are filled with them. */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { cp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { hash32 } from '../../src/base/slots.js';
import type { BucketEngine } from '../../src/engine/engines.js';
import { formatNumber, sendInBatches } from '../support/elements.js';
import { syncFiles } from '../support/file-cache.js';
import { FILLING, type StoredNode } from '../support/stored-node.js';

const VALUE_BYTES = 100;
/** The numbers of the filled keys are this far apart, so that new keys fall between them, as random names do. */
const KEY_DISTANCE = 10_000;
const KEYS_PER_PASS = 1_500_000;
const STRIPE_BITS = 18;
const KEYS_PER_COMMAND = 1000;
const DRAWN_BYTES = 50_000;

export interface StoreContent {
  readonly engine: BucketEngine;
  readonly keys: number;
}

const drawBelow = (end: number): number => Math.floor(Math.random() * end);
const formatKey = (index: number, offset = 0): string => `key:${formatNumber(index * KEY_DISTANCE + offset)}`;

export const drawFilledKey = (keys: number): string => formatKey(drawBelow(keys));
export const drawNewKey = (keys: number): string =>
  formatKey(drawBelow(keys), 1 + drawBelow(KEY_DISTANCE - 1));

let digits = '';

/** Returns random hexadecimal digits, which compress to a half at best. */
export function drawValue(): string {
  if (digits.length < VALUE_BYTES) digits = randomBytes(DRAWN_BYTES).toString('hex');
  const value = digits.slice(0, VALUE_BYTES);
  digits = digits.slice(VALUE_BYTES);
  return value;
}

/**
 * Each pass writes the keys of some stripes of key hashes, in the order of their names. The trees get the shape that random writes
 * give them, but a checkpoint changes far fewer pages.
 */
async function writeKeys(port: number, keys: number): Promise<void> {
  const passes = Array.from({ length: Math.ceil(keys / KEYS_PER_PASS) }, (): number[] => []);
  for (let index = 0; index < keys; index++)
    passes[(hash32(Buffer.from(formatKey(index))) >>> STRIPE_BITS) % passes.length]!.push(index);
  for (const pass of passes)
    await sendInBatches(
      port,
      { count: Math.ceil(pass.length / KEYS_PER_COMMAND), batchSize: 1 },
      (number) => {
        const command = ['MSET'];
        for (const index of pass.slice(number * KEYS_PER_COMMAND, (number + 1) * KEYS_PER_COMMAND))
          command.push(formatKey(index), drawValue());
        return [command];
      },
    );
}

async function fill(node: StoredNode, content: StoreContent): Promise<void> {
  await node.start({ engine: content.engine, ...FILLING });
  await writeKeys(node.port, content.keys);
  await node.waitUntilStored();
  await node.stop();
}

/** Fills the data directory of a node that has not run yet. `keptDirectory` keeps a copy, from which later calls take it. */
export async function prepareStore(
  node: StoredNode,
  content: StoreContent,
  keptDirectory: string | undefined,
): Promise<void> {
  if (keptDirectory === undefined) return await fill(node, content);
  const kept = join(keptDirectory, `${content.engine}-${content.keys}`);
  if (existsSync(kept)) {
    await cp(kept, node.dataDirectory, { recursive: true });
    return await syncFiles(node.dataDirectory);
  }
  await fill(node, content);
  const partial = `${kept}.partial`;
  await rm(partial, { recursive: true, force: true });
  await cp(node.dataDirectory, partial, { recursive: true });
  await syncFiles(partial);
  await rename(partial, kept);
}
