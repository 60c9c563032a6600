/** The examples of these pages, run in their order on real clusters: what the pages say is what happens. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { consoleExamples } from '../../support/console-examples.js';
import { DocumentedCluster } from '../../support/processes/documented-cluster.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('bash', 'curl', 'redis-cli');

/**
 * Sections without examples. The test cluster has no log nodes, needs no snapshots, and never loses power, disk space or files; the
 * page on operating shows how nodes join and leave; and buckets with other replications reply like any other.
 */
const WITHOUT_EXAMPLE = [
  'Begin a cluster',
  'When nodes come and go',
  'A node was away for long',
  'Two data nodes and a log replica',
  'Large values',
  'A disk is full',
];

describe.each([
  { page: 'docs/develop/consistency.md', isInPart: true },
  { page: 'docs/internals/eventual-examples.md' },
  { page: 'docs/develop/watches.md', isInPart: true },
  { page: 'docs/operate/disaster-recovery.md', isInPart: true },
  { page: 'docs/operate/operating.md' },
  // The other examples are for several machines.
  {
    page: 'docs/operate/shards.md',
    isInPart: true,
    nodes: 4,
    words: ['--preset', 'simple'],
    folder: '.quoin-simple',
  },
])('$page', ({ page, isInPart = false, nodes, words, folder }) => {
  const document = readFileSync(join(ROOT, page), 'utf8');
  const examples = consoleExamples(document);
  const sections = [...new Set(examples.map(({ section }) => section))];
  let cluster: DocumentedCluster;

  beforeAll(async () => {
    cluster = await DocumentedCluster.start(nodes, words, folder);
  });
  afterAll(() => cluster?.stop());

  if (!isInPart)
    test('has an example for every section', () => {
      const headings = [...document.matchAll(/^## (.+)$/gm)].flatMap(([, name = '']) => name);
      const shown = headings.filter((heading) => sections.includes(heading));
      expect(headings.filter((heading) => !WITHOUT_EXAMPLE.includes(heading))).toEqual(shown);
    });

  test.each(sections)('%s', async (section) => {
    await cluster.expectAll(
      examples.filter((one) => one.section === section),
      TIMEOUT_MS,
    );
  });
});
