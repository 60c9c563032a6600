/** Describes the HTTP API as an OpenAPI document, for tools that generate clients or interactive pages. */
import { ANY_USER, ANYBODY, EACH_OPERATION } from '../auth/requirements.js';
import type { Content, HttpRoute, ResponseSpec } from './route.js';
import { SCHEMAS, type Schema, STRING_SCHEMA, schemaRef } from './schemas.js';

type Json = Readonly<Record<string, unknown>>;

const FAILURE: Json = {
  description: 'A failure.',
  content: { 'application/problem+json': { schema: schemaRef('Problem') } },
};

function contentJson({ type, schema }: Content): Json {
  return { [type]: { schema } };
}

function responseJson({ description, content, headers }: ResponseSpec): Json {
  const described = Object.entries(headers ?? {}).map(([name, about]) => [
    name,
    { description: about, schema: STRING_SCHEMA },
  ]);
  return {
    description,
    ...(content === undefined ? {} : { content: contentJson(content) }),
    ...(headers === undefined ? {} : { headers: Object.fromEntries(described) as Json }),
  };
}

function parameters(
  location: 'path' | 'query' | 'header',
  schemas: Readonly<Record<string, Schema>> = {},
): Json[] {
  return Object.entries(schemas).map(([name, { description, ...schema }]) => ({
    name: name.replace('!', ''),
    in: location,
    ...(location === 'path' || name.endsWith('!') ? { required: true } : {}),
    ...(description === undefined ? {} : { description }),
    schema,
  }));
}

/** The right that a caller needs in a cluster with users. */
function describeAccess(need: string): Json {
  if (need === ANYBODY) return { security: [] };
  if (need === ANY_USER) return {};
  return {
    description:
      need === EACH_OPERATION ? 'Each operation needs a right of its own.' : `Needs the right \`${need}\`.`,
  };
}

function operationJson(operationId: string, route: HttpRoute): Json {
  const { path, needs, tag, summary, query, headers, body, responses } = route;
  const inPath = Object.fromEntries(
    [...path.matchAll(/:(\w+)/g)].map(([, name = '']) => [name, STRING_SCHEMA]),
  );
  const all = [
    ...parameters('path', inPath),
    ...parameters('query', query),
    ...parameters('header', headers),
  ];
  const described = Object.entries(responses).map(([status, response]) => [status, responseJson(response)]);
  return {
    operationId,
    tags: [tag],
    summary,
    ...describeAccess(needs),
    ...(all.length === 0 ? {} : { parameters: all }),
    ...(body === undefined ? {} : { requestBody: { content: contentJson(body) } }),
    responses: { ...(Object.fromEntries(described) as Json), default: FAILURE },
  };
}

/** `routes` is keyed by `operationId`, which generated clients use as method names. */
export function openApiDocument(routes: Readonly<Record<string, HttpRoute>>): Json {
  const paths: Record<string, Record<string, Json>> = {};
  for (const [name, route] of Object.entries(routes)) {
    const target = route.path.replace(/:(\w+)/g, '{$1}');
    paths[target] = { ...paths[target], [route.method.toLowerCase()]: operationJson(name, route) };
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'Quoin',
      version: '1',
      description: 'The HTTP API that every node of a Quoin cluster serves, for every key.',
    },
    // Clusters without users need no login.
    security: [{}, { basic: [] }, { bearer: [] }],
    paths,
    components: {
      securitySchemes: {
        basic: { type: 'http', scheme: 'basic' },
        bearer: {
          type: 'http',
          scheme: 'bearer',
          description: '`user.password`, for a password without a dot.',
        },
      },
      schemas: SCHEMAS,
    },
  };
}
