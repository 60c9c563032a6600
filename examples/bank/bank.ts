/** Accounts with a unique e-mail address, and transfers that are recorded in a ledger. */
import { randomUUID } from 'node:crypto';
import type { Bucket, JsonBucket, Store } from 'quoin';
import { z } from 'zod';

const Account = z.object({ id: z.string(), email: z.email(), cents: z.int().nonnegative() });
export type Account = z.infer<typeof Account>;

const toAccountKey = (id: string): string => `account:${id}`;
const toEmailKey = (email: string): string => `email:${email.toLowerCase()}`;

export class Bank {
  readonly #bucket: Bucket;
  readonly #accounts: JsonBucket<Account>;

  constructor(store: Store) {
    this.#bucket = store.bucket();
    this.#accounts = this.#bucket.json(Account);
  }

  openAccount(email: string, cents: number): Promise<Account> {
    const account = { id: randomUUID(), email, cents };
    return this.#accounts.transaction(async (tx) => {
      if (await tx.has(toEmailKey(email))) throw new Error(`${email} is taken`);
      tx.json<string>().set(toEmailKey(email), account.id);
      tx.set(toAccountKey(account.id), account);
      return account;
    });
  }

  changeEmail(id: string, email: string): Promise<void> {
    return this.#accounts.transaction(async (tx) => {
      const account = await tx.get(toAccountKey(id));
      if (account === undefined) throw new Error('no such account');
      tx.delete(toEmailKey(account.email));
      if (await tx.has(toEmailKey(email))) throw new Error(`${email} is taken`);
      tx.json<string>().set(toEmailKey(email), id);
      tx.set(toAccountKey(id), { ...account, email });
    });
  }

  /** The transaction makes the index and the account agree, even while the address changes. */
  findByEmail(email: string): Promise<Account | undefined> {
    return this.#accounts.transaction(async (tx) => {
      const id = await tx.json<string>().get(toEmailKey(email));
      if (id === undefined) return undefined;
      const account = await tx.get(toAccountKey(id));
      if (account?.email.toLowerCase() !== email.toLowerCase()) throw new Error('the index is corrupt');
      return account;
    });
  }

  async transfer(from: string, to: string, cents: number): Promise<void> {
    if (from === to || !Number.isSafeInteger(cents) || cents <= 0)
      throw new Error('a transfer moves a positive amount between two accounts');
    await this.#accounts.transaction(async (tx) => {
      const [payer, payee] = await tx.getMany([from, to].map(toAccountKey));
      if (payer === undefined || payee === undefined) throw new Error('no such account');
      if (payer.cents < cents) throw new Error('insufficient funds');
      tx.set(toAccountKey(from), { ...payer, cents: payer.cents - cents });
      tx.set(toAccountKey(to), { ...payee, cents: payee.cents + cents });
      tx.stream('ledger').add({ from, to, cents: String(cents) });
    });
  }

  countTransfers(): Promise<number> {
    return this.#bucket.stream('ledger').length();
  }
}
