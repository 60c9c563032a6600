/** Formats failures for stderr, on one line: `quoin: CODE: what happened. What to do next.`, or as an object with `--json`. */
import { ERRORS, type ErrorCode, QuoinError } from '../base/errors.js';
import { unexpectedError } from '../base/unexpected-error.js';
import { visibleLine } from '../base/visible-text.js';

/** Remedies that name options of the command line. They are used where an error has only the general remedy of its code. */
const REMEDIES: Partial<Record<ErrorCode, string>> = {
  UNREACHABLE: 'Check that a node runs at that address (--url, QUOIN_URL), then retry.',
  NOT_AUTHENTICATED:
    'Log in: give user and password in the URL, as in redis://user:password@host:7001, or with --user and QUOIN_PASSWORD.',
};

function getRemedy({ code, remedy }: QuoinError): string {
  return remedy === ERRORS[code].remedy ? (REMEDIES[code] ?? remedy) : remedy;
}

function oneLine(text: string): string {
  return visibleLine(text.replace(/\s+/g, (spaces) => (spaces.includes('\n') ? ' ' : spaces)).trim());
}

function sentence(text: string): string {
  return /[.!?]$/.test(text) ? text : `${text}.`;
}

export function formatFailure(error: unknown, json = false): string {
  const failure = unexpectedError(error);
  const { code, definite, retriable } = failure;
  const remedy = getRemedy(failure);
  const message = oneLine(failure.message);
  if (json) return JSON.stringify({ error: code, message, definite, retriable, remedy });
  return `quoin: ${code}: ${sentence(message)} ${remedy}`;
}

/** Returns 2 when the command was used incorrectly, else 1. */
export function toExitCode(error: unknown): number {
  return error instanceof QuoinError && error.code === 'USAGE' ? 2 : 1;
}
