/** Converts a node's error responses (`application/problem+json`, RFC 9457) to errors with the code that they carry. */
import { ERRORS, type ErrorCode, QuoinError } from '../../base/errors.js';
import type { HttpResponse } from './http-exchange.js';

/** What to do when something other than a node has answered. */
export const NOT_A_NODE_REMEDY = 'Check that this is the HTTP port of a node.';

export function isErrorCode(value: unknown): value is ErrorCode {
  return typeof value === 'string' && Object.hasOwn(ERRORS, value);
}

/** Parses a response body as a JSON object. Returns undefined when it is not one. */
export function parseJsonObject(body: Buffer): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(body.toString('utf8'));
    return typeof value === 'object' && value !== null && !Array.isArray(value)
      ? (value as Readonly<Record<string, unknown>>)
      : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the error in an unsuccessful response. It is PROTOCOL_ERROR if the body is not a problem document, and so is unlikely
 * to come from a node. An unknown code of a newer version becomes INTERNAL, which guarantees nothing.
 */
export function parseProblemResponse(response: HttpResponse, url: string): QuoinError {
  const isProblem = response.headers['content-type']?.startsWith('application/problem+json') === true;
  const problem = isProblem ? parseJsonObject(response.body) : undefined;
  if (problem === undefined)
    return new QuoinError('PROTOCOL_ERROR', `${url} answered with status ${response.status} and no reason`, {
      remedy: NOT_A_NODE_REMEDY,
    });
  const { code, detail, remedy } = problem;
  const text = typeof detail === 'string' ? detail : `HTTP status ${response.status}`;
  if (isErrorCode(code))
    return new QuoinError(code, text, { remedy: typeof remedy === 'string' ? remedy : undefined });
  return new QuoinError('INTERNAL', `${String(code)}: ${text}`);
}
