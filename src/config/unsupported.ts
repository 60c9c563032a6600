/**
 * Values that a configuration may ask for but this version does not support. They are checked like all others and then rejected.
 * When a feature is added, its line is removed from this file.
 */
import { ENGINE_CHOICE, isEngine } from '../engine/engines.js';
import type { BucketDocument, ConfigurationDocument } from './schema.js';

export interface UnsupportedSetting {
  /** Path of the key. */
  readonly path: readonly (string | number)[];
  readonly message: string;
}

/** Lists the settings of a bucket that this version does not support. Paths are relative to the bucket. */
export function unsupportedInBucket(bucket: BucketDocument): UnsupportedSetting[] {
  const rejections: UnsupportedSetting[] = [];
  const refuse = (key: string, message: string): void => {
    rejections.push({ path: [key], message });
  };
  if (!isEngine(bucket.engine))
    refuse('engine', `this version does not have the ${bucket.engine} engine; use ${ENGINE_CHOICE}`);
  return rejections;
}

/** Lists the settings of a whole configuration that this version does not support. */
export function unsupportedInConfiguration(document: ConfigurationDocument): UnsupportedSetting[] {
  const rejections: UnsupportedSetting[] = [];
  const refuse = (path: readonly (string | number)[], message: string): void => {
    rejections.push({ path, message });
  };
  document.buckets.forEach((bucket, index) => {
    for (const rejection of unsupportedInBucket(bucket))
      refuse(['buckets', index, ...rejection.path], rejection.message);
  });
  return rejections;
}
