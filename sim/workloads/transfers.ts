/**
 * Transfers between accounts, with MULTI and with WATCH. No money is created or lost: every read of all accounts, at
 * any time and at any replica, must add up to zero, as at the beginning.
 */
import type { CommandDefinition } from '../../src/commands/definition.js';
import { encodeTransaction, type WatchedKey } from '../../src/commands/internal/transaction.js';
import { commandByName } from '../../src/commands/registry.js';
import type { Reply } from '../../src/keyspace/reply.js';
import { SimulationViolation } from '../checkers/violation.js';
import { expectText, type SimulatedClient } from '../client.js';
import type { Swarm } from '../swarm.js';
import type { FinalRead, Workload } from './workload.js';

/** Returns the account keys. A hash tag puts them in one slot, unless the keys of the bucket live together anyway. */
export function listAccounts({ keysTogether }: Pick<Swarm, 'keysTogether'>): readonly string[] {
  return ['a', 'b', 'c', 'd'].map((name) => `${keysTogether ? 'bank' : '{bank}'}:${name}`);
}
/** The bucket `default`. */
const BUCKET_ID = 0;

function getDefinition(name: string): CommandDefinition {
  const definition = commandByName(name);
  if (definition === undefined) throw new Error(`command ${name} is not registered`);
  return definition;
}

const isList = (reply: Reply | undefined): reply is readonly Reply[] => Array.isArray(reply);

export class TransferWorkload implements Workload {
  readonly name = 'transfers';
  transferred = 0;
  readonly #accounts: readonly string[];
  readonly #watches: boolean;

  /** `watches`: whether WATCH is used too. After a power failure of all nodes, the same version may belong to another value. */
  constructor(accounts: readonly string[], watches: boolean) {
    this.#accounts = accounts;
    this.#watches = watches;
  }

  operate(client: SimulatedClient, done: () => void): void {
    const draw = client.random.float();
    if (draw < 0.4) this.#audit(client, () => done());
    else if (draw < 0.8 || !this.#watches) this.#transfer(client, done);
    else this.#watchedTransfer(client, done);
  }

  #pickTwo(client: SimulatedClient): [string, string] {
    const from = client.random.pick(this.#accounts);
    const to = client.random.pick(this.#accounts.filter((account) => account !== from));
    return [from, to];
  }

  #transfer(client: SimulatedClient, done: () => void): void {
    const [from, to] = this.#pickTwo(client);
    const amount = 1 + client.random.integer(50);
    this.#execute(
      client,
      [],
      'incrby',
      [
        [from, String(-amount)],
        [to, String(amount)],
      ],
      done,
    );
  }

  #watchedTransfer(client: SimulatedClient, done: () => void): void {
    const [from, to] = this.#pickTwo(client);
    this.#readVersioned(client, from, (fromBalance, fromWatched) => {
      if (fromWatched === undefined) return done();
      this.#readVersioned(client, to, (toBalance, toWatched) => {
        if (toWatched === undefined) return done();
        const amount = 1 + client.random.integer(50);
        this.#execute(
          client,
          [fromWatched, toWatched],
          'set',
          [
            [from, String(fromBalance - amount)],
            [to, String(toBalance + amount)],
          ],
          done,
        );
      });
    });
  }

  #readVersioned(
    client: SimulatedClient,
    key: string,
    done: (balance: number, watched: WatchedKey | undefined) => void,
  ): void {
    client.read('quoin.get', [key], (result) => {
      if (result.kind !== 'reply') return done(0, undefined);
      const parts = isList(result.reply) ? result.reply : [null, 0];
      const version = Number(parts[1]);
      done(Number(expectText(parts[0] ?? null) ?? '0'), {
        bucketId: BUCKET_ID,
        key: Buffer.from(key),
        version,
      });
    });
  }

  #execute(
    client: SimulatedClient,
    watched: readonly WatchedKey[],
    command: string,
    steps: readonly (readonly string[])[],
    done: () => void,
  ): void {
    const definition = getDefinition(command);
    const commands = steps.map((args) => ({
      bucketId: BUCKET_ID,
      definition,
      args: args.map((arg) => Buffer.from(arg)),
    }));
    client.write(
      'quoin.exec',
      encodeTransaction(Buffer.from(this.#accounts[0]!), watched, commands),
      (result) => {
        if (result.kind === 'reply' && isList(result.reply)) this.transferred++;
        done();
      },
    );
  }

  #audit(client: SimulatedClient, done: (succeeded: boolean) => void): void {
    client.read('mget', this.#accounts, (result) => {
      if (result.kind === 'reply' && isList(result.reply)) {
        const balances = result.reply.map((balance) => Number(expectText(balance) ?? '0'));
        const sum = balances.reduce((total, balance) => total + balance, 0);
        if (sum !== 0)
          throw new SimulationViolation('transfers', `balances ${balances.join(', ')} add up to ${sum}`);
      }
      done(result.kind === 'reply');
    });
  }

  finalReads(): readonly FinalRead[] {
    return [(client, done) => this.#audit(client, done)];
  }

  check(): void {
    // Checked during the run.
  }
}
