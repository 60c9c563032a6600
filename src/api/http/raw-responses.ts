/** Responses to input that never reaches the framework: each sends a problem document and closes the connection. */
import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { visibleJson } from '../../base/visible-text.js';
import { closeLingering } from '../lingering-close.js';
import { createProblem, HTTP_REMEDY, PROBLEM_TYPE, type Problem } from './problem.js';

const REMEDIES: Readonly<Record<number, string>> = {
  400: HTTP_REMEDY,
  431: 'Where clients log in, send a short request first: until a user has logged in from an address, headers have at most 16 kB.',
};

/** Answers bytes that are not valid HTTP. */
export function refuseMalformed(error: Error & { readonly code?: string }, socket: Socket): void {
  // Node.js calls this again for any further input, until the client closes the connection.
  if (socket.writableEnded) return;
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  const status =
    error.code === 'HPE_HEADER_OVERFLOW' ? 431 : error.code === 'ERR_HTTP_REQUEST_TIMEOUT' ? 408 : 400;
  const code = status === 431 ? 'REQUEST_TOO_LARGE' : status === 408 ? 'TIMEOUT' : 'PROTOCOL_ERROR';
  const detail = status === 400 ? 'this is not HTTP/1.1' : `${STATUS_CODES[status]}`;
  respondAndClose(socket, createProblem(code, detail, status, REMEDIES[status]));
}

/** Answers CONNECT, which this server does not support. */
export function refuseTunnel(socket: Socket): void {
  socket.on('error', () => undefined);
  respondAndClose(
    socket,
    createProblem('METHOD_NOT_ALLOWED', 'CONNECT is not supported: this server is not a proxy'),
  );
}

/** Answers a connection without TLS or without the required certificate. */
export function refuseInsecure(socket: Socket, reason: string): void {
  const remedy = 'Use https:// and, if the node requires one, a client certificate signed by its authority.';
  respondAndClose(socket, createProblem('PROTOCOL_ERROR', reason, 400, remedy));
}

/** Answers a connection over the limit, and releases its descriptor at once. */
export function refuseConnection(socket: Socket): void {
  socket.on('error', () => undefined);
  socket.end(formatResponse(createProblem('OVERLOADED', 'max number of clients reached')), () =>
    socket.destroy(),
  );
}

function respondAndClose(socket: Socket, problem: Problem): void {
  closeLingering(socket, formatResponse(problem));
}

function formatResponse(problem: Problem): string {
  const { status } = problem;
  const body = visibleJson(problem);
  return (
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\ncontent-type: ${PROBLEM_TYPE}\r\ncache-control: no-store\r\n` +
    `content-length: ${Buffer.byteLength(body)}\r\nconnection: close\r\n\r\n${body}`
  );
}
