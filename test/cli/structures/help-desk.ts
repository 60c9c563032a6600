/** The tables and queues of a small application, for tests of the tools. Only methods that the last release has are used. */
import { z } from 'zod';
import type { Bucket } from '../../../src/client/index.js';

export const HOSTILE_TEXT = '<img src=x onerror=alert(1)>\u001b[2J\u009b\u202e';
const SUBJECTS = ['The printer is offline', 'Invoice 4711 is missing', 'Cannot log in after the update'];

export function openTickets(bucket: Bucket) {
  const schema = z.object({
    id: z.number(),
    status: z.string(),
    email: z.string(),
    subject: z.string(),
    tags: z.array(z.string()),
  });
  return bucket.table('tickets', schema, {
    key: ['id'],
    unique: { byEmail: ['email'] },
    indexes: { byStatus: ['status'] },
  });
}

/** The codec writes no JSON, so the tools cannot decode these jobs. */
export function openMails(bucket: Bucket, name = 'mails') {
  const codec = {
    stringify: (value: unknown) => `to ${String(value)}`,
    parse: (text: string) => text.slice(3),
  };
  return bucket.queue(name, z.string(), { attempts: 1, codec });
}

export async function addDeadJobs(bucket: Bucket, name: string, ids: readonly string[]): Promise<void> {
  const queue = openMails(bucket, name);
  await Promise.all(ids.map((id) => queue.add(`${id}@example.com`, { id })));
  const worker = queue.work(
    ({ id }) => {
      throw new Error(`no mailbox for ${id}`, { cause: new Error('status 550') });
    },
    { concurrency: 20, onError: () => undefined },
  );
  await worker.idle();
  await worker.stop();
}

export async function fillHelpDesk(bucket: Bucket): Promise<void> {
  const tickets = openTickets(bucket);
  await bucket.transaction(async (tx) => {
    for (let id = 1; id <= 120; id++)
      await tx.table(tickets).set({
        id,
        status: id % 3 === 0 ? 'closed' : 'open',
        email: `user${id}@example.com`,
        subject: SUBJECTS[id % 3]!,
        tags: id % 4 === 0 ? ['urgent'] : [],
      });
  });
  const schema = z.looseObject({ owner: z.string(), part: z.union([z.string(), z.number()]) });
  const odd = bucket.table('tickets.v-2', schema, { key: ['owner', 'part'] });
  await odd.set({ owner: 'ä: #', part: 1, [HOSTILE_TEXT]: HOSTILE_TEXT });
  await odd.set({ owner: 'ä: #', part: '1' });
  await addDeadJobs(bucket, 'mails', ['ada', 'a/b:c', HOSTILE_TEXT]);
  await openMails(bucket).add('now');
  await openMails(bucket, 'reminders').add('later', { delayMs: 3_600_000 });
}
