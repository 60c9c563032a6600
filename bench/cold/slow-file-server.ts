/**
 * A thread that serves one file by the FUSE protocol (`linux/fuse.h`, version 7.31), and delays each read. It ends when the file is
 * unmounted. See `slow-file.ts`.
 */
import { fdatasyncSync, fstatSync, ftruncateSync, readSync, writeSync, writevSync } from 'node:fs';
import { constants } from 'node:os';
import { workerData } from 'node:worker_threads';

export interface SlowFileSetup {
  /** The descriptors of `/dev/fuse` and of the real file. */
  readonly device: number;
  readonly file: number;
  /** All threads share these two numbers. */
  readonly delayMicros: Int32Array;
  readonly readCount: Int32Array;
}

const OPCODE = { getattr: 3, setattr: 4, open: 14, read: 15, write: 16, release: 18, fsync: 20, init: 26 };
/** FORGET, INTERRUPT and BATCH_FORGET get no reply. */
const ONE_WAY_OPCODES = [2, 36, 42];
const REQUEST_HEADER_BYTES = 40;
const WRITE_HEADER_BYTES = 40;
const MAX_DATA_BYTES = 128 * 1024;
const FUSE_ASYNC_READ = 1;
const FUSE_BIG_WRITES = 32;
const FOPEN_KEEP_CACHE = 2;
const FATTR_SIZE = 8;
const ATTRIBUTES_VALID_SECONDS = 3600;

const { device, file, delayMicros, readCount } = workerData as SlowFileSetup;
const request = Buffer.alloc(2 * MAX_DATA_BYTES);
const body = request.subarray(REQUEST_HEADER_BYTES);
const data = Buffer.alloc(MAX_DATA_BYTES);

/** Returns a structure with numbers of 32 bits at these offsets, and zeros elsewhere. */
function encode(sizeBytes: number, fields: Readonly<Record<number, number>> = {}): Buffer {
  const bytes = Buffer.alloc(sizeBytes);
  for (const [at, value] of Object.entries(fields)) bytes.writeInt32LE(value, Number(at));
  return bytes;
}

function encodeAttributes(): Buffer {
  const { size, mode, nlink } = fstatSync(file);
  const bytes = encode(104, { 0: ATTRIBUTES_VALID_SECONDS, 16: 1, 76: mode, 80: nlink });
  bytes.writeBigUInt64LE(BigInt(size), 24);
  return bytes;
}

/** Returns undefined for an operation that is not supported. */
function execute(opcode: number): Buffer | undefined {
  const [position, sizeBytes] = [Number(body.readBigUInt64LE(8)), body.readUInt32LE(16)];
  switch (opcode) {
    case OPCODE.init:
      return encode(64, {
        0: 7,
        4: 31,
        8: MAX_DATA_BYTES,
        12: FUSE_ASYNC_READ | FUSE_BIG_WRITES,
        20: MAX_DATA_BYTES,
      });
    case OPCODE.setattr:
      if ((body.readUInt32LE(0) & FATTR_SIZE) !== 0) ftruncateSync(file, Number(body.readBigUInt64LE(16)));
      return encodeAttributes();
    case OPCODE.getattr:
      return encodeAttributes();
    case OPCODE.open:
      return encode(16, { 8: FOPEN_KEEP_CACHE });
    case OPCODE.read: {
      Atomics.add(readCount, 0, 1);
      const micros = Atomics.load(delayMicros, 0);
      if (micros > 0) Atomics.wait(delayMicros, 0, micros, micros / 1000);
      return data.subarray(0, readSync(file, data, 0, sizeBytes, position));
    }
    case OPCODE.write:
      return encode(8, { 0: writeSync(file, body, WRITE_HEADER_BYTES, sizeBytes, position) });
    case OPCODE.fsync:
      fdatasyncSync(file);
      return encode(0);
    case OPCODE.release:
      return encode(0);
    default:
      return undefined;
  }
}

function serveNext(): void {
  readSync(device, request);
  const opcode = request.readUInt32LE(4);
  if (ONE_WAY_OPCODES.includes(opcode)) return;
  const reply = execute(opcode);
  const header = encode(16, { 0: 16 + (reply?.length ?? 0), 4: reply ? 0 : -constants.errno.ENOSYS });
  request.copy(header, 8, 8, 16);
  writevSync(device, reply ? [header, reply] : [header]);
}

try {
  for (;;) serveNext();
} catch (error) {
  // After the unmount, a read fails with the first code and a reply with the second.
  if (!['ENODEV', 'ENOENT'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
}
