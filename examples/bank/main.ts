/** Makes 100 concurrent transfers between two accounts. */
import { Quoin } from 'quoin';
import { openBank } from './bank.js';

const db = new Quoin(process.env.QUOIN_URL ?? './.data');
const bank = await openBank(db);
await using worker = bank.deliverNotices();
const ensureAccount = async (email: string) =>
  (await bank.findByEmail(email)) ?? (await bank.openAccount(email, 10_000));

const accounts = await Promise.all(['ada@example.com', 'bob@example.com'].map(ensureAccount));
const [richer, poorer] = accounts.toSorted((one, other) => other.cents - one.cents);
await Promise.all(Array.from({ length: 100 }, () => bank.transfer(richer.id, poorer.id, 25)));
await worker.idle();

for (const { email } of accounts) console.log(`${email}: ${(await bank.findByEmail(email))?.cents}`);
console.log(`${await bank.countNotices(poorer.email)} notices`);
