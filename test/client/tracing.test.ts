/** Tracing of client calls, with spans collected by the real OpenTelemetry packages. */
import { SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import {
  BasicTracerProvider,
  InMemorySpanExporter,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-base';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type HttpServer, startHttpServer } from '../../src/api/http/index.js';
import { type Client, connect } from '../../src/client/index.js';
import { FakeNode } from '../support/fakes/fake-node.js';

const spans = new InMemorySpanExporter();
let server: HttpServer;
let client: Client;

beforeEach(async () => {
  server = await startHttpServer({ node: new FakeNode(), address: '127.0.0.1:0' });
  client = connect({ nodes: [`http://${server.address}`] });
  trace.setGlobalTracerProvider(
    new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(spans)] }),
  );
});

afterEach(async () => {
  trace.disable();
  spans.reset();
  client.close();
  await server.close();
});

test('each call creates a span that follows the OpenTelemetry semantic conventions', async () => {
  const bucket = client.bucket();
  await bucket.set('a', '1');
  await bucket.get('a');
  await bucket.increment('a');
  for await (const _ of bucket.scan());
  const finished = spans.getFinishedSpans();
  expect(finished.map(({ name }) => name)).toEqual([
    'set default',
    'get default',
    'increment default',
    'scan default',
  ]);
  for (const { kind, status } of finished)
    expect([kind, status.code]).toEqual([SpanKind.CLIENT, SpanStatusCode.UNSET]);
  expect(finished[0]?.attributes).toEqual({
    'db.system.name': 'quoin',
    'db.operation.name': 'set',
    'db.collection.name': 'default',
  });
});

test('the span of a failed call has its error code', async () => {
  await expect(client.bucket('no-such-bucket').get('a')).rejects.toThrow();
  const [span] = spans.getFinishedSpans();
  expect(span?.status.code).toBe(SpanStatusCode.ERROR);
  expect(span?.attributes).toMatchObject({
    'error.type': 'UNKNOWN_BUCKET',
    'db.response.status_code': 'UNKNOWN_BUCKET',
  });
});

test('a compareAndSet that does not match is not an error span', async () => {
  expect(await client.bucket().compareAndSet('a', 5, 'x', { ttlMs: 1000 })).toBe(undefined);
  expect(spans.getFinishedSpans().map(({ status }) => status.code)).toEqual([SpanStatusCode.UNSET]);
});

test('an application that stops tracing gets no further spans', async () => {
  trace.disable();
  await client.bucket().set('a', '1');
  expect(spans.getFinishedSpans()).toEqual([]);
});

test('the span of a typed handle has the name of its command', async () => {
  expect(await client.bucket().hash('user:1').get('name')).toBeUndefined();
  expect(spans.getFinishedSpans().map(({ name }) => name)).toEqual(['HGET default']);
});
