/** Carries an error out of the node's thread. A copy of the error itself would lose its class, and the codes of its causes. */
import { asError, QuoinError } from '../base/errors.js';
import { isTakeover, TAKEOVER } from '../env/real/locking/held-lock.js';
import { findRootSystemError } from '../env/system-errors.js';
import type { WorkerFailure } from './packet.js';

export function toFailure(thrown: unknown): WorkerFailure {
  const error = asError(thrown);
  const causeCode = isTakeover(error) ? TAKEOVER : findRootSystemError(error)?.name;
  if (!(error instanceof QuoinError)) return { code: 'INTERNAL', message: error.message, causeCode };
  return { code: error.code, message: error.message, remedy: error.remedy, causeCode };
}

export function fromFailure({ code, message, remedy, causeCode }: WorkerFailure): QuoinError {
  if (causeCode === undefined) return new QuoinError(code, message, { remedy });
  return new QuoinError(code, message, {
    remedy,
    cause: Object.assign(new Error(causeCode), { code: causeCode }),
  });
}
