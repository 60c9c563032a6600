/** Accounts with a unique e-mail address, transfers that queue a notice for the payee, and a statement of them. */
import { randomUUID } from 'node:crypto';
import { oneOf, type Store } from 'quoin';
import { z } from 'zod';

const Account = z.object({ id: z.string(), email: z.email().toLowerCase(), cents: z.int().nonnegative() });
const Transfer = z.object({ id: z.string(), at: z.int(), accountIds: z.array(z.string()), cents: z.int() });
const Notice = z.object({ email: z.email(), cents: z.int().positive() });

export async function openBank(store: Store) {
  const bucket = store.bucket();
  const accounts = bucket.table('accounts', Account, {
    key: ['id'],
    unique: { byEmail: ['email'] },
  });
  // The index has a transfer under both of its accounts: the payer's and the payee's.
  const transfers = bucket.table('transfers', Transfer, {
    key: ['id'],
    indexes: { byAccount: { fields: ['accountIds[]', 'at'] } },
  });
  const notices = bucket.queue('notices', Notice);
  await accounts.prepare();
  await transfers.prepare();

  return {
    async openAccount(email: string, cents: number) {
      const account = { id: randomUUID(), email, cents };
      await accounts.set(account);
      return account;
    },
    changeEmail: (id: string, email: string) => accounts.update(id, (account) => ({ ...account, email })),
    findByEmail: (email: string) => accounts.index('byEmail').get(email.toLowerCase()),

    /** The schemas refuse an overdraft, and an amount that is not positive. Nothing is written then. */
    transfer: (from: string, to: string, cents: number) =>
      bucket.transaction(async (tx) => {
        const payer = await tx.table(accounts).update(from, (row) => ({ ...row, cents: row.cents - cents }));
        const payee = await tx.table(accounts).update(to, (row) => ({ ...row, cents: row.cents + cents }));
        if (payer === undefined || payee === undefined) throw new Error('no such account');
        await tx.table(transfers).insert({ id: randomUUID(), at: Date.now(), accountIds: [from, to], cents });
        await tx.queue(notices).add({ email: payee.email, cents });
      }),

    /** The latest transfers of some accounts. One between two of them comes once. `after` is the `next` of the page before. */
    readStatement: (accountIds: string[], after?: string) =>
      transfers
        .index('byAccount')
        .page({ where: { 'accountIds[]': oneOf(accountIds) }, reverse: true, limit: 10, after }),

    /** Each notice reaches its inbox once, even if a worker dies. */
    deliverNotices: () =>
      notices.work(({ value, complete }) =>
        complete((tx) => tx.list(`inbox:${value.email}`).push(`you have received ${value.cents} cents`)),
      ),
    countNotices: (email: string) => bucket.list(`inbox:${email}`).length(),
  };
}
