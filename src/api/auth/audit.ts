/**
 * Writes a line for each administrative change or attempt: user, address, change and outcome. It goes to the node's log, or as
 * JSON to a file of its own. The file is opened for each line, so that it can be moved away at any time.
 */
import { asError, QuoinError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { visibleJson } from '../../base/visible-text.js';
import { writeOwnedFile } from '../../env/real/permissions.js';

export interface AuditedChange {
  /** The user's name. */
  readonly user: string;
  /** `host:port` of the client. */
  readonly from: string;
  /** The change, such as `ACL SETUSER app` or `DELETE /v1/buckets/sessions`. Passwords are left out. */
  readonly change: string;
  /** `ok`, or the reason for the failure. */
  readonly outcome: string;
}

/** Longest change or outcome in a line; the rest is cut. */
const SHOWN_CHARACTERS = 500;

export class AuditLog {
  readonly #file: string | undefined;
  readonly #logger: Logger;

  /** `target`: `log`, or the path of a file. Throws CONFIG_INVALID when it cannot be written. */
  constructor(target: string, logger: Logger) {
    this.#logger = logger;
    this.#file = target === 'log' ? undefined : target;
    if (this.#file === undefined) return;
    try {
      writeOwnedFile(this.#file, '', { flag: 'a', mode: 0o600 });
    } catch (cause) {
      throw new QuoinError('CONFIG_INVALID', `security.audit: ${asError(cause).message}`, { cause });
    }
  }

  record({ user, from, change, outcome }: AuditedChange): void {
    const record = {
      ...{ user, from },
      change: change.slice(0, SHOWN_CHARACTERS),
      outcome: outcome.slice(0, SHOWN_CHARACTERS),
    };
    if (this.#file === undefined) {
      this.#logger.info(record, 'administrative change');
      return;
    }
    try {
      const text = visibleJson({ time: new Date().toISOString(), ...record });
      writeOwnedFile(this.#file, `${text}\n`, { flag: 'a', mode: 0o600 });
    } catch (error) {
      this.#logger.error(
        { ...record, reason: asError(error).message },
        'the audit log cannot be written, so only this line records the change: check the file of security.audit',
      );
    }
  }
}
