/**
 * Errors as gRPC clients see them: a status, whose code follows from the HTTP status in the registry of errors, and in the trailing metadata
 *
 * - `quoin-code`: the error's code, for people and for clients without further libraries;
 * - `grpc-status-details-bin`: a google.rpc.Status with a google.rpc.ErrorInfo, where libraries look for details.
 *
 * Clients may retry calls that fail with UNAVAILABLE. So only errors that certainly had no effect have this status.
 */
import { Metadata, type ServiceError, status } from '@grpc/grpc-js';
import protobuf from 'protobufjs';
import { asError, ERRORS, type ErrorCode, QuoinError } from '../../base/errors.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { toQuoinError } from '../operations/gateway.js';
import type { ErrorMessage } from './messages.js';

const STATUS_BY_HTTP_STATUS: Readonly<Record<number, status>> = {
  400: status.INVALID_ARGUMENT,
  401: status.UNAUTHENTICATED,
  403: status.PERMISSION_DENIED,
  404: status.NOT_FOUND,
  405: status.UNIMPLEMENTED,
  409: status.FAILED_PRECONDITION,
  412: status.ABORTED,
  413: status.INVALID_ARGUMENT,
  501: status.UNIMPLEMENTED,
  503: status.UNAVAILABLE,
  504: status.DEADLINE_EXCEEDED,
  507: status.RESOURCE_EXHAUSTED,
};

/** Errors for which gRPC has a more exact status than HTTP. */
const STATUS_BY_ERROR_CODE: Readonly<Partial<Record<ErrorCode, status>>> = {
  ANSWER_TOO_LARGE: status.RESOURCE_EXHAUSTED,
  BUCKET_EXISTS: status.ALREADY_EXISTS,
  NODE_EXISTS: status.ALREADY_EXISTS,
  OVERLOADED: status.RESOURCE_EXHAUSTED,
  VALUE_DAMAGED: status.DATA_LOSS,
};

const DOMAIN = 'quoin';
const ERROR_INFO = 'type.googleapis.com/google.rpc.ErrorInfo';

function toGrpcStatus(code: ErrorCode): status {
  return STATUS_BY_ERROR_CODE[code] ?? STATUS_BY_HTTP_STATUS[ERRORS[code].http] ?? status.INTERNAL;
}

/** Returns the protobuf tag of a length-delimited field. */
const field = (number: number): number => (number << 3) | 2;

/**
 * google.rpc.Status { code, message, details: [ErrorInfo { reason, domain, metadata }] }, as google/rpc/status.proto and
 * error_details.proto number them.
 */
function encodeErrorDetails(code: ErrorCode, message: string, remedy: string): Buffer {
  const { definite, retriable } = ERRORS[code];
  const info = protobuf.Writer.create().uint32(field(1)).string(code).uint32(field(2)).string(DOMAIN);
  for (const [key, value] of Object.entries({ remedy, definite, retriable }))
    info.uint32(field(3)).fork().uint32(field(1)).string(key).uint32(field(2)).string(String(value)).ldelim();
  const whole = protobuf.Writer.create()
    .uint32(1 << 3)
    .int32(toGrpcStatus(code));
  whole.uint32(field(2)).string(message).uint32(field(3)).fork();
  whole.uint32(field(1)).string(ERROR_INFO).uint32(field(2)).bytes(info.finish()).ldelim();
  return Buffer.from(whole.finish());
}

function normalizeError(error: unknown): QuoinError {
  if (error instanceof QuoinError) return error;
  if (error instanceof ErrorReply) return toQuoinError(error);
  return new QuoinError('INTERNAL', asError(error).message);
}

/** Converts any error to the gRPC error that ends a call. */
export function toServiceError(error: unknown): ServiceError {
  return createServiceError(normalizeError(error));
}

export function createServiceError({
  code,
  message,
  remedy,
}: Pick<QuoinError, 'code' | 'message' | 'remedy'>): ServiceError {
  const metadata = new Metadata();
  metadata.set('quoin-code', code);
  metadata.set('grpc-status-details-bin', encodeErrorDetails(code, message, remedy));
  return Object.assign(new Error(message), { code: toGrpcStatus(code), details: message, metadata });
}

/**
 * Returns the error code in a call's trailing metadata. The gRPC library ends calls that it cannot decode without a code; these
 * count as PROTOCOL_ERROR.
 */
export function readErrorCode(metadata: Metadata | null | undefined): ErrorCode {
  const code = metadata?.get('quoin-code')[0]?.toString();
  return code !== undefined && Object.hasOwn(ERRORS, code) ? (code as ErrorCode) : 'PROTOCOL_ERROR';
}

/** Converts an error to the result message of one operation in a batch. */
export function toErrorMessage(error: unknown): ErrorMessage {
  const { code, message, remedy } = normalizeError(error);
  return { status: toGrpcStatus(code), code, message, remedy };
}
