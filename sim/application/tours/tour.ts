/**
 * A tour calls the methods of a feature one after another on the healed cluster, and compares each result with the manual.
 * It checks the promises that do not depend on other callers. It has its own keys, and is repeated with new ones after a failed call.
 */
import { isDeepStrictEqual } from 'node:util';
import { QuoinError } from '../../../src/base/errors.js';
import type { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { isTransientError } from '../../../src/client/locks/lease.js';
import { WATCH } from '../../../src/embed/packet.js';
import type { ApplicationInstance } from '../instance.js';
import { DeliberateError } from '../write-outcomes.js';

export type TourScript = (tour: Tour) => Promise<void>;

export class Tour {
  readonly instance: ApplicationInstance;
  readonly bucket: BucketHandle;
  /** The names of the tour's keys, tables and queues begin with this. */
  readonly name: string;
  #hasFailedCall = false;

  constructor(instance: ApplicationInstance) {
    this.instance = instance;
    this.name = `tour-${instance.random.hex(8)}`;
    this.bucket = instance.openBucket((...call) =>
      instance.connection.call(...call).catch((error: unknown) => {
        if (!isTransientError(error)) throw error;
        this.#hasFailedCall = true;
        // A watch would pause on a real timer before it asks again.
        throw call[1] === WATCH ? new DeliberateError('a watch has failed') : error;
      }),
    );
  }

  async run(script: TourScript): Promise<void> {
    try {
      await script(this);
    } catch (error) {
      throw this.#hasFailedCall ? new DeliberateError('a call of the tour has failed') : error;
    }
  }

  expect(checker: string, subject: string, actual: unknown, expected: unknown): void {
    if (isDeepStrictEqual(actual, expected)) return;
    const message = `${subject}: ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`;
    this.instance.require(this.#hasFailedCall, checker, message);
    throw new DeliberateError(message);
  }

  /** Returns the keys with their versions, so that two results differ after any write. */
  async listVersions(prefix: string): Promise<string[]> {
    const versions: string[] = [];
    for await (const { key, version } of this.bucket.entries({ prefix })) versions.push(`${key}@${version}`);
    return versions;
  }
}

/** Resolves to the error of a call, or to undefined if it succeeds. */
export async function catchError(call: Promise<unknown>): Promise<QuoinError | undefined> {
  try {
    await call;
    return undefined;
  } catch (error) {
    if (error instanceof QuoinError) return error;
    throw error;
  }
}

export async function catchCode(call: Promise<unknown>): Promise<string | undefined> {
  return (await catchError(call))?.code;
}
