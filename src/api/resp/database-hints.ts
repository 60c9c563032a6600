/**
 * Helps applications that expect Redis's databases 0 to 15 in a cluster that was created without them. In such a cluster a number
 * selects a different kind of bucket, or none, and some clients (ioredis) ignore the error and continue in database 0.
 */
import { isNumberedDatabase, REDIS_DATABASES } from '../../base/databases.js';
import type { Logger } from '../../base/logger.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { CommandEntry } from './commands/command-entry.js';
import type { ClientSession } from './session/session.js';
import { invalidArgument } from './wire/messages.js';

const REMEDY =
  'for databases 0 to 15 as in Redis, make a cluster with `quoin up --preset redis` or `cluster.databases: 16`';

/** A client that connects for each request would otherwise fill the log. */
const MAX_WARNINGS_PER_INTERVAL = 10;
const WARNING_INTERVAL_MS = 60_000;

const WRITING_SCRIPT = /^eval(sha)?$/;

function isRedisDatabase(index: number): boolean {
  return index > 0 && index < REDIS_DATABASES;
}

/** Returns the error of SELECT for a number that no bucket has. It begins with Redis's text. */
export function describeMissingDatabase(index: number, buckets: readonly BucketDescription[]): ErrorReply {
  const wasDropped = buckets.some((bucket) => bucket.id > index && isNumberedDatabase(bucket));
  const hint = isRedisDatabase(index) && !wasDropped ? `; ${REMEDY}` : '';
  return invalidArgument(`DB index is out of range${hint}`);
}

/** Appends the hint to errors that a Redis database would not return, for a bucket that was selected by number. */
export function addDatabaseHint(error: ErrorReply, bucket: BucketDescription): ErrorReply {
  const { code, text } = error;
  if (!isRedisDatabase(bucket.id) || isNumberedDatabase(bucket)) return error;
  if (code === 'CROSS_SLOT' && bucket.slot === undefined)
    return new ErrorReply(
      code,
      `${text}; database ${bucket.id} is the bucket '${bucket.name}', whose keys are spread; ${REMEDY}`,
    );
  const isAboutReplication =
    code === 'READ_MODIFY_WRITE' ||
    (code === 'NOT_SUPPORTED' && !getReplication(bucket).linearizable && text.includes(`'${bucket.name}'`));
  return isAboutReplication ? new ErrorReply(code, `${text}; ${REMEDY}`) : error;
}

/** Logs connections that write after their SELECT has failed, each once. */
export class FailedSelectLog {
  readonly #logger: Logger;
  #intervalEndMs = 0;
  #warnings = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Called for each command of a client whose last SELECT has failed. */
  noteCommand(client: ClientSession, entry: CommandEntry): void {
    if (!entry.isWrite && !WRITING_SCRIPT.test(entry.name)) return;
    const requested = client.failedSelect;
    client.failedSelect = undefined;
    const nowMs = performance.now();
    if (nowMs >= this.#intervalEndMs) {
      this.#intervalEndMs = nowMs + WARNING_INTERVAL_MS;
      this.#warnings = 0;
    }
    if (++this.#warnings > MAX_WARNINGS_PER_INTERVAL) return;
    this.#logger.warn(
      { client: client.link.remoteAddress, requested, bucket: client.bucket.name, command: entry.name },
      `a client writes to database ${client.bucket.id} after its SELECT of another was refused; ${REMEDY}`,
    );
  }
}
