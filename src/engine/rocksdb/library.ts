/**
 * The parts of the RocksDB library that are used: `@nxtedition/rocksdb`, an optional package, loaded only when the first bucket
 * needs it. Commands run synchronously, so these are the library's own calls below its promises.
 */
import { createRequire } from 'node:module';
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import { readProcessorFlags } from '../../env/real/platform/processor.js';
import { findSystemErrorByText } from '../../env/system-errors.js';

export interface RocksBatch {
  _put(key: Buffer, value: Buffer, options: object): void;
  _del(key: Buffer, options: object): void;
  _writeSync(options: { readonly sync: boolean }): void;
  close(callback: () => void): void;
}

export interface RocksIterator {
  /** Returns keys and values alternately. */
  _nextvSync(size: number, options: object): { readonly rows: readonly Buffer[]; readonly finished: boolean };
  close(callback: () => void): void;
}

/** Without `gte` the range begins with the first key, without `lt` it ends with the last. */
export interface RocksRange {
  readonly gte?: Buffer;
  readonly lt?: Buffer;
}

export interface RocksDatabase {
  open(options: object): Promise<void>;
  close(): Promise<void>;
  getProperty(name: string): string;
  _getManySync(
    keys: readonly Buffer[],
    options: { readonly valueEncoding?: 'buffer' },
  ): readonly (Buffer | undefined)[];
  _iterator(
    options: RocksRange & {
      readonly keyEncoding: 'buffer';
      readonly valueEncoding: 'buffer';
      readonly highWaterMarkBytes: number;
    },
  ): RocksIterator;
  _chainedBatch(): RocksBatch;
  /** Removes the range at once; the callback reports the outcome. */
  _clear(range: Required<RocksRange>, callback: (error: Error | null) => void): void;
}

interface Library {
  readonly RocksLevel: new (directory: string, options: object) => RocksDatabase;
}

const PACKAGE = '@nxtedition/rocksdb';
const require = createRequire(import.meta.url);
const requireLibrary = (): unknown => require('@nxtedition/rocksdb');

function unsupported(reason: string, cause?: unknown): QuoinError {
  return new QuoinError('NOT_SUPPORTED', `the engine rocksdb does not run on this machine: ${reason}`, {
    cause,
    remedy: `Choose the engine lmdb or memory, or a machine for which ${PACKAGE} has a binary: Linux on x64 with AVX2 and glibc 2.34 or later, or macOS on ARM.`,
  });
}

/** Throws PACKAGE_MISSING when the package is not installed, and NOT_SUPPORTED when it has no binary for this machine. */
export function loadRocksDb(load = requireLibrary, flags = readProcessorFlags()): Library {
  // An instruction that the processor lacks would end the process. The binary for x64 uses AVX2.
  if (flags?.includes('avx2') === false) throw unsupported('the processor does not have AVX2');
  try {
    return load() as Library;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'MODULE_NOT_FOUND' && message.includes(PACKAGE))
      throw new QuoinError(
        'PACKAGE_MISSING',
        `the engine rocksdb needs the package ${PACKAGE}, which is not installed; npm install ${PACKAGE}@12`,
        { cause: error },
      );
    throw unsupported(message.split('\n', 1)[0] ?? '', error);
  }
}

/** Converts an error of the library to a `QuoinError`. */
export function rocksDbError(error: unknown, doing: string): QuoinError {
  if (error instanceof QuoinError) return error;
  // The library wraps errors that occur while opening, so the real error is in `cause`.
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  const text = cause instanceof Error ? cause.message : String(cause);
  const isDamage = cause instanceof Error && 'code' in cause && cause.code === 'LEVEL_CORRUPTION';
  const code: ErrorCode = isDamage
    ? 'CHECKPOINT_DAMAGED'
    : (findSystemErrorByText(text)?.code ?? 'DISK_FAILED');
  return new QuoinError(code, `${doing}: ${text}`, { cause: error });
}

/**
 * RocksDB recovers from a full disk by itself, once there is space again. After any other failed write it accepts none until it
 * is opened again.
 */
export function canRecoverFromError({ code, message }: QuoinError): boolean {
  return code === 'DISK_FULL' && findSystemErrorByText(message)?.name === 'ENOSPC';
}
