/** The messages of `proto/quoin/v1` as plain objects. Fields that were not sent have their default. */
import type { ErrorCode } from '../../base/errors.js';

export interface GetRequest {
  readonly bucket: string;
  readonly key: Uint8Array;
  readonly consistency: number;
  readonly r?: number;
}

export interface InsertRequest {
  readonly bucket: string;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly ttlMs?: number;
  readonly ifAbsent?: boolean;
  readonly ifVersion?: number;
  readonly w?: number;
  readonly newVersion: number;
  /** The fencing token, or 0 for none. */
  readonly token: number;
}

export interface DeleteRequest {
  readonly bucket: string;
  readonly key: Uint8Array;
  readonly ifVersion?: number;
  readonly w?: number;
  readonly newVersion: number;
  /** The fencing token, or 0 for none. */
  readonly token: number;
}

/** Exactly one field is set. */
export interface OperationMessage {
  readonly get?: GetRequest;
  readonly insert?: InsertRequest;
  readonly delete?: DeleteRequest;
}

export interface GetReply {
  readonly value: Uint8Array;
  readonly version: number;
  readonly expiresAtMs?: number;
}

export interface InsertReply {
  readonly version: number;
}

export type Empty = Readonly<Record<string, never>>;

export interface ErrorMessage {
  readonly status: number;
  readonly code: ErrorCode;
  readonly message: string;
  readonly remedy: string;
}

export type Result =
  | { readonly get: GetReply }
  | { readonly insert: InsertReply }
  | { readonly delete: Empty }
  | { readonly error: ErrorMessage };

export interface BatchRequest {
  readonly bucket: string;
  readonly operations: readonly OperationMessage[];
  readonly token: number;
}

export interface BatchReply {
  readonly results: readonly Result[];
}

export interface ScanRequest {
  readonly bucket: string;
  readonly prefix: Uint8Array;
  readonly consistency: number;
  readonly cursor: string;
}

export interface ScanReply {
  readonly keys: readonly Uint8Array[];
  readonly cursor: string;
}

export interface RangeRequest {
  readonly bucket: string;
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  readonly prefix: Uint8Array;
  readonly reverse: boolean;
  readonly limit: number;
  readonly consistency: number;
  readonly keysOnly: boolean;
}

export interface RangeReply {
  readonly entries: readonly {
    readonly key: Uint8Array;
    readonly value: Uint8Array | undefined;
    readonly version: number;
  }[];
}

export interface WatchRequest {
  readonly bucket: string;
  readonly prefix: Uint8Array;
  readonly after: string;
}

export interface ChangeMessage {
  readonly type: number;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly version: number;
  readonly position: string;
  readonly endsCommit: boolean;
}

export interface WatchReply {
  readonly changes: readonly ChangeMessage[];
  readonly position: string;
}

export interface SessionRequest {
  readonly session: string;
  readonly firstSequence: number;
  readonly answeredBelow: number;
  readonly operations: readonly OperationMessage[];
}

export interface SessionReply {
  readonly firstSequence: number;
  readonly results: readonly Result[];
}
