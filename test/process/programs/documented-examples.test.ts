/** The examples of these pages, run in their order on real clusters: what the pages say is what happens. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { consoleExamples } from '../../support/console-examples.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { DocumentedCluster } from '../../support/processes/documented-cluster.js';
import { ELECTION_TIMEOUT_MS, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('bash', 'curl', 'redis-cli');

/** This session is written like a page of the manual, and checks what the pages on eventual buckets promise. */
const EVENTUAL_SESSION = 'test/process/programs/sessions/eventual-buckets';

/** Sections without examples. The test cluster has no log nodes, needs no snapshots, and never loses power, disk space or files. */
const WITHOUT_EXAMPLE = [
  'Tunnels and port forwarding',
  'Begin a cluster',
  'A node was away for long',
  'Two data nodes and a log replica',
  'Large values',
  'A disk is full',
];

/** These sections restart nodes to show what the drills, `test/node/eventual-*.test.ts` and `stored-history.test.ts` prove. */
const CAMPAIGN_SECTIONS: Readonly<Record<string, readonly string[]>> = {
  [EVENTUAL_SESSION]: ['What survives', 'Buckets that evict', 'FLUSHDB', 'A node that has lost its disk'],
  'docs/develop/watches': ['History on disk'],
};

/** The pages of a session share a cluster. `operating/recover.test.ts` and `operating/secure-shards.test.ts` prove what the last two show. */
const SESSIONS = [
  { pages: [EVENTUAL_SESSION, 'docs/develop/consistency', 'docs/develop/watches'] },
  { pages: ['docs/operate/operating'] },
  { pages: ['docs/operate/disaster-recovery'] },
  { pages: ['docs/designs/shards'], nodes: 4, words: ['--preset', 'simple'], folder: '.quoin-simple' },
];
const TIMERS = IS_CAMPAIGN ? [] : ['--set', `cluster.electionTimeout=${ELECTION_TIMEOUT_MS}ms`];
/** Without `CAMPAIGN_SECTIONS` the first session leaves a cluster on which the second can follow. */
const CHOSEN: typeof SESSIONS = IS_CAMPAIGN
  ? SESSIONS
  : [{ pages: SESSIONS.slice(0, 2).flatMap(({ pages }) => pages) }];

const readPage = (page: string): string => readFileSync(join(ROOT, `${page}.md`), 'utf8');
const listSections = (page: string): string[] => [
  ...new Set(consoleExamples(readPage(page)).map(({ section }) => section)),
];

test.each([EVENTUAL_SESSION, 'docs/operate/operating'])('%s has an example for every section', (page) => {
  const headings = [...readPage(page).matchAll(/^## (.+)$/gm)].flatMap(([, name = '']) => name);
  const shown = headings.filter((heading) => listSections(page).includes(heading));
  expect(headings.filter((heading) => !WITHOUT_EXAMPLE.includes(heading))).toEqual(shown);
});

describe.each(CHOSEN)('session %#', ({ pages, nodes, words = [], folder }) => {
  let cluster: DocumentedCluster;

  beforeAll(async () => {
    cluster = await DocumentedCluster.start(nodes, [...words, ...TIMERS], folder);
  });
  afterAll(() => cluster?.stop());

  describe.each(pages)('%s', (page) => {
    const omitted = IS_CAMPAIGN ? [] : (CAMPAIGN_SECTIONS[page] ?? []);
    // The next page creates this bucket again.
    if (page === 'docs/develop/consistency')
      afterAll(() => cluster.run('quoin bucket drop accounts --yes', TIMEOUT_MS));

    test.each(listSections(page).filter((section) => !omitted.includes(section)))('%s', async (section) => {
      const examples = consoleExamples(readPage(page)).filter((one) => one.section === section);
      await cluster.expectAll(examples, TIMEOUT_MS);
    });
  });
});
