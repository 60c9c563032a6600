/**
 * Decompresses the messages of clients within the memory budget. A message can grow a thousandfold and does not announce its size.
 * So a large one is decompressed twice: to count its bytes, and then into a buffer that the guard has admitted.
 */
import { promisify } from 'node:util';
import { constants, createUnzip, unzip, unzipSync } from 'node:zlib';
import { QuoinError } from '../errors.js';
import { LIMITS } from '../limits.js';
import { MEMORY_GUARD, rejectInput } from './guard.js';
import { detachBytes } from './retained-bytes.js';

/** Returns undefined if the message is large. */
function inflateSmall(compressed: Buffer): Buffer | undefined {
  if (compressed.length > LIMITS.maxSmallRequestBytes) return undefined;
  try {
    return unzipSync(compressed, { maxOutputLength: LIMITS.maxSmallRequestBytes });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') return undefined;
    throw error;
  }
}

async function inflateLarge(compressed: Buffer): Promise<Buffer> {
  let sizeBytes = 0;
  for await (const chunk of createUnzip({ chunkSize: LIMITS.maxEntryBytes }).end(compressed)) {
    sizeBytes += (chunk as Buffer).length;
    if (sizeBytes > LIMITS.maxRequestBytes)
      throw new QuoinError(
        'REQUEST_TOO_LARGE',
        `request is over the limit of ${LIMITS.maxRequestBytes} bytes`,
      );
  }
  if (!MEMORY_GUARD.admits({ bufferBytes: sizeBytes })) throw rejectInput(sizeBytes);
  // zlib would allocate a second buffer if the first became full.
  return promisify(unzip)(compressed, { chunkSize: sizeBytes + constants.Z_MIN_CHUNK });
}

export class Inflater {
  /** Large messages are decompressed one at a time, because the guard cannot measure the state of zlib. */
  #previous: Promise<unknown> = Promise.resolve();

  /** Takes gzip or deflate. Rejects with a `QuoinError` if the result does not fit, and with another error if the data are invalid. */
  async inflate(compressed: Buffer, isCancelled: () => boolean): Promise<Buffer> {
    const small = inflateSmall(compressed);
    if (small !== undefined) {
      if (small.length <= LIMITS.maxShortResponseBytes || MEMORY_GUARD.mayKeep(small.length))
        return detachBytes(small);
      throw rejectInput(small.length);
    }
    const large = this.#previous.then(() => {
      if (isCancelled()) throw new Error('the call has ended');
      return inflateLarge(compressed);
    });
    const forget = (): void => {};
    this.#previous = large.then(forget, forget);
    return large;
  }
}
