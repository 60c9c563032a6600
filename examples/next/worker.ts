/** Sends the invitations, in a process of its own. */
import { once } from 'node:events';
import { guests, invitations } from './lib/guests';

const worker = invitations.work(async ({ value: email, complete }) => {
  console.log(`inviting ${email}`);
  await complete((tx) => tx.table(guests).update(email, (guest) => ({ ...guest, isInvited: true })));
});

await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]);
await worker.stop();
