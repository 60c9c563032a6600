import assert from 'node:assert/strict';
import { after, beforeEach, test } from 'node:test';
import { createTestStore } from 'quoin/testing';
import { openBank } from './bank.js';

const store = await createTestStore();
const bank = await openBank(store);
beforeEach(() => store.reset());
after(() => store.close());

async function countSuccesses(times: number, call: () => Promise<unknown>): Promise<number> {
  const outcomes = await Promise.allSettled(Array.from({ length: times }, call));
  return outcomes.filter(({ status }) => status === 'fulfilled').length;
}

test('an address gets one account', async () => {
  assert.equal(await countSuccesses(10, () => bank.openAccount('ada@example.com', 0)), 1);
});

test('concurrent transfers never overdraw an account, and each sends one notice', async () => {
  const ada = await bank.openAccount('ada@example.com', 100);
  const bob = await bank.openAccount('bob@example.com', 0);
  assert.equal(await countSuccesses(30, () => bank.transfer(ada.id, bob.id, 10)), 10);
  assert.equal((await bank.findByEmail(bob.email))?.cents, 100);
  await assert.rejects(bank.transfer(ada.id, bob.id, -10));
  await bank.deliverNotices().idle();
  assert.equal(await bank.countNotices(bob.email), 10);
});

test('a statement of two accounts has each of their transfers once', async () => {
  const [ada, bob, eve] = await Promise.all(
    ['ada', 'bob', 'eve'].map((name) => bank.openAccount(`${name}@example.com`, 100)),
  );
  for (let cents = 1; cents <= 12; cents++)
    await bank.transfer(ada.id, cents % 2 === 0 ? bob.id : eve.id, cents);
  const first = await bank.readStatement([ada.id, bob.id]);
  const last = await bank.readStatement([ada.id, bob.id], first.next);
  assert.deepEqual([first.rows.length, last.rows.length, last.next], [10, 2, undefined]);
  assert.equal((await bank.readStatement([eve.id])).rows.length, 6);
});

test('a look-up succeeds while the address changes', async () => {
  const { id } = await bank.openAccount('0@example.com', 0);
  for (let round = 0; round < 20; round++) {
    const changing = bank.changeEmail(id, `${round + 1}@example.com`);
    while ((await bank.findByEmail(`${round}@example.com`)) !== undefined);
    await changing;
  }
  assert.equal((await bank.findByEmail('20@example.com'))?.id, id);
});
