/**
 * Clients that acquire a lock and write with its fencing token, in a bucket whose keys live together. Some pause between two
 * writes for longer than their lease, and then continue unaware. Once a write with one token was applied, no write with an
 * earlier token may be applied.
 */
import { toLockKey } from '../../src/commands/internal/locks.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { registeredCommand } from '../../src/commands/registry.js';
import type { Reply } from '../../src/keyspace/reply.js';
import { SimulationViolation } from '../checkers/violation.js';
import { expectText, type SimulatedClient } from '../client.js';
import type { FinalRead, Workload } from './workload.js';

const NAMES = ['door', 'window'] as const;
const LEASE_MS = 400;
const POLL_MEAN_MS = 40;
/** A waiting client gives up after this many polls. */
const MAX_POLLS = 50;
const MAX_WRITES = 5;
const WORK_MEAN_MS = 30;
const PAUSE_RATE = 0.2;
const PAUSE_MEAN_MS = 1500;
/** Probability that a client dies without releasing its lock. */
const DEATH_RATE = 0.2;

/** A write that was applied. */
interface Written {
  readonly token: number;
  readonly version: number;
}

const toNumber = (value: unknown): number => (typeof value === 'number' ? value : Number.NaN);
const formatGuardedKey = (name: string): string => `behind-${name}`;

export class LockWorkload implements Workload {
  readonly name = 'locks';
  operations = 0;
  /** The applied writes of each lock, ordered by version. */
  readonly #written = new Map<string, Written[]>(NAMES.map((name) => [name, []]));

  operate(client: SimulatedClient, done: () => void): void {
    this.operations++;
    const name = client.random.pick(NAMES);
    this.#acquire(client, name, 0, MAX_POLLS, done);
  }

  /** Joins the wait queue (token 0) or renews the entry in it, until the lock is held. */
  #acquire(
    client: SimulatedClient,
    name: string,
    fencingToken: number,
    pollsLeft: number,
    done: () => void,
  ): void {
    const args = [toLockKey(Buffer.from(name)), String(fencingToken), String(LEASE_MS)];
    client.write('quoin.lock', args, (result) => {
      const reply: readonly unknown[] =
        result.kind === 'reply' && Array.isArray(result.reply) ? result.reply : [];
      const [own, ahead] = reply;
      if (ahead === 0) this.#work(client, name, toNumber(own), MAX_WRITES, done);
      else if (pollsLeft === 0 || (result.kind !== 'reply' && fencingToken === 0)) done();
      else
        client.later(client.random.exponential(POLL_MEAN_MS), () =>
          this.#acquire(client, name, own === undefined ? fencingToken : toNumber(own), pollsLeft - 1, done),
        );
    });
  }

  #work(
    client: SimulatedClient,
    name: string,
    fencingToken: number,
    writesLeft: number,
    done: () => void,
  ): void {
    const { random } = client;
    if (writesLeft === 0) {
      if (random.chance(DEATH_RATE)) done();
      else client.write('quoin.unlock', [toLockKey(Buffer.from(name)), String(fencingToken)], () => done());
      return;
    }
    const args = [formatGuardedKey(name), String(fencingToken), '-1', 'any'].map((arg) => Buffer.from(arg));
    const put = { bucketId: 0, definition: registeredCommand('quoin.put'), args };
    client.write('quoin.exec', encodeTransaction(args[0]!, [], [put], fencingToken), (result) => {
      if (result.kind === 'reply') this.#note(name, fencingToken, result.reply);
      const meanMs = random.chance(PAUSE_RATE) ? PAUSE_MEAN_MS : WORK_MEAN_MS;
      client.later(random.exponential(meanMs), () =>
        this.#work(client, name, fencingToken, writesLeft - 1, done),
      );
    });
  }

  #note(name: string, fencingToken: number, reply: Reply): void {
    const version = toNumber(Array.isArray(reply) ? reply[0] : undefined);
    const written = this.#written.get(name)!;
    const index = written.findLastIndex((earlier) => earlier.version < version) + 1;
    const [before, behind] = [written[index - 1], written[index]];
    if (
      (before !== undefined && before.token > fencingToken) ||
      (behind !== undefined && behind.token < fencingToken)
    )
      throw new SimulationViolation(
        'locks',
        `${name} was written under token ${fencingToken} at version ${version}, between ${before?.token ?? 'none'} and ${behind?.token ?? 'none'}`,
      );
    written.splice(index, 0, { token: fencingToken, version });
  }

  finalReads(): readonly FinalRead[] {
    const names = this.operations === 0 ? [] : NAMES;
    return names.map(
      (name): FinalRead =>
        (client, done) => {
          client.read('get', [formatGuardedKey(name)], (result) => {
            const latest = this.#written.get(name)!.at(-1)?.token ?? 0;
            if (result.kind === 'reply' && Number(expectText(result.reply)) < latest)
              throw new SimulationViolation(
                'locks',
                `${name} has lost what was written under token ${latest}`,
              );
            done(result.kind === 'reply');
          });
        },
    );
  }

  check(): void {
    // Checked during the run.
  }
}
