/** The list of people and its queue of invitations. The server and the worker both import this module. */
import { Quoin } from 'quoin';
import { z } from 'zod';

export const Email = z.email();
const Guest = z.object({ email: Email, isInvited: z.boolean() });

export const db = new Quoin(process.env.QUOIN_URL ?? './.data/quoin');
export const guests = db.table('guests', Guest, { key: ['email'] });
export const invitations = db.queue('invitations', Email);

/** The row and its job commit together. A person who is on the list gets no second invitation. */
export function addGuest(email: string): Promise<void> {
  return db.transaction(async (tx) => {
    if ((await tx.table(guests).get(email)) !== undefined) return;
    await tx.table(guests).set({ email, isInvited: false });
    await tx.queue(invitations).add(email);
  });
}
