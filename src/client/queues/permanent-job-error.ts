/** The error with which a handler gives up its job. */

const PERMANENT_BRAND = Symbol.for('quoin.permanent-job-error');

/** A handler throws this when another attempt cannot succeed. The job is then dead at once, although it has attempts left. */
export class PermanentJobError extends Error {
  override name = 'PermanentJobError';
}

Object.defineProperty(PermanentJobError.prototype, PERMANENT_BRAND, { value: true });

/** An application can have several copies of the class, from bundles or a hot reload, so `instanceof` would miss some errors. */
export function isPermanentJobError(thrown: unknown): boolean {
  try {
    return PERMANENT_BRAND in Object(thrown);
  } catch {
    // A revoked proxy throws.
    return false;
  }
}
