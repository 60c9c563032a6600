/** The tours of a queue's methods and limits (`docs/develop/jobs.md`). */
import { isWrite } from '../../../src/embed/packet.js';
import { createSchema } from '../application.js';
import { DeliberateError } from '../write-outcomes.js';
import { expectOwnKeys, expectUnsupported } from './structures.js';
import { catchCode, DAY_MS, type Tour, type TourScripts } from './tour.js';

const MAX_ID_BYTES = 256;
/** A leader that lags wakes an idle worker a few times, so there must be enough jobs to outweigh those writes. */
const COUNTED_JOBS = 12;

export const ANY_JOB = createSchema<string>((value) => value);
export const VALID_JOB = createSchema<string>((value) => (value === 'invalid' ? undefined : value));

export function failJob(): never {
  throw new DeliberateError('the handler fails', { cause: new Error('its cause') });
}

async function changeStates(tour: Tour): Promise<void> {
  const queue = tour.bucket.queue(tour.name, VALID_JOB, { attempts: 1 });
  const longId = 'x'.repeat(MAX_ID_BYTES + 1);
  tour.expect('an invalid job', await catchCode(queue.add('invalid')), 'WRONG_ARGUMENTS');
  tour.expect('a long id', await catchCode(queue.add('', { id: longId })), 'WRONG_ARGUMENTS');
  tour.expect('the keys after rejected jobs', await tour.listVersions(`queue:${tour.name}:`), []);

  await queue.add('', { id: 'good', delayMs: -1 });
  await queue.add('', { id: 'bad' });
  await queue.add('', { id: 'later', delayMs: DAY_MS });
  const readStates = () =>
    Promise.all(['good', 'bad', 'later'].map(async (id) => (await queue.get(id))?.state));
  tour.expect('the new jobs', await readStates(), ['ready', 'ready', 'delayed']);

  const errors: unknown[] = [];
  let running: unknown[] = [];
  const worker = queue.work(
    async ({ id }) => {
      if (id === 'bad') failJob();
      running = await Promise.all([queue.get(id), queue.counts(), catchCode(queue.add('', { id }))]);
    },
    { onError: (_error, id) => void errors.push(id) },
  );
  await worker.idle();
  tour.expect('the jobs of an idle worker', await readStates(), [undefined, 'dead', 'delayed']);
  tour.expect('a running job, the counts and its id', running, [
    { id: 'good', state: 'running', value: '', raw: '""', attempts: 1 },
    { ready: 1, running: 1, delayed: 1, dead: 0 },
    'CONDITION_FAILED',
  ]);
  await worker.stop();
  tour.expect('the calls of onError', errors, ['bad']);
  tour.expect('the counts', await queue.counts(), { ready: 0, running: 0, delayed: 1, dead: 1 });
  tour.expect('the id of a dead job', await catchCode(queue.add('', { id: 'bad' })), 'CONDITION_FAILED');
  tour.expect('a job that keeps the dead one', await queue.add('', { id: 'bad', replace: false }), undefined);
  tour.expect('the id of a completed job', await queue.add('', { id: 'good' }), 'good');
  await queue.retry('bad');
  await queue.delete('later');
  tour.expect('the jobs after retry and delete', await readStates(), ['ready', 'ready', undefined]);
}

async function listDeadLetters(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const producer = bucket.queue(name, ANY_JOB);
  for (const id of ['failed', 'invalid', 'overwritten']) await producer.add(id, { id });
  await bucket.set(`queue:${name}:job:overwritten`, 'no job');
  const queue = bucket.queue(name, VALID_JOB, { attempts: 2, backoffMs: 0, whenInvalid: 'dead' });
  await queue.work(failJob, { onError: () => {} }).idle();
  const letters = [];
  for await (const letter of queue.dead()) letters.push(letter);
  const [failed, ...others] = letters;
  const { details, ...fields } = failed ?? {};
  const expected = {
    id: 'failed',
    value: 'failed',
    raw: '"failed"',
    attempts: 2,
    error: 'the handler fails',
  };
  tour.expect('the job that has failed', [fields, details?.endsWith('its cause')], [expected, true]);
  tour.expect(
    'the jobs that are dead at once',
    others.map(({ id, attempts }) => `${id} ${attempts}`),
    ['invalid 1', 'overwritten 0'],
  );
}

async function encodeValues(tour: Tour): Promise<void> {
  const { bucket, name } = tour;
  const schema = createSchema<bigint>((value) => value);
  const codec = { stringify: (value: bigint) => `0x${value.toString(16)}`, parse: BigInt };
  await bucket.queue(name, schema, { codec }).add(255n);
  const values: bigint[] = [];
  const upgrade = (stored: unknown) => (stored === 255n ? 256n : stored);
  const queue = bucket.queue(name, schema, { codec, upgrade });
  await queue.work(({ value }) => values.push(value)).idle();
  tour.expect('the decoded and upgraded job', values, [256n]);
}

async function countWrites(tour: Tour): Promise<void> {
  const queue = tour.bucket.queue(tour.name, ANY_JOB);
  const count = async (work: () => Promise<unknown>) =>
    (await tour.recordCommands(work)).filter(isWrite).length;
  const addAll = () => Promise.all(Array.from({ length: COUNTED_JOBS }, () => queue.add('')));
  tour.expect('the writes that add', await count(addAll), COUNTED_JOBS);
  // A worker also creates its group, and finds the queue empty.
  const writes = await count(() => queue.work(() => {}).idle());
  tour.expect(`${writes} writes run ${COUNTED_JOBS} jobs`, writes < 2 * COUNTED_JOBS, true);
}

async function keepToLimits(tour: Tour): Promise<void> {
  await expectOwnKeys(tour, `queue:${tour.name}:`, async (bucket) => {
    const queue = bucket.queue(tour.name, ANY_JOB, { attempts: 1 });
    await queue.add('', { id: 'job', delayMs: 1 });
    tour.clock.advance(1);
    const worker = queue.work(failJob, { onError: () => {} });
    await worker.idle();
    await worker.stop();
    await queue.retry('job');
    await Promise.all([queue.counts(), queue.delete('job')]);
  });
  await expectUnsupported(tour, ['spread', 'evicting', 'expiring'], () =>
    tour.bucket.queue(tour.name, ANY_JOB).add(''),
  );
}

export const JOB_TOURS: TourScripts = {
  'job states': changeStates,
  'dead letters': listDeadLetters,
  'job values': encodeValues,
  'job writes': countWrites,
  'queue limits': keepToLimits,
};
