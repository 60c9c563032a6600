/** Turns whatever a handler has thrown into bounded text. Nothing here throws, since the job would then keep its lease. */
import { isError } from '../../base/errors.js';
import type { JobFailure } from '../../base/job-record.js';

export const MAX_ERROR_LENGTH = 1000;
const MAX_DETAILS_LENGTH = 4000;
const MAX_DESCRIBED_ERRORS = 10;
const MAX_PLAIN_FIELDS = 10;
/** Other fields of an error often hold its request, with credentials. */
const CODE_FIELDS = ['code', 'status', 'statusCode', 'statusText'];
const UNREADABLE = 'an error that cannot be read';

type Fields = Readonly<Record<string, unknown>>;

const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

/** A getter, a proxy or a `toString` may throw. */
function tryReading<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Returns empty text if there is no message. */
function readMessage(thrown: unknown): string {
  const text = tryReading(() => {
    const printed = isError(thrown) ? undefined : tryReading(() => String(thrown));
    if (!isObject(thrown)) return printed;
    if (typeof thrown.message === 'string') return thrown.message;
    return printed?.includes('[object ') === false ? printed : undefined;
  });
  return text?.slice(0, MAX_ERROR_LENGTH) ?? '';
}

/** Returns one line, such as `TypeError: terminated (code: ECONNRESET)`. */
function summarizeError(thrown: unknown): string {
  const message = readMessage(thrown);
  if (!isObject(thrown)) return message || 'empty text';
  const ownFields = message === '' && !isError(thrown) ? Object.keys(thrown) : [];
  const codes = [...new Set([...CODE_FIELDS, ...ownFields.slice(0, MAX_PLAIN_FIELDS)])].flatMap((field) => {
    const value = thrown[field];
    return value !== '' && ['string', 'number', 'boolean', 'bigint'].includes(typeof value)
      ? `${field}: ${String(value).slice(0, MAX_ERROR_LENGTH)}`
      : [];
  });
  const name = typeof thrown.name === 'string' ? thrown.name : (thrown.constructor?.name ?? 'Object');
  const title =
    message === '' ? name : name === 'Error' || name === 'Object' ? message : `${name}: ${message}`;
  return codes.length === 0 ? title : `${title} (${codes.join(', ')})`;
}

/** These are the fields of `Error`, `SuppressedError` and `AggregateError`. */
function listInnerErrors(thrown: unknown): unknown[] {
  if (!isObject(thrown)) return [];
  const errors = Array.isArray(thrown) ? thrown : thrown.errors;
  const listed: unknown[] = Array.isArray(errors) ? errors.slice(0, MAX_DESCRIBED_ERRORS) : [];
  return [thrown.cause, thrown.error, thrown.suppressed, ...listed].filter(
    (inner) => inner !== undefined && inner !== null,
  );
}

export function describeJobFailure(thrown: unknown): JobFailure {
  // The loop also visits what it adds, and the set ends a cycle of causes.
  const errors = new Set([thrown]);
  for (const outer of errors)
    for (const inner of tryReading(() => listInnerErrors(outer)) ?? [])
      if (errors.size < MAX_DESCRIBED_ERRORS) errors.add(inner);
  const details = [...errors]
    .map((one) => tryReading(() => summarizeError(one)) ?? UNREADABLE)
    .join('; caused by ')
    .slice(0, MAX_DETAILS_LENGTH);
  const message = readMessage(thrown);
  return details === message
    ? { error: message }
    : { error: message || details.slice(0, MAX_ERROR_LENGTH), details };
}

/** Returns what `onError` receives. */
export function toReportedError(thrown: unknown): Error {
  return (
    tryReading(() => (isError(thrown) ? thrown : undefined)) ??
    new Error(typeof thrown === 'string' ? thrown : describeJobFailure(thrown).error, { cause: thrown })
  );
}
