/** The dashboard: a page that needs nothing but this node, and the figures that it shows. `quoin top` shows the same ones. */

import { hash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { findRight } from '../../../access/commands.js';
import { QuoinError } from '../../../base/errors.js';
import { keepsLogsFor } from '../../../cluster/logs.js';
import { getReplication } from '../../../keyspace/replication-kinds/index.js';
import { ANY_USER, ANYBODY, EACH_OPERATION } from '../../auth/requirements.js';
import { type DashboardPage, readDashboardPage } from '../../dashboard-page.js';
import { submit } from '../../operations/gateway.js';
import type { BucketUsage, CallerRights } from '../../status/key-details.js';
import { getCaller, isAllowed } from '../guard.js';
import { getOverview } from '../overview.js';
import { type HttpRoute, jsonResponse } from '../route.js';
import {
  arraySchema,
  BOOLEAN_SCHEMA,
  COUNT_SCHEMA,
  objectSchema,
  STRING_SCHEMA,
  schemaRef,
  withDescription,
} from '../schemas.js';

/** Read at the first request, since it never changes. */
let page: Promise<DashboardPage> | undefined;

export const getDashboard: HttpRoute = {
  method: 'GET',
  path: '/',
  needs: ANYBODY,
  tag: 'Node',
  summary: 'Get the dashboard page',
  responses: { 200: { description: 'The page.', content: { type: 'text/html', schema: STRING_SCHEMA } } },
  async handle({ request, reply }) {
    page ??= readDashboardPage();
    const { html, entityTag, headers } = await page.catch((error: unknown) => {
      page = undefined;
      throw error;
    });
    reply.headers(headers);
    if (request.headers['if-none-match'] === entityTag) return reply.code(304).send();
    return reply.type('text/html; charset=utf-8').send(html);
  },
};

export const getClusterStatus: HttpRoute = {
  method: 'GET',
  path: '/v1/cluster/status',
  needs: ANY_USER,
  tag: 'Cluster',
  summary: 'Get the status of all nodes and the health of the cluster',
  responses: {
    200: jsonResponse(
      'The same document that `quoin cluster status --json` prints.',
      objectSchema({
        name: STRING_SCHEMA,
        epoch: { type: ['integer', 'null'] },
        nodes: arraySchema({ type: 'object' }),
        groups: arraySchema({ type: 'object' }),
        buckets: arraySchema(schemaRef('Bucket')),
        verdict: objectSchema({
          healthy: BOOLEAN_SCHEMA,
          text: STRING_SCHEMA,
          troubles: arraySchema(objectSchema({ text: STRING_SCHEMA, 'advice?': STRING_SCHEMA })),
          changes: arraySchema(STRING_SCHEMA),
          buckets: arraySchema(objectSchema({ name: STRING_SCHEMA, ability: STRING_SCHEMA })),
        }),
        remarks: arraySchema(objectSchema({ node: STRING_SCHEMA, text: STRING_SCHEMA })),
        backups: arraySchema({ type: 'object' }),
      }),
    ),
  },
  handle: ({ gateway }) => getOverview(gateway).status(),
};

const RATES = arraySchema({ type: 'number' });
const DURATIONS = objectSchema({
  p50: arraySchema({ type: ['number', 'null'] }),
  p99: arraySchema({ type: ['number', 'null'] }),
});

export const getClusterRates: HttpRoute = {
  method: 'GET',
  path: '/v1/cluster/rates',
  needs: 'info',
  tag: 'Cluster',
  summary: 'Get the request rates and latencies of all nodes for the last hour',
  query: {
    after: withDescription(COUNT_SCHEMA, 'Only steps after this time, the `toMs` of an earlier response.'),
  },
  responses: {
    200: jsonResponse(
      'Rates per second, summed over all nodes. Each list has an entry for each step.',
      objectSchema({
        stepMs: COUNT_SCHEMA,
        fromMs: COUNT_SCHEMA,
        toMs: COUNT_SCHEMA,
        reads: RATES,
        writes: RATES,
        errors: RATES,
        readMs: DURATIONS,
        writeMs: DURATIONS,
        nodes: arraySchema({ type: 'object' }),
        buckets: arraySchema(
          objectSchema({ name: STRING_SCHEMA, reads: { type: 'number' }, writes: { type: 'number' } }),
        ),
      }),
    ),
  },
  handle({ gateway, query }) {
    const afterMs = query.integer('after', { min: 0, max: Number.MAX_SAFE_INTEGER }, 0);
    return getOverview(gateway).rates(afterMs);
  },
};

/** A bucket that has lost its quorum must not hold up the figures of the others. */
const COUNT_TIMEOUT_MS = 3000;

export const getBucketUsage: HttpRoute = {
  method: 'GET',
  path: '/v1/cluster/usage',
  needs: EACH_OPERATION,
  tag: 'Cluster',
  summary: 'Get the key count and size of each bucket',
  responses: {
    200: jsonResponse(
      'A value is absent if the user may not see it, or if the bucket does not respond.',
      objectSchema({
        buckets: arraySchema(
          objectSchema({ name: STRING_SCHEMA, 'keys?': COUNT_SCHEMA, 'dataBytes?': COUNT_SCHEMA }),
        ),
      }),
    ),
  },
  async handle({ gateway, request }) {
    const map = gateway.node.status.map();
    const buckets = map?.buckets ?? [];
    const timeout = delay(COUNT_TIMEOUT_MS, undefined, { ref: false });
    const counting = buckets.map(async (bucket) => {
      if (map === undefined || !isAllowed(request, 'dbsize', bucket.name)) return undefined;
      // The first request to a built-in bucket permanently starts its logs in all groups. Until then the bucket is empty, so do
      // not send one.
      if (getReplication(bucket).linearizable && !keepsLogsFor(map, bucket.replication)) return 0;
      return await Promise.race([submit(gateway, 'dbsize', bucket, []).catch(() => undefined), timeout]);
    });
    const bytes = isAllowed(request, 'info') ? await getOverview(gateway).bucketBytes() : undefined;
    const counts = await Promise.all(counting);
    return {
      buckets: buckets.map(({ id, name }, index): BucketUsage => {
        const keys = counts[index];
        return {
          name,
          ...(typeof keys === 'number' && { keys }),
          ...(bytes !== undefined && { dataBytes: Number(bytes[id] ?? 0) }),
        };
      }),
    };
  },
};

export const getSlowLog: HttpRoute = {
  method: 'GET',
  path: '/v1/cluster/slowlog',
  needs: 'slowlog|get',
  tag: 'Cluster',
  summary: 'List the latest slow Redis commands of all nodes',
  responses: {
    200: jsonResponse(
      'The newest command comes first.',
      objectSchema({
        commands: arraySchema(
          objectSchema({
            node: STRING_SCHEMA,
            id: COUNT_SCHEMA,
            atMs: COUNT_SCHEMA,
            durationMs: { type: 'number' },
            command: STRING_SCHEMA,
            client: STRING_SCHEMA,
            clientName: STRING_SCHEMA,
          }),
        ),
        thresholdMs: { type: 'number' },
        missingNodes: withDescription(
          arraySchema(STRING_SCHEMA),
          'Nodes that are down, or run an older release.',
        ),
      }),
    ),
  },
  handle: ({ gateway, request }) => getOverview(gateway).slowLog(getCaller(request).account),
};

/** With this, the dashboard offers only what its user may do. A denial here is not recorded in ACL LOG. */
export const getRights: HttpRoute = {
  method: 'GET',
  path: '/v1/rights',
  needs: ANY_USER,
  tag: 'Node',
  summary: "Get the caller's user and what it may do",
  query: {
    command: withDescription(arraySchema(STRING_SCHEMA), 'A command to check, in lower case.'),
    bucket: withDescription(STRING_SCHEMA, 'The bucket in which the commands would run.'),
    key: withDescription(STRING_SCHEMA, 'The key on which the commands would run.'),
  },
  responses: {
    200: jsonResponse(
      'The rights of the caller.',
      objectSchema({
        user: STRING_SCHEMA,
        hasUsers: withDescription(BOOLEAN_SCHEMA, 'Whether the cluster defines users.'),
        digest: withDescription(STRING_SCHEMA, 'Changes when the rules of the user change.'),
        readableBuckets: withDescription(arraySchema(STRING_SCHEMA), 'Where the user may read some keys.'),
        denied: withDescription(arraySchema(STRING_SCHEMA), 'The given commands that the user may not run.'),
      }),
    ),
  },
  handle({ gateway, query, request }): CallerRights {
    const { name, user, rights } = getCaller(request).account;
    const { commands, keys, buckets, selectors } = user;
    const wanted = query.texts('command') ?? [];
    const unknown = wanted.find((command) => findRight(command) === undefined);
    if (unknown !== undefined) throw new QuoinError('WRONG_ARGUMENTS', `there is no command '${unknown}'`);
    const [bucket, key] = [query.text('bucket'), query.bytes('key')];
    if (wanted.length > 0 && (bucket === undefined || key === undefined))
      throw new QuoinError('WRONG_ARGUMENTS', 'a command needs the parameters bucket and key');
    return {
      user: name,
      hasUsers: gateway.access.hasUsers,
      digest: hash('sha256', JSON.stringify([name, commands, keys, buckets, selectors]), 'base64url'),
      readableBuckets: (gateway.node.status.map()?.buckets ?? [])
        .map((one) => one.name)
        .filter((one) => rights.mayReadSomeKeys(one)),
      denied: wanted.filter((command) => !isAllowed(request, command, bucket, key)),
    };
  },
};
