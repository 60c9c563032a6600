/**
 * Tickets that are added to sets and removed by SPOP. Each is taken at most once, and none is lost: at the end, every ticket that
 * was added and not taken is in its set.
 */
import { type Reply, SetReply } from '../../src/keyspace/reply.js';
import { SimulationViolation } from '../checkers/violation.js';
import { type AttemptResult, expectText, type SimulatedClient } from '../client.js';
import type { FinalRead, Workload } from './workload.js';

const TICKETS_TOGETHER = 20;
export const TICKET_KEYS = ['tickets-0', 'tickets-1', 'tickets-2'];

interface Box {
  readonly key: string;
  /** Tickets whose SADD was acknowledged and that are not known to be taken. */
  readonly inside: Set<string>;
  /** Tickets whose SADD or SPOP has an unknown outcome. */
  readonly indeterminate: Set<string>;
  readonly taken: Set<string>;
  /** Number of SPOP calls without a reply. Each may have removed one ticket. */
  unknownTakings: number;
}

function parseMembers(reply: Reply): Set<string> {
  const members = reply instanceof SetReply ? reply.members : [];
  return new Set(members.map((member) => expectText(member) ?? ''));
}

export class TicketWorkload implements Workload {
  readonly name = 'tickets';
  operations = 0;
  readonly #boxes: readonly Box[] = TICKET_KEYS.map((key) => ({
    key,
    inside: new Set(),
    indeterminate: new Set(),
    taken: new Set(),
    unknownTakings: 0,
  }));

  readonly #minTicketBytes: number;

  constructor(minTicketBytes: number) {
    this.#minTicketBytes = minTicketBytes;
  }

  operate(client: SimulatedClient, done: () => void): void {
    this.operations++;
    const box = client.random.pick(this.#boxes);
    if (client.random.chance(0.3)) this.#put(client, box, done);
    else this.#take(client, box, done);
  }

  #put(client: SimulatedClient, { key, inside, indeterminate }: Box, done: () => void): void {
    const count = client.random.pick([1, TICKETS_TOGETHER]);
    const tickets = Array.from({ length: count }, (_, number) =>
      `${this.operations}/${number}`.padEnd(this.#minTicketBytes, '.'),
    );
    for (const ticket of tickets) indeterminate.add(ticket);
    client.write('sadd', [key, ...tickets], (result: AttemptResult) => {
      if (result.kind === 'maybe') return done();
      for (const ticket of tickets)
        if (indeterminate.delete(ticket) && result.kind === 'reply') inside.add(ticket);
      done();
    });
  }

  #take(client: SimulatedClient, box: Box, done: () => void): void {
    box.unknownTakings++;
    client.write('spop', [box.key], (result) => {
      if (result.kind !== 'maybe') box.unknownTakings--;
      const ticket = result.kind === 'reply' ? expectText(result.reply) : null;
      if (ticket !== null) this.#taken(box, ticket);
      done();
    });
  }

  #taken({ key, inside, indeterminate, taken }: Box, ticket: string): void {
    const isKnown = inside.delete(ticket) || indeterminate.delete(ticket);
    if (taken.has(ticket) || !isKnown)
      throw new SimulationViolation('tickets', `${ticket} was taken from ${key}, where it could not be`);
    taken.add(ticket);
  }

  finalReads(): readonly FinalRead[] {
    return this.#boxes.map(
      (box): FinalRead =>
        (client, done) =>
          client.read('smembers', [box.key], (result) => {
            if (result.kind === 'reply') this.#verifyRead(box, parseMembers(result.reply));
            done(result.kind === 'reply');
          }),
    );
  }

  #verifyRead({ key, inside, taken, unknownTakings: unknownPops }: Box, members: ReadonlySet<string>): void {
    const lost = [...inside].filter((ticket) => !members.has(ticket));
    const back = [...taken].filter((ticket) => members.has(ticket));
    if (lost.length > unknownPops || back.length > 0)
      throw new SimulationViolation(
        'tickets',
        `${key} lacks ${lost.length} tickets after ${unknownPops} indeterminate pops, and has ${back.length} that were taken`,
      );
  }

  check(): void {
    // Checked during the run.
  }
}
