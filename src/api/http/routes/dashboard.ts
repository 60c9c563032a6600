/** The dashboard: a page that needs nothing but this node, and the figures that it shows. `quoin top` shows the same ones. */
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { QuoinError } from '../../../base/errors.js';
import { sourceUrl } from '../../../base/source-folder.js';
import { keepsLogsFor } from '../../../cluster/logs.js';
import { replicationOf } from '../../../store/replication/index.js';
import { ANY_USER, ANYBODY, EACH_OPERATION } from '../../access/needs.js';
import { submit } from '../../operations/gateway.js';
import type { BucketUsage } from '../../status/key-details.js';
import { isAllowed } from '../guard.js';
import { overviewOf } from '../overview.js';
import { jsonAnswer, type Route } from '../route.js';
import { about, COUNT, FLAG, listOf, named, objectOf, TEXT } from '../schemas.js';

/** Made by the build (`scripts/dashboard.mjs`): one file with its script and its style. */
const PAGE = 'dashboard/page.html';

interface Page {
  readonly html: Buffer;
  readonly entityTag: string;
  readonly policy: string;
}

const sha256 = (text: string | Buffer): string => createHash('sha256').update(text).digest('base64');

/**
 * Builds the Content-Security-Policy: the page may use only its own script and style, and connect only to the node that served
 * it. Anything injected into it, for example through user data, has no effect.
 */
function policyFor(html: string): string {
  const hashes = (tag: string): string =>
    [...html.matchAll(new RegExp(`<${tag}[^>]*>([^]*?)</${tag}>`, 'g'))]
      .map(([, text = '']) => `'sha256-${sha256(text)}'`)
      .join(' ');
  return [
    "default-src 'none'",
    `script-src ${hashes('script')}`,
    `style-src ${hashes('style')}`,
    "connect-src 'self'",
    'img-src data:',
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; ');
}

async function readPage(): Promise<Page> {
  const html = await readFile(sourceUrl(PAGE)).catch((cause: unknown) => {
    throw new QuoinError('NOT_FOUND', 'the dashboard has not been built', {
      cause,
      remedy: 'Run `npm run build`.',
    });
  });
  return { html, entityTag: `"${sha256(html).slice(0, 22)}"`, policy: policyFor(html.toString()) };
}

/** Read at the first request, since it never changes. */
let page: Promise<Page> | undefined;

export const getDashboard: Route = {
  method: 'GET',
  path: '/',
  needs: ANYBODY,
  tag: 'Node',
  summary: 'Get the dashboard page',
  answers: { 200: { description: 'The page.', content: { type: 'text/html', schema: TEXT } } },
  async handle({ request, reply }) {
    page ??= readPage();
    const { html, entityTag, policy } = await page.catch((error: unknown) => {
      page = undefined;
      throw error;
    });
    reply
      .header('etag', entityTag)
      .header('cache-control', 'no-cache')
      .header('content-security-policy', policy)
      .header('referrer-policy', 'no-referrer')
      .header('cross-origin-opener-policy', 'same-origin');
    if (request.headers['if-none-match'] === entityTag) return reply.code(304).send();
    return reply.type('text/html; charset=utf-8').send(html);
  },
};

export const getClusterStatus: Route = {
  method: 'GET',
  path: '/v1/cluster/status',
  needs: ANY_USER,
  tag: 'Cluster',
  summary: 'Get the status of all nodes and the health of the cluster',
  answers: {
    200: jsonAnswer(
      'The same document that `quoin cluster status --json` prints.',
      objectOf({
        name: TEXT,
        epoch: { type: ['integer', 'null'] },
        nodes: listOf({ type: 'object' }),
        groups: listOf({ type: 'object' }),
        buckets: listOf(named('Bucket')),
        verdict: objectOf({
          healthy: FLAG,
          text: TEXT,
          troubles: listOf(objectOf({ text: TEXT, 'advice?': TEXT })),
          changes: listOf(TEXT),
          buckets: listOf(objectOf({ name: TEXT, ability: TEXT })),
        }),
        remarks: listOf(objectOf({ node: TEXT, text: TEXT })),
        backups: listOf({ type: 'object' }),
      }),
    ),
  },
  handle: ({ gateway }) => overviewOf(gateway).status(),
};

const RATES = listOf({ type: 'number' });
const DURATIONS = objectOf({
  p50: listOf({ type: ['number', 'null'] }),
  p99: listOf({ type: ['number', 'null'] }),
});

export const getClusterRates: Route = {
  method: 'GET',
  path: '/v1/cluster/rates',
  needs: 'info',
  tag: 'Cluster',
  summary: 'Get the request rates and latencies of all nodes for the last hour',
  query: { after: about(COUNT, 'Only steps after this time, the `toMs` of an earlier response.') },
  answers: {
    200: jsonAnswer(
      'Rates per second, summed over all nodes. Each list has an entry for each step.',
      objectOf({
        stepMs: COUNT,
        fromMs: COUNT,
        toMs: COUNT,
        reads: RATES,
        writes: RATES,
        errors: RATES,
        readMs: DURATIONS,
        writeMs: DURATIONS,
        nodes: listOf({ type: 'object' }),
        buckets: listOf(objectOf({ name: TEXT, reads: { type: 'number' }, writes: { type: 'number' } })),
      }),
    ),
  },
  handle({ gateway, query }) {
    const afterMs = query.integer('after', { min: 0, max: Number.MAX_SAFE_INTEGER }, 0);
    return overviewOf(gateway).rates(afterMs);
  },
};

/** A bucket that has lost its quorum must not hold up the figures of the others. */
const COUNT_TIMEOUT_MS = 3000;

export const getBucketUsage: Route = {
  method: 'GET',
  path: '/v1/cluster/usage',
  needs: EACH_OPERATION,
  tag: 'Cluster',
  summary: 'Get the key count and size of each bucket',
  answers: {
    200: jsonAnswer(
      'A value is absent if the user may not see it, or if the bucket does not respond.',
      objectOf({ buckets: listOf(objectOf({ name: TEXT, 'keys?': COUNT, 'dataBytes?': COUNT })) }),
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
      if (replicationOf(bucket).linearizable && !keepsLogsFor(map, bucket.replication)) return 0;
      return await Promise.race([submit(gateway, 'dbsize', bucket, []).catch(() => undefined), timeout]);
    });
    const bytes = isAllowed(request, 'info') ? await overviewOf(gateway).bucketBytes() : undefined;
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

export const getSlowLog: Route = {
  method: 'GET',
  path: '/v1/cluster/slowlog',
  needs: 'slowlog|get',
  tag: 'Cluster',
  summary: 'List the latest slow Redis commands of all nodes',
  answers: {
    200: jsonAnswer(
      'The newest command comes first.',
      objectOf({
        commands: listOf(
          objectOf({
            node: TEXT,
            id: COUNT,
            atMs: COUNT,
            durationMs: { type: 'number' },
            command: TEXT,
            client: TEXT,
            clientName: TEXT,
          }),
        ),
        thresholdMs: { type: 'number' },
        missingNodes: about(listOf(TEXT), 'Nodes that are down, or run an older release.'),
      }),
    ),
  },
  handle: ({ gateway }) => overviewOf(gateway).slowLog(),
};
