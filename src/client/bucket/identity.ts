/** Tells whether two handles are on the same bucket, as far as that is known without a request. */

export interface BucketIdentity {
  readonly name: string;
  /** All handles of one store have the same object here. Another store may have other data under the same names. */
  readonly storeIdentity: object;
  /** The URL or absolute directory of a `Quoin`. After a hot reload, two of them have the same. */
  readonly storeLocation: string | undefined;
}

export function isSameBucket(one: BucketIdentity, other: BucketIdentity): boolean {
  if (one.name !== other.name) return false;
  if (one.storeIdentity === other.storeIdentity) return true;
  return one.storeLocation !== undefined && one.storeLocation === other.storeLocation;
}
