/** `GET /openapi.json` describes all routes and their answers. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import { readRouteTable, renderRouteTable } from '../../../scripts/docs/routes.js';
import { ROUTES } from '../../../src/api/http/routes/index.js';
import { call, KEY, openServerForEachTest } from './http-fixture.js';

openServerForEachTest();

interface Operation {
  readonly operationId: string;
  readonly responses: Readonly<
    Record<string, { readonly content?: Readonly<Record<string, { schema: object }>> }>
  >;
}

interface Description {
  readonly openapi: string;
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, object>> };
}

const read = async (): Promise<Description> =>
  (await (await call('GET', '/openapi.json')).json()) as Description;

test('the description has every route, and explains every name that it uses', async () => {
  const description = await read();
  const names = Object.values(description.paths).flatMap((methods) =>
    Object.values(methods).map(({ operationId }) => operationId),
  );
  expect(names.sort()).toEqual(Object.keys(ROUTES).sort());
  const used = [...JSON.stringify(description).matchAll(/"#\/components\/schemas\/(\w+)"/g)].map(
    ([, name]) => name,
  );
  expect([...new Set(used)].sort()).toEqual(Object.keys(description.components.schemas).sort());
});

test('the table of routes in the documentation is what the routes say', () => {
  expect(readRouteTable(), 'run `npm run docs:routes`').toBe(renderRouteTable());
});

test('answers are as the description says', async () => {
  const { paths, components } = await read();
  await call('PUT', KEY, { body: 'hello' });
  const operations = JSON.stringify([
    { op: 'get', key: 'greeting' },
    { op: 'put', key: 'greeting', value: { base64: 'AP8=' }, ttl: '1h' },
  ]);
  const requests: [method: string, path: string, target?: string, body?: string][] = [
    ['GET', '/v1/kv/{bucket}', '/v1/kv/default'],
    ['POST', '/v1/kv/{bucket}', '/v1/kv/default', operations],
    ['GET', '/v1/buckets'],
    ['POST', '/v1/buckets', '/v1/buckets', '{"name":"votes","replication":"quorum","maxMemory":"1gb"}'],
    ['PATCH', '/v1/buckets/{name}', '/v1/buckets/votes', '{"ttl":"1h"}'],
    ['GET', '/v1/buckets/{name}', '/v1/buckets/nowhere'],
    ['GET', '/v1/cluster'],
    ['GET', '/v1/cluster', '/v1/cluster?epoch=1'],
    ['GET', '/v1/cluster/status'],
    ['GET', '/v1/cluster/rates'],
    ['GET', '/v1/cluster/slots'],
    ['GET', '/v1/cluster/rebalance'],
    ['POST', '/v1/cluster/rebalance', '/v1/cluster/rebalance', '{"dryRun":true}'],
    ['GET', '/v1/cluster/primaries'],
    ['GET', '/v1/nodes'],
    ['GET', '/v1/coordinator'],
    ['GET', '/healthz'],
    ['GET', '/readyz', '/readyz?verbose'],
    ['GET', '/get-next-replication-key'],
  ];
  for (const [method, path, target = path, body] of requests) {
    const answer = await call(method, target, body === undefined ? {} : { body });
    const { responses } = paths[path]![method.toLowerCase()]!;
    const [content] = Object.values((responses[answer.status] ?? responses.default)?.content ?? {});
    const text = JSON.stringify({ ...content?.schema, $defs: components.schemas });
    const schema = z.fromJSONSchema(
      JSON.parse(text.replaceAll('#/components/schemas/', '#/$defs/')) as never,
    );
    const outcome = schema.safeParse(await answer.json());
    expect([method, target, answer.status, outcome.error?.message]).toEqual([
      method,
      target,
      answer.status,
      undefined,
    ]);
  }
});
