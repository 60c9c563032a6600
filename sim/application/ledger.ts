/** Sums and counts beside transfers, between accounts and the holds on them (`docs/develop/snapshots.md`). */
import { hasErrorCode } from '../../src/client/bucket/key-errors.js';
import type { SeededRandom } from '../env/random.js';
import { type Application, type ApplicationOperation, collectValues, createSchema } from './application.js';
import type { ApplicationInstance } from './instance.js';
import type { ApplicationWorld } from './world.js';

interface Money {
  readonly id: number;
  readonly branch: number;
  readonly amount: number;
}

const ACCOUNTS = 8;
const BRANCHES = 2;
const FIRST_AMOUNT = 100;
const MONEY = createSchema<Money>((row) => row);

function declareLedger(instance: ApplicationInstance) {
  const options = { key: ['id'], indexes: { byBranch: ['branch'] } } as const;
  const { bucket } = instance;
  return {
    instance,
    accounts: bucket.table('accounts', MONEY, options),
    holds: bucket.table('holds', MONEY, options),
  };
}

type Ledger = ReturnType<typeof declareLedger>;

export class LedgerApplication implements Application {
  readonly #world: ApplicationWorld;
  #isOpen = false;

  constructor(world: ApplicationWorld) {
    this.#world = world;
  }

  start(instance: ApplicationInstance): ApplicationOperation {
    const ledger = declareLedger(instance);
    return async (random) => {
      const kind = random.float();
      try {
        if (!this.#isOpen) await this.#open(ledger);
        else if (kind < 0.7) await this.#transfer(ledger, random);
        else if (kind < 0.8) await this.#countAccounts(ledger);
        else await this.#sum(ledger, () => instance.sleep(random.exponential(5)));
      } catch (error) {
        // Other processes may starve a transaction.
        if (!hasErrorCode(error, 'CONDITION_FAILED')) throw error;
      }
    };
  }

  async audit(instance: ApplicationInstance): Promise<void> {
    const ledger = declareLedger(instance);
    await this.#open(ledger);
    await this.#sum(ledger, () => Promise.resolve());
    await this.#countAccounts(ledger);
    for (const reader of [ledger.holds, ledger.holds.index('byBranch')]) {
      const [count, { length }] = [await reader.count(), await collectValues(reader.entries())];
      instance.require(count === length, 'table counts', `${length} holds are counted as ${count}`);
    }
  }

  async #open({ instance, accounts }: Ledger): Promise<void> {
    await instance.bucket.transaction(async (tx) => {
      if ((await tx.table(accounts).get(0)) !== undefined) return;
      for (let id = 0; id < ACCOUNTS; id++)
        await tx.table(accounts).set({ id, branch: id % BRANCHES, amount: FIRST_AMOUNT });
    });
    this.#isOpen = true;
  }

  /** Puts money on hold, or releases that hold to the account. So rows change, come and go. */
  async #transfer({ instance, accounts, holds }: Ledger, random: SeededRandom): Promise<void> {
    const [account, id, amount] = [random.integer(ACCOUNTS), random.integer(ACCOUNTS), 1 + random.integer(9)];
    await instance.bucket.transaction(async (tx) => {
      const hold = await tx.table(holds).get(id);
      if (hold === undefined) await tx.table(holds).set({ id, branch: account % BRANCHES, amount });
      else await tx.table(holds).delete(id);
      await tx
        .table(accounts)
        .update(account, (row) => ({ ...row, amount: row.amount + (hold?.amount ?? -amount) }));
    });
  }

  async #countAccounts({ instance, accounts }: Ledger): Promise<void> {
    const counts = [
      await accounts.count(),
      await accounts.count({ from: [1], to: [ACCOUNTS - 1] }),
      await accounts.index('byBranch').count({ where: { branch: 1 } }),
    ].join();
    const expected = [ACCOUNTS, ACCOUNTS - 2, ACCOUNTS / BRANCHES].join();
    instance.require(counts === expected, 'table counts', `the counts are ${counts}, not ${expected}`);
  }

  /** A snapshot that is aborted rejects, which is right after any fault. */
  async #sum({ instance, accounts, holds }: Ledger, pause: () => Promise<void>): Promise<void> {
    let sum = 0;
    for await (const { value } of instance.bucket.snapshot([accounts, holds])) {
      sum += value.amount;
      await pause();
    }
    instance.require(sum === ACCOUNTS * FIRST_AMOUNT, 'table snapshots', `a snapshot has the sum ${sum}`);
    this.#world.count('checkedSums');
  }
}
