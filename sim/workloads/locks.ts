/**
 * Clients that acquire a lock and write with its fencing token, in a bucket whose keys live together. Some pause between two
 * writes for longer than their lease, and then continue unaware. Once a write with one token was applied, no write with an
 * earlier token may be applied.
 */
import { lockKeyOf } from '../../src/store/locks.js';
import { registeredCommand } from '../../src/store/registry.js';
import type { Reply } from '../../src/store/reply.js';
import { encodeTransaction } from '../../src/store/transaction.js';
import { SimulationViolation } from '../checkers/violation.js';
import { type SimulatedClient, textOf } from '../client.js';
import type { FinalRead, Workload } from './workload.js';

const NAMES = ['door', 'window'] as const;
const LEASE_MS = 400;
const LOOK_MEAN_MS = 40;
/** A waiting client gives up after this many polls. */
const MOST_LOOKS = 50;
const MOST_WRITES = 5;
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

const numberIn = (value: unknown): number => (typeof value === 'number' ? value : Number.NaN);
const keyOf = (name: string): string => `behind-${name}`;

export class LockWorkload implements Workload {
  readonly name = 'locks';
  operations = 0;
  /** The applied writes of each lock, ordered by version. */
  readonly #written = new Map<string, Written[]>(NAMES.map((name) => [name, []]));

  operate(client: SimulatedClient, done: () => void): void {
    this.operations++;
    const name = client.random.pick(NAMES);
    this.#look(client, name, 0, MOST_LOOKS, done);
  }

  /** Joins the wait queue (token 0) or renews the entry in it, until the lock is held. */
  #look(client: SimulatedClient, name: string, token: number, looksLeft: number, done: () => void): void {
    const args = [lockKeyOf(Buffer.from(name)), String(token), String(LEASE_MS)];
    client.write('quoin.lock', args, (answer) => {
      const reply: readonly unknown[] =
        answer.kind === 'reply' && Array.isArray(answer.reply) ? answer.reply : [];
      const [own, ahead] = reply;
      if (ahead === 0) this.#work(client, name, numberIn(own), MOST_WRITES, done);
      else if (looksLeft === 0 || (answer.kind !== 'reply' && token === 0)) done();
      else
        client.later(client.random.exponential(LOOK_MEAN_MS), () =>
          this.#look(client, name, own === undefined ? token : numberIn(own), looksLeft - 1, done),
        );
    });
  }

  #work(client: SimulatedClient, name: string, token: number, writesLeft: number, done: () => void): void {
    const { random } = client;
    if (writesLeft === 0) {
      if (random.chance(DEATH_RATE)) done();
      else client.write('quoin.unlock', [lockKeyOf(Buffer.from(name)), String(token)], () => done());
      return;
    }
    const args = [keyOf(name), String(token), '-1', 'any'].map((word) => Buffer.from(word));
    const put = { bucketId: 0, definition: registeredCommand('quoin.put'), args };
    client.write('quoin.exec', encodeTransaction(args[0]!, [], [put], token), (answer) => {
      if (answer.kind === 'reply') this.#note(name, token, answer.reply);
      const meanMs = random.chance(PAUSE_RATE) ? PAUSE_MEAN_MS : WORK_MEAN_MS;
      client.later(random.exponential(meanMs), () => this.#work(client, name, token, writesLeft - 1, done));
    });
  }

  #note(name: string, token: number, reply: Reply): void {
    const version = numberIn(Array.isArray(reply) ? reply[0] : undefined);
    const written = this.#written.get(name)!;
    const place = written.findLastIndex((earlier) => earlier.version < version) + 1;
    const [before, behind] = [written[place - 1], written[place]];
    if ((before !== undefined && before.token > token) || (behind !== undefined && behind.token < token))
      throw new SimulationViolation(
        'locks',
        `${name} was written under token ${token} at version ${version}, between ${before?.token ?? 'none'} and ${behind?.token ?? 'none'}`,
      );
    written.splice(place, 0, { token, version });
  }

  finalReads(): readonly FinalRead[] {
    const names = this.operations === 0 ? [] : NAMES;
    return names.map(
      (name): FinalRead =>
        (client, done) => {
          client.read('get', [keyOf(name)], (answer) => {
            const latest = this.#written.get(name)!.at(-1)?.token ?? 0;
            if (answer.kind === 'reply' && Number(textOf(answer.reply)) < latest)
              throw new SimulationViolation(
                'locks',
                `${name} has lost what was written under token ${latest}`,
              );
            done(answer.kind === 'reply');
          });
        },
    );
  }

  check(): void {
    // Checked during the run.
  }
}
