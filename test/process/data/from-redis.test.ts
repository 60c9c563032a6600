/** The examples of `docs/start/from-redis.md` on a real cluster and a real Redis, and an import whose Quoin leader is killed. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { campaignTest } from '../../support/campaign-test.js';
import { consoleExamples } from '../../support/console-examples.js';
import { DocumentedCluster } from '../../support/processes/documented-cluster.js';
import { ELECTION_TIMEOUT_MS, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { type RedisServer, startRedisServer } from '../../support/processes/redis-server.js';
import { requireTools } from '../../support/tools.js';

requireTools('bash', 'curl', 'redis-cli', 'redis-server');

let cluster: DocumentedCluster;
let redis: RedisServer;

beforeAll(async () => {
  cluster = await DocumentedCluster.start(3, [
    '--preset',
    'redis',
    '--set',
    `cluster.electionTimeout=${ELECTION_TIMEOUT_MS}ms`,
  ]);
  redis = await startRedisServer('--dir', cluster.directory, '--repl-diskless-sync-delay', '0');
  await cluster.run(`export XDG_STATE_HOME='${cluster.directory}'`, TIMEOUT_MS);
});

afterAll(async () => {
  await redis?.stop();
  await cluster?.stop();
});

function runExamples(document: string): Promise<void> {
  return cluster.expectAll(consoleExamples(document.replaceAll('6379', String(redis.port))), TIMEOUT_MS);
}

test('the examples of from-redis.md print what the page shows', async () => {
  const page = readFileSync(join(ROOT, 'docs/start/from-redis.md'), 'utf8');
  expect(consoleExamples(page).length).toBeGreaterThan(10);
  await runExamples(page);
});

test('exit codes are correct in a pipeline, and no summary is mixed into piped data', async () => {
  // The subshell writes until the pipe is closed, so each command starts with its reader gone.
  await runExamples(`
\`\`\`console
$ unread() { { (while echo; do :; done); "$@"; } 2> /dev/null | true; echo "\${PIPESTATUS[0]}"; }
$ redis-cli -p 7001 SET extra 1
OK
$ unread quoin import dump.rdb --check
1
$ unread quoin backup -
1
$ unread quoin scan
0
$ quoin export /dev/stdout 2> /dev/null | quoin import - --check 2> /dev/null
compared 3 keys: both sides are equal
\`\`\``);
});

// This varies the broken connections of `test/cli/import.full.test.ts`.
campaignTest('a following import applies each increment once when the target leader is killed', async () => {
  await runExamples(`
<!-- retry: grep -c imported -->
<!-- retry: redis-cli -p $leader EXISTS -->
\`\`\`console
$ leader=$(redis-cli --raw -p 7001 CLUSTER SLOTS | sed -n 4p)
$ survivor=$(( leader == 7001 ? 7002 : 7001 ))
$ pid=$(redis-cli --raw -p $leader INFO server | sed -n 's/^process_id:\\([0-9]*\\).*/\\1/p')
$ quoin import redis://127.0.0.1:6379 --url redis://127.0.0.1:$leader --follow --replace --check > killed.log 2>&1 & import=$!
$ grep -c imported killed.log
1
$ redis-cli -p 6379 -r 1000 -i 0.002 INCR counter > /dev/null & load=$!
$ redis-cli -p $leader EXISTS counter
(integer) 1
$ kill -9 $pid && wait $load && kill $import && wait $import; tail -1 killed.log
compared 3 keys: both sides are equal
$ redis-cli -p $survivor GET counter
"1000"
\`\`\``);
});
