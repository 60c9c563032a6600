/** The JSON in which a node describes keys, collections, rights, buckets and slow commands to the dashboard. */

/** Text where the bytes are UTF-8. */
export type JsonBytes = string | { readonly base64: string };

/** A property is absent when the user may not run the command that reads it. */
export interface KeyDetails {
  /** The type as TYPE reports it: `none` if the key does not exist. */
  readonly type?: string;
  /** The bytes of a string, or the elements of a collection. */
  readonly size?: number;
  /** Null when the key does not expire. */
  readonly ttlMs?: number | null;
}

/** A value that may be truncated. */
export interface Preview {
  readonly start: JsonBytes;
  /** The size of the whole value. */
  readonly sizeBytes: number;
}

export interface ElementJson {
  /** The field of a hash, the member of a set or sorted set, the index in a list, or the id of a stream entry. */
  readonly name: JsonBytes;
  /** The value in a hash or list, or the score in a sorted set. */
  readonly value?: Preview;
  /** The first fields of a stream entry, which has `fieldCount` in all. */
  readonly fields?: readonly (readonly [name: Preview, value: Preview])[];
  readonly fieldCount?: number;
}

export interface ElementPageJson {
  readonly elements: readonly ElementJson[];
  readonly cursor: string | null;
  readonly version: string;
}

export interface CallerRights {
  readonly user: string;
  /** Whether the cluster defines users, so that a login makes a difference. */
  readonly hasUsers: boolean;
  /** Changes with the user and with its rules. */
  readonly digest: string;
  /** The buckets in which the user may read some keys. */
  readonly readableBuckets: readonly string[];
  /** The commands of the request that the user may not run on its key. */
  readonly denied: readonly string[];
}

/** A figure is absent when the user may not see it, or the cluster does not report it in time. */
export interface BucketUsage {
  readonly name: string;
  readonly keys?: number;
  /** The bytes of keys and values, summed over the replicas on all nodes that report them. */
  readonly dataBytes?: number;
}

export interface SlowCommand {
  readonly node: string;
  /** Unique within its node. */
  readonly id: number;
  readonly atMs: number;
  readonly durationMs: number;
  /** The name and the arguments, quoted and truncated. */
  readonly command: string;
  readonly client: string;
  readonly clientName: string;
}

export interface SlowCommands {
  /** The newest come first. */
  readonly commands: readonly SlowCommand[];
  /** The threshold of the node that answers. It is negative when the slow log is off. */
  readonly thresholdMs: number;
  /** The nodes whose commands are missing, because they are down or run an older release. */
  readonly missingNodes: readonly string[];
}
