/** The changes that commands make to keys, as watchers receive them. */

export const CHANGE_TYPES = ['put', 'delete', 'expire', 'evict'] as const;

export type ChangeType = (typeof CHANGE_TYPES)[number];

/** What a command has done to one key. */
export interface KeyChangeRecord {
  readonly type: ChangeType;
  readonly keyHash: number;
  readonly key: Buffer;
  /** Empty unless the type is `put`. */
  readonly value: Buffer;
  readonly version: number;
  /** By the clock of the log; 0: the key does not expire, or is gone. */
  readonly expiresAtMs: number;
  /** The command that made the change; 0 if unknown, because the change is part of a snapshot of the current state. */
  readonly commandId: number;
  /** The value of this put was too large to keep, and `value` is empty. */
  readonly isValueOmitted?: boolean;
}
