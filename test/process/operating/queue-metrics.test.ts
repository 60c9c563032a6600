/** What Prometheus reads about the jobs of a real client. */
import { expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { connect, PermanentJobError } from '../../../src/client/index.js';
import { Fleet } from '../../support/processes/fleet.js';

test('a user without commands on keys scrapes the counts of the queues that it may read, and the age of a ready or overdue job', async () => {
  const users = [
    { name: 'app', password: 'app-password', rules: '+@all ~*' },
    { name: 'prometheus', password: 'prometheus-password', rules: '+info %R~queue:*' },
    { name: 'narrow', password: 'narrow-password', rules: '+info ~queue:dead:*' },
  ];
  const fleet = await Fleet.start({ nodes: 1, sections: { security: { users } } });
  onTestFinished(() => fleet.stop());
  const { resp, http } = fleet.node('n1');
  const client = connect({ nodes: [`redis://app:app-password@${resp}`] });
  onTestFinished(() => client.close());
  const openQueue = (name: string) => client.bucket().queue(name, z.number());
  await openQueue('overdue').add(1, { delayMs: 1 });
  await openQueue('ready').add(1);
  await openQueue('replaced').add(1, { id: 'a' });
  await openQueue('replaced').add(2, { id: 'a', delayMs: 3_600_000, replace: true });
  await openQueue('dead').add(1);
  const worker = openQueue('dead').work(() => Promise.reject(new PermanentJobError('no')), {
    onError: () => {},
  });
  await worker.idle();
  await worker.stop();

  const scrape = async (user: string): Promise<string> => {
    const headers = { authorization: `Basic ${btoa(`${user}:${user}-password`)}` };
    return await (await fetch(`http://${http}/metrics`, { headers })).text();
  };
  expect(new Set((await scrape('narrow')).match(/queue="\w+"/g))).toEqual(new Set(['queue="dead"']));
  const text = await scrape('prometheus');
  const listPositive = (name: string): string[] =>
    [...text.matchAll(new RegExp(`^${name}\\{bucket="default",(.*),node="n1"\\} (?!0$)`, 'gm'))].map(
      ([, labels]) => labels!,
    );
  expect(listPositive('quoin_queue_oldest_ready_seconds')).toEqual(['queue="overdue"', 'queue="ready"']);
  expect(listPositive('quoin_queue_jobs')).toEqual(
    expect.arrayContaining([
      'queue="dead",state="dead"',
      'queue="overdue",state="delayed"',
      'queue="ready",state="ready"',
    ]),
  );
});
