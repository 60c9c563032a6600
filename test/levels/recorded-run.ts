/**
 * A run of the state machine that a release has recorded: its entries, and what followed from each.
 *
 *   file = Brotli of a list of steps (`STEP`)
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { brotliCompressSync, brotliDecompressSync, crc32 } from 'node:zlib';
import { buffer, decode, encode, listOf, record, u32 } from '../../src/base/encoding/codec.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { encodeReply } from '../../src/keyspace/reply-codec.js';
import { TestMachine } from '../support/nodes/test-machine.js';

export interface RecordedStep {
  readonly payload: Buffer;
  /** The encoded replies to the commands of the entry. */
  readonly replies: Buffer;
  /** The digests of all records after the entry. */
  readonly records: number;
  /** The checksum of sessions, buckets, scripts and removed versions after the entry. */
  readonly metadata: number;
}

const STEPS = listOf(record<RecordedStep>({ payload: buffer, replies: buffer, records: u32, metadata: u32 }));

/** All keys of a run are in these slots: one bucket keeps its keys together, and the others get a hash tag. */
export const TOGETHER_SLOT = 5;
export const HASH_TAG = '{tag}';
const TAGGED_SLOT = 8338;

export function createMachine(): TestMachine {
  return new TestMachine({ buckets: [], engine: () => new MemoryEngine() });
}

/** Encoding the metadata costs as much as applying the entry, so a caller may pass a checksum to use instead. */
export function applyStep(test: TestMachine, payload: Buffer, metadata?: number): RecordedStep {
  const replies = encodeReply(test.apply(payload));
  const { machine } = test;
  const digests = [TOGETHER_SLOT, TAGGED_SLOT].map((slot) => machine.contents.getDigest(slot));
  return {
    payload,
    replies,
    records: crc32(digests.join()),
    metadata: metadata ?? crc32(machine.encodeMetadata()),
  };
}

export function writeRun(path: string, steps: readonly RecordedStep[]): void {
  writeFileSync(path, brotliCompressSync(encode(STEPS, steps)));
}

export function readRun(path: string): readonly RecordedStep[] {
  return decode(STEPS, brotliDecompressSync(readFileSync(path)));
}
