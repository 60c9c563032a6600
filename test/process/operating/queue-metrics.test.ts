/** What Prometheus reads about the jobs of a real client. */
import { expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { connect, PermanentJobError } from '../../../src/client/index.js';
import { Fleet } from '../../support/processes/fleet.js';

test('a user with only +info scrapes the counts of each queue, and the age of a ready or overdue job', async () => {
  const users = [
    { name: 'app', password: 'app-password', rules: '+@all ~*' },
    { name: 'prometheus', password: 'prometheus-password', rules: '+info' },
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

  const headers = { authorization: `Basic ${btoa('prometheus:prometheus-password')}` };
  const text = await (await fetch(`http://${http}/metrics`, { headers })).text();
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
