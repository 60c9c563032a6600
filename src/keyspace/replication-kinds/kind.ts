/**
 * The contract of a replication kind: how the replicas of a bucket are kept, from the point of view of the rest of Quoin. Code
 * that depends on a bucket's abilities checks a trait, never the name of its replication; so another kind is a file here, its
 * line in the registry (`index.ts`), and a runtime that does the work (`src/replication/runtime.ts`).
 */
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import type { ErrorCode } from '../../base/errors.js';
import type { BucketChanges, BucketDescription, BucketSpecification, QuorumPolicy } from '../types.js';

/** Why a requested bucket is refused. */
export interface PolicyRejection {
  readonly code: ErrorCode;
  /** The message, which begins with the offending key, if any, as spelled in the configuration file. */
  readonly message: string;
  readonly key?: string;
}

/** The text begins with the key if one is given: `w must be ...`. */
export function policyRejection(code: ErrorCode, message: string, key?: string): PolicyRejection {
  return key === undefined ? { code, message } : { code, key, message: `${key} ${message}` };
}

/** Replicas of each key, and how many of them must answer a read and have a write, unless the request says otherwise. */
export type Copies = Pick<QuorumPolicy, 'n' | 'r' | 'w'>;

/** The part of a bucket's description that belongs to one kind: an optional field of `BucketDescription`, which is also listed here. */
export type PolicyPart = Pick<BucketDescription, 'quorum' | 'primary'>;

/** The settings that buckets of one replication have in addition to those of every bucket. */
export interface ReplicationPolicy {
  /** The bit for this part in an encoded description; append-only. */
  readonly codecBit: number;
  appliesTo(bucket: BucketDescription): boolean;
  /** The keys of `BucketChanges` that belong to this kind. */
  readonly changeableKeys: readonly string[];
  /** Returns the first key of a specification that belongs to this kind, or undefined if there is none. */
  keyGiven(specification: BucketSpecification): string | undefined;
  /**
   * Returns the part for a specification, with defaults filled in. `groupSize` is the number of members of the groups that hold
   * data.
   */
  describe(specification: BucketSpecification, groupSize: number): PolicyPart;
  change(bucket: BucketDescription, changes: BucketChanges): PolicyPart;
  /** Returns the part after the groups that hold data have changed their size, or undefined if it does not change. */
  resize?(bucket: BucketDescription, before: number, groupSize: number): PolicyPart | undefined;
  checkPolicy(part: PolicyPart, groupSize: number): PolicyRejection | undefined;
  write(writer: ByteWriter, bucket: BucketDescription): void;
  read(reader: ByteReader): PolicyPart;
}

/** `Name` is the value of `replication` in the stored description of a bucket. */
export interface ReplicationKind<Name extends string = string> {
  readonly name: Name;
  /** Every read sees the last acknowledged write, so a command may read before it writes, and a repeated write happens once. */
  readonly linearizable: boolean;
  /** Whether every member of a group proposes writes, not only its leader. Defaults to false. */
  readonly hasManyProposers?: boolean;
  /**
   * Returns the bucket's n, r and w if any replica can serve a request and the request may choose its quorums. Returns undefined
   * if there is no such choice.
   */
  getCopies(bucket: BucketDescription): Copies | undefined;
  /** Records merge by their versions: repeating a merge changes nothing, and a flush removes everything up to a version. */
  readonly mergesRecords: boolean;
  /** The bucket settings specific to this kind, or undefined if it has none. */
  readonly policy: ReplicationPolicy | undefined;
}
