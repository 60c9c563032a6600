/**
 * Errors as HTTP clients see them: `application/problem+json` (RFC 9457) with the error's code, `definite` and
 * `retriable`. The status comes from the registry of errors.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { ERRORS, type ErrorCode, QuoinError } from '../../base/errors.js';
import { visibleJson } from '../../base/visible-text.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { toQuoinError } from '../operations/gateway.js';

declare module 'fastify' {
  interface FastifyReply {
    /** The error code if the request failed. */
    errorCode?: ErrorCode;
  }
}

export interface Problem {
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  readonly code: ErrorCode;
  readonly definite: boolean;
  readonly retriable: boolean;
  readonly remedy: string;
}

export const PROBLEM_TYPE = 'application/problem+json; charset=utf-8';
/** Below this path a problem also has the member `error`, which is the only one that Upstash's clients show. */
export const UPSTASH_PATH = '/v1/upstash';

/** `CROSS_SLOT` as a title: `Cross slot`. */
function formatTitle(code: ErrorCode): string {
  const text = code.toLowerCase().replaceAll('_', ' ');
  return text.charAt(0).toUpperCase() + text.slice(1);
}

export function createProblem(
  code: ErrorCode,
  detail: string,
  status: number = ERRORS[code].http,
  remedy: string = ERRORS[code].remedy,
): Problem {
  const { definite, retriable } = ERRORS[code];
  return {
    type: `urn:quoin:error:${code.toLowerCase().replaceAll('_', '-')}`,
    title: formatTitle(code),
    status,
    detail,
    code,
    definite,
    retriable,
    remedy,
  };
}

/** The remedy for invalid HTTP. */
export const HTTP_REMEDY = 'Check that the client speaks HTTP/1.1 to this port.';

/** Code for an error of the framework, which has only a status. */
function statusToErrorCode(status: number): ErrorCode {
  if (status === 413) return 'REQUEST_TOO_LARGE';
  if (status === 404) return 'NOT_FOUND';
  if (status === 503) return 'SHUTTING_DOWN';
  return status >= 400 && status < 500 ? 'PROTOCOL_ERROR' : 'INTERNAL';
}

/** Turns any thrown value into a problem. */
export function errorToProblem(error: unknown): Problem {
  if (error instanceof QuoinError)
    return createProblem(error.code, error.message, ERRORS[error.code].http, error.remedy);
  if (error instanceof ErrorReply) return errorToProblem(toQuoinError(error));
  if (error instanceof Error) {
    const status = (error as Error & { readonly statusCode?: number }).statusCode ?? 500;
    const code = statusToErrorCode(status);
    return createProblem(code, error.message, status, code === 'PROTOCOL_ERROR' ? HTTP_REMEDY : undefined);
  }
  return createProblem('INTERNAL', String(error));
}

/**
 * Chooses the `WWW-Authenticate` challenge. `Basic` makes a browser show its own login dialog, so scripts, such as the dashboard
 * with its login form, get `Bearer`.
 */
function chooseChallenge({ headers }: FastifyRequest): string {
  const isScript = headers['sec-fetch-dest'] === 'empty';
  return isScript ? 'Bearer realm="quoin"' : 'Basic realm="quoin", charset="UTF-8"';
}

export function sendProblem(reply: FastifyReply, problem: Problem): FastifyReply {
  reply.errorCode = problem.code;
  reply.code(problem.status).type(PROBLEM_TYPE);
  if (problem.status === 503 && problem.retriable) reply.header('retry-after', '1');
  if (problem.status === 401) reply.header('www-authenticate', chooseChallenge(reply.request));
  if (!reply.request.originalUrl.startsWith(UPSTASH_PATH)) return reply.send(visibleJson(problem));
  return reply.send(visibleJson({ error: ErrorReply.of(problem.code, problem.detail).text, ...problem }));
}
