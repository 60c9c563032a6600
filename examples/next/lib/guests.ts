/** The list of people and its queue of invitations. The server and the worker both import this module. */
import { open } from 'quoin';
import { z } from 'zod';

export const Email = z.email();
const Guest = z.object({ email: Email, isInvited: z.boolean() });

// Next.js runs this module in several processes, so they share the directory.
export const store = await open(process.env.QUOIN_URL ?? './.data', { shared: true });
const bucket = store.bucket();
export const guests = bucket.table('guests', Guest, { key: ['email'], version: 1 });
export const invitations = bucket.queue('invitations', Email, { whenInvalid: 'wait' });
await guests.prepare();

/** The row and its job commit together. A person who is on the list gets no second invitation. */
export function addGuest(email: string): Promise<void> {
  return bucket.transaction(async (tx) => {
    if ((await tx.table(guests).get(email)) !== undefined) return;
    await tx.table(guests).set({ email, isInvited: false });
    await tx.queue(invitations).add(email);
  });
}
