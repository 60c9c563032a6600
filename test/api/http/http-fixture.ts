/** An HTTP server in front of a fake node, opened again for each test of a file that asks for it, and ways to send requests to it. */
import { request as httpRequest } from 'node:http';
import { connect } from 'node:net';
import { afterEach, beforeEach, expect } from 'vitest';
import { type HttpServer, startHttpServer } from '../../../src/api/http/index.js';
import { FakeNode } from '../../support/fakes/fake-node.js';

export let node: FakeNode;
export let server: HttpServer;
export let base: string;

/** Called once by each test file: a hook set by this module itself would apply only to the first file of a process. */
export function openServerForEachTest(limits = { maxValueBytes: 100_000, maxKeyBytes: 1000 }): void {
  beforeEach(async () => {
    node = new FakeNode();
    server = await startHttpServer({ node, address: '127.0.0.1:0', limits });
    base = `http://${server.address}`;
  });

  afterEach(async () => {
    await server.close();
  });
}

export const KEY = '/v1/kv/default/greeting';

export function call(method: string, path: string, init: RequestInit = {}): Promise<Response> {
  return fetch(base + path, { method, ...init });
}

export async function problem(response: Response): Promise<Record<string, unknown>> {
  expect(response.headers.get('content-type')).toContain('application/problem+json');
  const body = (await response.json()) as Record<string, unknown>;
  expect(body.status).toBe(response.status);
  for (const member of ['type', 'title', 'detail', 'code', 'remedy'])
    expect(typeof body[member]).toBe('string');
  for (const member of ['definite', 'retriable']) expect(typeof body[member]).toBe('boolean');
  return body;
}

export async function expectProblem(response: Response, status: number, code: string): Promise<string> {
  const body = await problem(response);
  expect([response.status, body.code]).toEqual([status, code]);
  return String(body.detail);
}

/** Sends raw bytes and returns all input until the server closes. */
export function exchange(bytes: string | Buffer, half = false): Promise<string> {
  const [host = '', port] = server.address.split(':');
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port: Number(port) });
    const chunks: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => chunks.push(chunk));
    socket.on('close', () => resolve(Buffer.concat(chunks).toString('latin1')));
    socket.on('error', reject);
    if (half) socket.end(bytes);
    else socket.write(bytes);
  });
}

/** A request with an unparsed path. */
export function rawPath(
  method: string,
  path: string,
  body?: Buffer,
): Promise<{ status: number; body: Buffer }> {
  return new Promise((resolve, reject) => {
    const [hostname = '', port] = server.address.split(':');
    const sent = httpRequest({ hostname, port: Number(port), method, path }, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('end', () => resolve({ status: response.statusCode ?? 0, body: Buffer.concat(chunks) }));
    });
    sent.on('error', reject);
    sent.end(body);
  });
}
