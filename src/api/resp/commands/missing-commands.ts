/**
 * Rejects the commands that Quoin does not have, and logs each name once, because some packages swallow the error and then silently do
 * nothing.
 */
import type { Logger } from '../../../base/logger.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import { notSupported, unknownCommand } from '../wire/messages.js';

/** The maximum number of names that are remembered. Any further ones are probably not commands at all. */
const MAX_NAMES = 100;
const MAX_NAME_BYTES = 40;
const NAME = /^[a-z][a-z0-9._-]*$/;

/** Specific errors for commands that users of multiple Redis databases expect. */
const EXPLANATIONS: ReadonlyMap<string, ErrorReply> = new Map([
  [
    'move',
    notSupported(
      'MOVE is not supported: databases are buckets that may be on different nodes, so a key cannot move between them atomically; use DUMP, RESTORE in the other database, and DEL',
    ),
  ],
  [
    'swapdb',
    notSupported(
      'SWAPDB is not supported: databases are buckets that keep their numbers; let the clients SELECT the other database, or use RENAME within one',
    ),
  ],
]);

const SAVING = /^(save|bgsave|bgrewriteaof)$/;
const BACKUP_HINT = '(Quoin logs writes as they happen; `quoin backup FILE` makes a copy)';

export class MissingCommands {
  readonly #logger: Logger;
  readonly #names = new Set<string>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Returns the error for a command that is not in the table. */
  reject(nameBytes: Buffer, args: readonly Buffer[]): ErrorReply {
    const name = nameBytes.length > MAX_NAME_BYTES ? '' : nameBytes.toString('latin1').toLowerCase();
    if (this.#names.size < MAX_NAMES && NAME.test(name) && !this.#names.has(name)) {
      this.#names.add(name);
      this.#logger.warn(
        { command: name.toUpperCase() },
        'a client has sent a command that Quoin does not have, and got an error: see docs/reference/commands.md',
      );
    }
    const error = EXPLANATIONS.get(name) ?? unknownCommand(nameBytes, args);
    return SAVING.test(name) ? new ErrorReply(error.code, `${error.text.trimEnd()} ${BACKUP_HINT}`) : error;
  }
}
