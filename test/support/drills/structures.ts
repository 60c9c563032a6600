/** The workloads of tables and queues. They run beside every fault, if the linearizable bucket keeps its keys together. */
import { expect, onTestFinished } from 'vitest';
import { z } from 'zod';
import { ROOT } from '../../../bench/support/checkout.js';
import { startProcess } from '../../../bench/support/processes.js';
import { hasErrorCode } from '../../../src/client/bucket/key-errors.js';
import type { Bucket } from '../../../src/client/index.js';
import type { Login } from '../../../src/client/transport/login.js';
import { TIMEOUT_MS } from '../processes/fleet.js';
import type { Context, Workload } from './workload.js';

/** The update from the last release runs these workloads too, without TLS. */
type StructureContext = Pick<Context, 'fleet' | 'nodes' | 'client' | 'linearizable' | 'loops'> & {
  readonly login: Login;
};

const User = z.object({ id: z.int(), email: z.string(), round: z.int(), visits: z.int().default(0) });
const WRITERS = [0, 1];
const EMAILS = 3;
const VISITS = [1, 2, 3, 4];
const JOB_POLICY = { attempts: 1000, backoffMs: 100, leaseMs: 3000 };

/** This worker takes one job, and tries to complete it when it gets input. */
const WORKER_PROGRAM = `import { once } from 'node:events';
  import { connect } from 'quoin/client';
  const { options, bucket, name, policy } = JSON.parse(process.argv[1]);
  const schema = { '~standard': { version: 1, vendor: 'drill', validate: (value) => ({ value }) } };
  connect(options).bucket(bucket).queue(name, schema, policy).work(async ({ value, complete }) => {
    console.log('started');
    await once(process.stdin, 'data');
    console.log('ended', await complete((tx) => tx.list(name).push(value)).catch(({ code }) => code));
  });`;

let tables = 0;
let queues = 0;

async function findBucket({ fleet, client, linearizable }: StructureContext): Promise<Bucket | undefined> {
  if (linearizable === undefined) return undefined;
  const { keys } = await fleet.fetchJson<{ keys: string }>(`/v1/buckets/${linearizable}`);
  return keys === 'together' ? client.bucket(linearizable) : undefined;
}

async function listValues<Value>(entries: AsyncIterable<{ value: Value }>): Promise<Value[]> {
  const values: Value[] = [];
  for await (const { value } of entries) values.push(value);
  return values;
}

async function startWorkerProcess({ nodes, login, linearizable: bucket }: StructureContext, name: string) {
  const options = {
    ...login,
    nodes: nodes.map(({ http }) => `${login.tls ? 'https' : 'http'}://${http}`),
    tls: login.tls && { ca: String(login.tls.ca) },
    timeoutMs: TIMEOUT_MS,
  };
  const settings = JSON.stringify({ options, bucket, name, policy: JOB_POLICY });
  const worker = await startProcess(
    process.execPath,
    ['--input-type=module', '-e', WORKER_PROGRAM, settings],
    { directory: ROOT },
  );
  onTestFinished(() => worker.stop('SIGKILL'));
  await worker.line((line) => line === 'started', TIMEOUT_MS);
  return worker;
}

export const STRUCTURES: Readonly<Record<string, (context: StructureContext) => ReturnType<Workload>>> = {
  /** In each round the rows compete for one unique value, and updates for its row. The table must be what the replies have said. */
  async table(context) {
    const bucket = await findBucket(context);
    if (bucket === undefined) return undefined;
    const users = bucket.table(`users${++tables}`, User, {
      key: ['id'],
      unique: { byEmail: ['email'] },
      indexes: { byRound: ['round'] },
    });
    await users.prepare();
    const acknowledged = new Map<number, z.output<typeof User>>();
    context.loops.repeat('table', async (round) => {
      const email = `email${round % EMAILS}`;
      const id = round % WRITERS.length;
      if (round % 5 === 0) expect(await users.delete(id)).toBe(acknowledged.delete(id));
      const write = async (row: z.input<typeof User>): Promise<void> => {
        try {
          await (acknowledged.has(row.id) ? users.set(row) : users.insert(row));
          acknowledged.set(row.id, User.parse(row));
        } catch (error) {
          if (!hasErrorCode(error, 'CONDITION_FAILED')) throw error;
        }
      };
      await Promise.all(WRITERS.map((offset) => write({ id: (id + offset) % WRITERS.length, email, round })));
      const owners = [...acknowledged.values()].filter((row) => row.email === email);
      expect(owners).toEqual([await users.index('byEmail').get(email)]);
      const owner = owners[0]!;
      const visit = async () =>
        (await users.update(owner.id, (row) => ({ ...row, visits: row.visits + 1 })))!.visits - owner.visits;
      expect((await Promise.all(VISITS.map(visit))).sort((one, other) => one - other)).toEqual(VISITS);
      owner.visits += VISITS.length;
      const rows = await (round % 2 === 0
        ? listValues(users.index('byRound').entries())
        : bucket.transaction((tx) => listValues(tx.table(users).index('byRound').entries())));
      expect(new Set(rows)).toEqual(new Set(acknowledged.values()));
    });
    return async () => {
      const views = await bucket.transaction((tx) => {
        const table = tx.table(users);
        return Promise.all(
          [table.entries(), table.index('byEmail').entries(), table.index('byRound').entries()].map(
            listValues,
          ),
        );
      });
      for (const rows of views) expect(new Set(rows)).toEqual(new Set(acknowledged.values()));
      // Readers skip an entry without its row, so the keys are counted too.
      expect(await listValues(bucket.entries({ prefix: `table:${users.name}:index:` }))).toHaveLength(
        2 * acknowledged.size,
      );
    };
  },

  /**
   * Most jobs append themselves to a list; the others only return, so a take completes them. The first job's worker is paused or
   * killed, and some other jobs are delayed or fail once.
   */
  async jobs(context) {
    const bucket = await findBucket(context);
    if (bucket === undefined) return undefined;
    const name = `jobs${++queues}`;
    const isPaused = queues % 2 === 1;
    const queue = bucket.queue(name, z.string(), JOB_POLICY);
    const added = ['first'];
    const returned = new Set<string>();
    await queue.add('first');
    const failing = await startWorkerProcess(context, name);
    failing.kill(isPaused ? 'SIGSTOP' : 'SIGKILL');
    const worker = queue.work(
      async ({ value, attempt, complete }) => {
        if (Number(value) % 4 === 0 && attempt === 1) throw new Error('the first attempt fails');
        if (Number(value) % 4 === 1) returned.add(value);
        else await complete((tx) => tx.list(name).push(value));
      },
      { concurrency: 2, onError: () => undefined },
    );
    context.loops.repeat('jobs', async (round) => {
      const id = `${round}`;
      expect(await queue.add(id, { id, delayMs: round % 4 === 2 ? 100 : 0 })).toBe(id);
      added.push(id);
    });
    return async () => {
      await expect
        .poll(() => listValues(bucket.entries({ prefix: `queue:${name}:job:` })), {
          timeout: TIMEOUT_MS,
          interval: 250,
        })
        .toEqual([]);
      await worker.stop();
      if (isPaused) {
        failing.kill('SIGCONT');
        failing.write('complete');
        expect(await failing.line((line) => line.startsWith('ended'), TIMEOUT_MS)).toBe('ended LOCK_LOST');
      }
      expect([...(await bucket.list(name).slice()), ...returned].sort()).toEqual(added.sort());
    };
  },
};
