/** The tour of `docs/develop/jobs.md`. */
import { createSchema } from '../application.js';
import { catchCode, type Tour } from './tour.js';

const MAX_ID_BYTES = 256;
const DAY_MS = 86_400_000;

export async function tourJobs(tour: Tour): Promise<void> {
  const expect = tour.expect.bind(tour, 'job states');
  const schema = createSchema<string>((value) => (value === 'invalid' ? undefined : value));
  const queue = tour.bucket.queue(tour.name, schema, { attempts: 1 });
  const longId = 'x'.repeat(MAX_ID_BYTES + 1);
  expect('an invalid job', await catchCode(queue.add('invalid')), 'WRONG_ARGUMENTS');
  expect('a long id', await catchCode(queue.add('', { id: longId })), 'WRONG_ARGUMENTS');
  expect('the keys after rejected jobs', await tour.listVersions(`queue:${tour.name}:`), []);

  await queue.add('', { id: 'good', delayMs: -1 });
  await queue.add('', { id: 'bad' });
  await queue.add('', { id: 'later', delayMs: DAY_MS });
  const readStates = () =>
    Promise.all(['good', 'bad', 'later'].map(async (id) => (await queue.get(id))?.state));
  expect('the new jobs', await readStates(), ['ready', 'ready', 'delayed']);

  const errors: unknown[] = [];
  const worker = queue.work(
    async ({ id }) => {
      await tour.instance.sleep(20);
      if (id === 'bad') throw new Error('the handler fails');
    },
    { concurrency: 2, onError: (_error, id) => void errors.push(id) },
  );
  await worker.idle();
  expect('the jobs of an idle worker', await readStates(), [undefined, 'dead', 'delayed']);
  await worker.stop();
  expect('the calls of onError', errors, ['bad']);
  expect('the counts', await queue.counts(), { ready: 0, running: 0, delayed: 1, dead: 1 });
  expect('the id of a dead job', await queue.add('', { id: 'bad' }), undefined);
  expect('the id of a completed job', await queue.add('', { id: 'good' }), 'good');
  await queue.retry('bad');
  await queue.delete('later');
  expect('the jobs after retry and delete', await readStates(), ['ready', 'ready', undefined]);
}
