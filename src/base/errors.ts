/**
 * The one registry of errors. Each has a stable code, says what to do next, and tells a caller two things: `definite` (true: the
 * request certainly had no effect; false: it may have had one, or may still have one) and `retriable` (the same request may
 * succeed later). `resp` is the first word of the Redis error reply, `http` the status.
 *
 * A code's `remedy` fits most cases; a `QuoinError` can override it.
 *
 * Invariant: codes are append-only; `docs/reference/errors.md` is generated from this table and a test keeps them equal.
 */

import { nameLocalSocket } from './network/socket-address.js';

interface ErrorDefinition {
  readonly resp: string;
  readonly http: number;
  readonly definite: boolean;
  readonly retriable: boolean;
  /** What to do next, as one sentence for a person. */
  readonly remedy: string;
}

/**
 * The remedy of last resort when a node has lost data that it acknowledged. Only starting with an empty directory tells the other
 * nodes that this node is a new member.
 */
export const LOST_DATA_REMEDY =
  'When that cannot be done, move the whole data directory aside and start the node with an empty one: the other nodes refill it, or it waits and says why. Keep the old directory, which may be the last copy of some keys: `quoin recover` reads it (docs/operate/backups.md).';

/** Every error code, with the columns of docs/reference/errors.md. */
export const ERRORS = {
  // Requests
  WRONG_ARGUMENTS: {
    resp: 'ERR',
    http: 400,
    definite: true,
    retriable: false,
    remedy: 'Correct the arguments; the message names what was expected.',
  },
  WRONG_TYPE: {
    resp: 'WRONGTYPE',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Use a command for the kind of value that the key holds.',
  },
  UNKNOWN_COMMAND: {
    resp: 'ERR',
    http: 404,
    definite: true,
    retriable: false,
    remedy: 'List the supported commands with COMMAND DOCS, or with help in redis-cli.',
  },
  KEY_TOO_LARGE: {
    resp: 'ERR',
    http: 413,
    definite: true,
    retriable: false,
    remedy: 'Use a shorter key, or raise limits.maxKeyBytes.',
  },
  VALUE_TOO_LARGE: {
    resp: 'ERR',
    http: 413,
    definite: true,
    retriable: false,
    remedy: 'Store a smaller value, or raise limits.maxValueBytes.',
  },
  REQUEST_TOO_LARGE: {
    resp: 'ERR',
    http: 413,
    definite: true,
    retriable: false,
    remedy: 'Send fewer or smaller arguments in one request.',
  },
  ANSWER_TOO_LARGE: {
    resp: 'ERR',
    http: 413,
    definite: false,
    retriable: false,
    remedy:
      "Request fewer keys at a time, raise limits.memory, or send the request to the leader of the keys' slot. The request's writes have been applied.",
  },
  NO_SCRIPT: {
    resp: 'NOSCRIPT',
    http: 404,
    definite: true,
    retriable: false,
    remedy: 'Send the source of the script with EVAL; clients do so automatically.',
  },
  SCRIPT_LIMIT: {
    resp: 'ERR',
    http: 400,
    definite: true,
    retriable: false,
    remedy:
      'Do less in one script: call it several times, with a part of the keys each time. Or raise limits.scriptTimeout.',
  },
  CROSS_SLOT: {
    resp: 'CROSSSLOT',
    http: 400,
    definite: true,
    retriable: false,
    remedy:
      'Use keys of one slot: give them the same {hash tag}. Or use a bucket whose keys live together (--keys together).',
  },
  CONDITION_FAILED: {
    resp: 'ERR',
    http: 412,
    definite: true,
    retriable: false,
    remedy: 'Read the key again and retry with its current version.',
  },
  LOCK_LOST: {
    resp: 'LOCKLOST',
    http: 409,
    definite: true,
    retriable: false,
    remedy:
      'Stop the work that needed the lock: another client may hold it. Acquire the lock again to continue.',
  },
  PROTOCOL_ERROR: {
    resp: 'ERR',
    http: 400,
    definite: true,
    retriable: false,
    remedy: 'Check that the client speaks RESP2 or RESP3 to this port.',
  },
  NOT_FOUND: { resp: 'ERR', http: 404, definite: true, retriable: false, remedy: 'Check the name.' },
  METHOD_NOT_ALLOWED: {
    resp: 'ERR',
    http: 405,
    definite: true,
    retriable: false,
    remedy: 'Use one of the methods that the Allow header names.',
  },
  // Buckets
  UNKNOWN_BUCKET: {
    resp: 'ERR',
    http: 404,
    definite: true,
    retriable: false,
    remedy: 'List the buckets with `quoin bucket list`, or create it with `quoin bucket create`.',
  },
  BUCKET_EXISTS: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Choose another name, or drop the bucket first.',
  },
  BUCKET_UNCHANGEABLE: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Create a new bucket with that property and copy the data.',
  },
  BUCKET_UNDROPPABLE: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Empty it with FLUSHDB instead.',
  },
  NOT_SUPPORTED: {
    resp: 'ERR',
    http: 501,
    definite: true,
    retriable: false,
    remedy: 'Use a bucket whose replication or engine supports it.',
  },
  READ_MODIFY_WRITE: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Use a linearizable bucket for commands that read and write at once.',
  },
  // Cluster
  QUORUM_UNREACHABLE: {
    resp: 'CLUSTERDOWN',
    http: 503,
    definite: true,
    retriable: true,
    remedy: 'Fewer replicas are reachable than the request requires; retry, or require fewer.',
  },
  NOT_COORDINATOR: {
    resp: 'TRYAGAIN',
    http: 503,
    definite: true,
    retriable: true,
    remedy:
      'Send the request to a coordinator; the message names one, and `GET /v1/coordinator` hands them out.',
  },
  CLOCK_DRIFT: {
    resp: 'TRYAGAIN',
    http: 503,
    definite: true,
    retriable: true,
    remedy:
      'Retry. If the error persists, nodes disagree on the time: correct the wall clocks of their machines, then restart the nodes whose clocks were wrong, one by one.',
  },
  NO_LEADER: {
    resp: 'CLUSTERDOWN',
    http: 503,
    definite: true,
    retriable: true,
    remedy: 'A majority of the group must be up; retry once it is.',
  },
  NOT_LEADER: {
    resp: 'TRYAGAIN',
    http: 503,
    definite: true,
    retriable: true,
    remedy: 'Retry: leadership is moving.',
  },
  OUTCOME_UNKNOWN: {
    resp: 'UNKNOWN',
    http: 504,
    definite: false,
    retriable: false,
    remedy: 'The write may or may not have happened; read before you repeat it, or use a session.',
  },
  OVERTAKEN: {
    resp: 'OVERTAKEN',
    http: 409,
    definite: false,
    retriable: false,
    remedy:
      'Give the write a version above the one that the message names, unless an earlier attempt may have been applied: then read the key and decide.',
  },
  TIMEOUT: {
    resp: 'TRYAGAIN',
    http: 504,
    definite: true,
    retriable: true,
    remedy: 'The request was not carried out in time; retry.',
  },
  OVERLOADED: {
    resp: 'OVERLOADED',
    http: 503,
    definite: true,
    retriable: true,
    remedy: 'Slow down and retry with back-off; the node sheds load that it cannot hold.',
  },
  SHUTTING_DOWN: {
    resp: 'TRYAGAIN',
    http: 503,
    definite: true,
    retriable: true,
    remedy: 'Retry on another node: this one is stopping.',
  },
  STARTING: {
    resp: 'LOADING',
    http: 503,
    definite: true,
    retriable: true,
    remedy: 'Retry in a moment: this node is starting.',
  },
  WRONG_CLUSTER: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Check cluster.name and cluster.join: this peer belongs to another cluster.',
  },
  WRONG_VERSION: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Start the node with a version that speaks the level of its cluster.',
  },
  LEVEL_TOO_LOW: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Complete the update of the cluster: `quoin cluster status` says what it waits for.',
  },
  UPDATE_INCOMPLETE: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Start every node with the new version, or remove those that are gone for good.',
  },
  NODE_EXISTS: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Give the new node an id and addresses that no other node of the cluster has.',
  },
  NODE_REMOVED: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy:
      'To add the machine again, move the data directory aside and start it with --join. If the node was removed while it was down, that directory may be the last copy of some keys: `quoin recover` reads it.',
  },
  LAST_NODE: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Add another node first (quoin start --join), or stop the whole cluster.',
  },
  PLACEMENT_INVALID: {
    resp: 'ERR',
    http: 400,
    definite: true,
    retriable: false,
    remedy: 'Correct the nodes or options that the message names; no data has been moved.',
  },
  MOVES_REFUSED: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'No slot migration has started. Do what the message says, then retry.',
  },
  LOST_DISK: {
    resp: 'ERR',
    http: 503,
    definite: true,
    retriable: false,
    remedy: `This node has acknowledged more than its data directory holds: put the newest copy of the directory back. ${LOST_DATA_REMEDY}`,
  },
  // Storage
  OUT_OF_MEMORY: {
    resp: 'OOM',
    http: 507,
    definite: true,
    retriable: false,
    remedy: "Delete keys, raise the bucket's maxMemory, or let it evict.",
  },
  NO_DISK_SPACE: {
    resp: 'MISCONF',
    http: 507,
    definite: true,
    retriable: true,
    remedy:
      'Free disk space on the nodes that `quoin cluster status` names; writes then resume automatically. Reads and deletions still work.',
  },
  TOO_FEW_REPLICAS: {
    resp: 'NOREPLICAS',
    http: 503,
    definite: true,
    retriable: true,
    remedy:
      "Bring the members of the key's group back that `quoin cluster status` shows as down, or let the bucket wait for fewer (`quoin bucket update NAME --acks 0`).",
  },
  LOG_DAMAGED: {
    resp: 'ERR',
    http: 500,
    definite: true,
    retriable: false,
    remedy: `Put the file back from a copy of this node's directory; one that is too old is refused. ${LOST_DATA_REMEDY}`,
  },
  LOG_TOO_NEW: {
    resp: 'ERR',
    http: 500,
    definite: true,
    retriable: false,
    remedy: 'This data directory was written by a newer version; start that version.',
  },
  CHECKPOINT_DAMAGED: {
    resp: 'ERR',
    http: 500,
    definite: true,
    retriable: false,
    remedy: `Start the node again: it rebuilds its store from what can be read, and fetches the rest from the other nodes. When it refuses to start, put back a copy of its whole directory that was made after it had stopped; one that is too old is refused. ${LOST_DATA_REMEDY}`,
  },
  WRITE_INTERRUPTED: {
    resp: 'ERR',
    http: 409,
    definite: true,
    // A retry with the same session and sequence number gets the same response.
    retriable: false,
    remedy:
      'The first chunks of a large value were removed before the last one arrived, for example by a flush. Nothing was written: send it as a new write.',
  },
  VALUE_DAMAGED: {
    resp: 'ERR',
    http: 500,
    definite: true,
    retriable: true,
    remedy:
      'A stored record fails its checksum. It is repaired as soon as another replica can supply it. When no replica has it any more, which the log of the node says, write the key again or delete it. For keys in doubt after damaged metadata, see docs/operate/damage.md.',
  },
  SYNC_FAILED: {
    resp: 'ERR',
    http: 500,
    definite: false,
    retriable: false,
    remedy: 'The disk refused to make data durable; check the disk, then restart the node.',
  },
  DISK_FULL: {
    resp: 'ERR',
    http: 507,
    definite: false,
    retriable: false,
    remedy: 'Free disk space, or raise the quota. A node that is still running resumes automatically.',
  },
  DISK_FAILED: {
    resp: 'ERR',
    http: 500,
    definite: false,
    retriable: false,
    remedy: 'Check the path, its permissions and the disk.',
  },
  FOREIGN_DIRECTORY: {
    resp: 'ERR',
    http: 500,
    definite: true,
    retriable: false,
    remedy: 'Choose an empty directory or one that this node created.',
  },
  DIRECTORY_IN_USE: {
    resp: 'ERR',
    http: 500,
    definite: true,
    retriable: false,
    remedy:
      'Another process uses this data directory; stop it or choose another directory. Programs share a store if each uses a Quoin without ports and without { shared: false }.',
  },
  DIRECTORY_LOST: {
    resp: 'ERR',
    http: 500,
    definite: false,
    retriable: false,
    remedy:
      'Put the directory back, and a Quoin serves again. Otherwise open the store or start the node again, to use what is at that path now. Stop it before you remove, move or replace its directory.',
  },
  DIRECTORY_DAMAGED: {
    resp: 'ERR',
    http: 500,
    definite: true,
    retriable: false,
    remedy: 'A file of the data directory does not match its checksum; the message says how to replace it.',
  },
  SNAPSHOT_ABORTED: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy: 'Discard the rows that the snapshot has yielded, and take a new one.',
  },
  // Backups
  BACKUP_FAILED: {
    resp: 'ERR',
    http: 503,
    definite: true,
    retriable: true,
    remedy: 'Run the backup again; the incomplete one cannot be used.',
  },
  BACKUP_DAMAGED: {
    resp: 'ERR',
    http: 400,
    definite: true,
    retriable: false,
    remedy: 'Restore another backup, or copy this one again from where it came.',
  },
  BUCKET_NOT_EMPTY: {
    resp: 'ERR',
    http: 409,
    definite: true,
    retriable: false,
    remedy:
      'Restore into another bucket (--bucket OLD=NEW). Or add --overwrite to replace the keys that differ, or --replace to delete all keys first.',
  },
  RESTORING: {
    resp: 'ERR',
    http: 503,
    definite: true,
    retriable: true,
    remedy:
      'Retry when the restore has ended. Finish an interrupted one by running it again, or keep the bucket as it is with quoin restore --abandon --bucket NAME --keep.',
  },
  // Configuration and start
  CONFIG_INVALID: {
    resp: 'ERR',
    http: 500,
    definite: true,
    retriable: false,
    remedy: 'Correct the configuration; the message names the key and its line.',
  },
  ADDRESS_IN_USE: {
    resp: 'ERR',
    http: 500,
    definite: true,
    retriable: false,
    remedy: 'Stop what listens there or choose another port.',
  },
  PACKAGE_MISSING: {
    resp: 'ERR',
    http: 500,
    definite: true,
    retriable: false,
    remedy: 'Install the package that the message names, or take what needs it out of the configuration.',
  },
  NOT_PERMITTED: {
    resp: 'NOPERM',
    http: 403,
    definite: true,
    retriable: false,
    remedy: 'Ask an administrator of the cluster.',
  },
  NOT_AUTHENTICATED: {
    resp: 'NOAUTH',
    http: 401,
    definite: true,
    retriable: false,
    remedy: 'Log in: give user and password in the URL, as in redis://user:password@host:7001.',
  },
  CROSS_ORIGIN: {
    resp: 'ERR',
    http: 403,
    definite: true,
    retriable: false,
    remedy:
      'A web page of another origin has sent this. When it is yours, name its origin in security.origins.',
  },
  UNREACHABLE: {
    resp: 'ERR',
    http: 503,
    definite: true,
    retriable: true,
    remedy: 'Check that a node runs at that address, then retry.',
  },
  CLOSED: {
    resp: 'ERR',
    http: 503,
    definite: true,
    retriable: false,
    remedy: 'This client or embedded node has been closed; open a new one.',
  },
  USAGE: { resp: 'ERR', http: 400, definite: true, retriable: false, remedy: 'See --help.' },
  INTERNAL: {
    resp: 'ERR',
    http: 500,
    definite: false,
    retriable: false,
    remedy: 'This is a defect; please report it with the message.',
  },
} as const satisfies Record<string, ErrorDefinition>;

export type ErrorCode = keyof typeof ERRORS;

/** An issue of Standard Schema. `path` leads to the field. */
export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The only kind of error that Quoin raises on purpose. */
export class QuoinError extends Error {
  override readonly name = 'QuoinError';
  readonly code: ErrorCode;
  /** What to do next: the code's remedy, unless this case has one of its own. */
  readonly remedy: string;
  /** The key that the error concerns, if it is a single one. Bucket handles give it as text. */
  declare readonly key?: string | Uint8Array;
  /** The stored text, if a JSON handle could not read it. The error is then an `InvalidValueError`. */
  declare readonly raw?: string;
  /**
   * Set if a CONDITION_FAILED means that another row of a table has the same value in a unique index or in its `primary key`, or that
   * another job of a queue has the same id.
   */
  declare readonly duplicate?:
    | { readonly table: string; readonly index: string; readonly queue?: undefined; readonly id?: undefined }
    | { readonly queue: string; readonly id: string; readonly table?: undefined; readonly index?: undefined };
  /** What a schema has found wrong with a value. It may contain the value, so it is not enumerable, and stays out of logs. */
  declare readonly issues?: readonly SchemaIssue[];
  constructor(
    code: ErrorCode,
    message: string,
    options?: {
      cause?: unknown;
      remedy?: string | undefined;
      key?: string;
      hasTakenEffect?: boolean;
      issues?: readonly SchemaIssue[] | undefined;
    },
  ) {
    super(nameLocalSocket(message), options);
    this.code = code;
    if (options?.hasTakenEffect === true) Object.defineProperty(this, 'definite', { value: false });
    this.remedy = options?.remedy ?? ERRORS[code].remedy;
    if (options?.key !== undefined) this.key = options.key;
    if (options?.issues !== undefined) Object.defineProperty(this, 'issues', { value: options.issues });
  }
  /** An application can have several copies of this class, from bundles or a hot reload. `instanceof` accepts them all. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: `this` is the subclass that is tested for.
    if (this !== QuoinError) return Function.prototype[Symbol.hasInstance].call(this, value);
    return typeof value === 'object' && value !== null && ERROR_BRAND in value;
  }
  /** True when the request certainly had no effect. */
  get definite(): boolean {
    return ERRORS[this.code].definite;
  }
  get retriable(): boolean {
    return ERRORS[this.code].retriable;
  }
}

const ERROR_BRAND = Symbol.for('quoin.error');
Object.defineProperty(QuoinError.prototype, ERROR_BRAND, { value: true });

/** Jest runs an application in a realm of its own, where the errors of Node.js are no instances of `Error`. Not every browser has `Error.isError`. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || ('isError' in Error && Error.isError(value));
}

/** Converts a thrown value to an `Error`. */
export function asError(thrown: unknown): Error {
  return isError(thrown) ? thrown : new Error(String(thrown));
}

/** A broken invariant. It stops the replica that noticed it, before wrong data can spread. The checks stay on in production. */
export class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation';
}

/** Checks an invariant. The message says what is wrong when the check fails. */
export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantViolation(message);
}
