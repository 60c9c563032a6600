/** A backup leaves out the mark of a restore. It names the marked buckets instead, so that half a restore does not pass for a whole. */
import type { BucketDescription } from '../../keyspace/types.js';
import type { UnverifiedBucket } from './format.js';

export interface MarkChange {
  readonly bucketId: number;
  /** It is 0 for a mark that was there when the backup began. */
  readonly moment: number;
  /** The id of the backup that is being restored, or undefined if the mark was removed. */
  readonly backupId: string | undefined;
}

export class UnfinishedRestores {
  #changes: MarkChange[] = [];
  readonly #backupIds = new Map<number, string | undefined>();

  note(change: MarkChange): void {
    this.#changes.push(change);
  }

  /** The moments must be passed in order, each after all its changes. Changes of later moments may have been noted already. */
  listAt(moment: number, buckets: readonly Pick<BucketDescription, 'id' | 'name'>[]): UnverifiedBucket[] {
    for (const change of this.#changes)
      if (change.moment <= moment) this.#backupIds.set(change.bucketId, change.backupId);
    this.#changes = this.#changes.filter((change) => change.moment > moment);
    return buckets.flatMap(({ id, name }) => {
      const backupId = this.#backupIds.get(id);
      return backupId === undefined ? [] : [{ name, reason: 'restoring', backupId }];
    });
  }
}
