/** A leader notices the silence of a peer, stops its first write afterwards, and tells it how long they have been in contact. */
import { describe, expect, test } from 'vitest';
import type { DataReplica } from '../../../../src/replication/log/replica/data-replica.js';
import { ContactQueries } from '../../../../src/replication/log/routing/contact-queries.js';
import { SilentSenders } from '../../../../src/replication/log/routing/silent-senders.js';
import { ManualClock } from '../../../support/fakes/manual-env.js';

/** The leader n1, which watches n2. */
class Leader {
  readonly clock = new ManualClock();
  boot = 'first';
  isLinked = true;
  isPeerBusy = false;
  #heardAtMs = this.clock.nowMs;
  readonly senders = new SilentSenders({
    peers: {
      linkedIds: () => (this.isLinked ? ['n2'] : []),
      undeliveredMs: () => this.clock.nowMs - this.#heardAtMs,
      getBootId: () => this.boot,
    },
    busy: { isBusy: () => this.isPeerBusy },
  });

  constructor() {
    this.senders.tick(this.clock.nowMs);
  }

  pass(passedMs: number, peer: 'heard' | 'silent', tickMs = 50): void {
    for (let leftMs = passedMs; leftMs > 0; leftMs -= tickMs) {
      this.clock.advance(tickMs);
      if (peer === 'heard') this.#heardAtMs = this.clock.nowMs;
      this.senders.tick(this.clock.nowMs);
    }
  }

  get contactMs(): number {
    return this.senders.measureContact('n2', this.clock.nowMs);
  }
}

describe('a forwarded write', () => {
  test('is rejected once in each group after each silence of its sender', () => {
    const leader = new Leader();
    for (let silences = 0; silences < 2; silences++) {
      leader.pass(1200, 'silent');
      leader.pass(500, 'heard');
      const verdicts = [1, 1, 2, 2].map((group) => leader.senders.admitsWrite('n2', group));
      expect(verdicts).toEqual([false, true, false, true]);
    }
  });

  test('is rejected after a silence during which the leader ticks rarely', () => {
    const leader = new Leader();
    leader.pass(1500, 'silent', 500);
    expect(leader.senders.admitsWrite('n2', 1)).toBe(false);
  });

  test('is rejected if the silences between stalls of the leader add up', () => {
    const leader = new Leader();
    for (let stalls = 0; stalls < 3; stalls++) {
      leader.pass(400, 'silent');
      leader.pass(5000, 'silent', 5000);
    }
    expect(leader.senders.admitsWrite('n2', 1)).toBe(false);
  });

  test.each<[string, (leader: Leader) => void]>([
    [
      'short silences',
      (leader) => {
        leader.pass(1100, 'silent');
        leader.pass(100, 'heard');
        leader.pass(1100, 'silent');
      },
    ],
    ['stalls of the leader', (leader) => leader.pass(15_000, 'silent', 5000)],
    [
      'a stall that began with a frame of the sender',
      (leader) => {
        leader.pass(50, 'heard');
        leader.pass(5000, 'silent', 5000);
      },
    ],
    [
      'long work of its sender',
      (leader) => {
        leader.isPeerBusy = true;
        leader.pass(5000, 'silent');
      },
    ],
    [
      'the silence of an earlier process',
      (leader) => {
        leader.pass(2000, 'silent');
        leader.boot = 'second';
        leader.pass(100, 'heard');
      },
    ],
  ])('is admitted after %s', (_, act) => {
    const leader = new Leader();
    act(leader);
    expect(leader.senders.admitsWrite('n2', 1)).toBe(true);
  });
});

describe('the contact with a peer', () => {
  test('begins again after a silence', () => {
    const leader = new Leader();
    leader.pass(3000, 'heard');
    expect(leader.contactMs).toBe(3000);
    leader.pass(2000, 'silent');
    leader.pass(500, 'heard');
    expect(leader.contactMs).toBe(500);
  });

  test('excludes a time in which the peer was not watched', () => {
    const leader = new Leader();
    leader.isLinked = false;
    leader.pass(3000, 'heard');
    expect(leader.contactMs).toBe(0);
    leader.isLinked = true;
    leader.pass(500, 'heard');
    expect(leader.contactMs).toBe(400);
  });

  test('is unknown for a new process, and for a peer that has never been heard', () => {
    const leader = new Leader();
    leader.pass(3000, 'heard');
    leader.boot = '';
    expect(leader.contactMs).toBe(0);
    leader.pass(500, 'heard');
    expect(leader.contactMs).toBe(0);
  });
});

describe('a query about the contact', () => {
  const LEADING = { leading: true, acceptsAlways: false };

  /** The leader has heard n2 for 3000 ms, and each message takes 100 ms. */
  function query(replica: object | undefined, { relayedAt = '', responder = 'n1' } = {}) {
    const leader = new Leader();
    leader.pass(3000, 'heard');
    const { clock, senders } = leader;
    const sent: Buffer[] = [];
    const createQueries = (self: string): ContactQueries => {
      let body: Uint8Array | undefined;
      const peers = {
        boot: '0123456789abcdef',
        hasDirectLink: () => relayedAt !== self,
        sendMessage: (...message: [string, number, number, Uint8Array]) => {
          body = message[3];
          return true;
        },
      };
      const driver = { schedule: () => clock.defer(() => body && sent.push(Buffer.from(body))) };
      return new ContactQueries(
        { env: { clock }, peers, driver, timing: { electionTimeoutMs: 1000 } },
        senders,
      );
    };
    const [atLeader, atPeer] = [createQueries('n1'), createQueries('n2')];
    const deliver = (receiver: ContactQueries, from: string): void => {
      clock.run();
      clock.advance(100);
      for (const body of sent.splice(0)) receiver.receive(from, 1, replica as DataReplica | undefined, body);
    };
    const startMs = clock.nowMs;
    const results: number[] = [];
    atPeer.start({ leader: 'n1', logNumber: 1, onResult: (sinceMs) => results.push(sinceMs - startMs) });
    deliver(atLeader, 'n2');
    deliver(atPeer, responder);
    clock.advance(1000);
    return results;
  }

  test('reports a contact that the delay of the response has shortened', () => {
    expect(query(LEADING)).toEqual([-2900]);
  });

  test.each([
    ['has no replica', undefined, ''],
    ['does not lead', { ...LEADING, leading: false }, ''],
    ['is one of several proposers', { ...LEADING, acceptsAlways: true }, ''],
    ['hears the peer through a relay', LEADING, 'n1'],
  ])('reports no contact if the responder %s', (_, replica, relayedAt) => {
    expect(query(replica, { relayedAt })).toEqual([200]);
  });

  test.each([{ relayedAt: 'n2' }, { responder: 'n3' }])('has an unknown result with %j', (options) => {
    expect(query(LEADING, options)).toEqual([Number.POSITIVE_INFINITY]);
  });
});
