import { describe, expect, it } from 'vitest';
import type { InstanceMessage } from '../../../src/protocol/mencius/types.js';
import { InstanceNetwork } from './instance-network.js';

const HOUR_MS = 3_600_000;

describe('instances of which each has an owner', () => {
  it('are decided without a prepare phase when their owner starts them', () => {
    const network = new InstanceNetwork();
    const kinds = new Set<string>();
    network.filter = (_from, _to, { kind }) => {
      kinds.add(kind);
      return true;
    };
    network.propose('n1', 1, 'hello');
    expect(network.decide(1)).toBe('hello');
    expect([...kinds].sort()).toEqual(['accept', 'accepted', 'decided']);
  });

  it('are started by their owner alone', () => {
    const network = new InstanceNetwork();
    network.propose('n2', 1, 'not mine');
    network.pass(1000);
    expect(network.decidedBy(1)).toBe(0);
  });

  it('are decided side by side when many members start theirs at once', () => {
    const network = new InstanceNetwork({ members: 5 });
    for (let index = 1; index <= 20; index++)
      network.propose(`n${((index - 1) % 5) + 1}`, index, `v${index}`);
    for (let index = 1; index <= 20; index++) expect(network.decide(index)).toBe(`v${index}`);
  });

  it('keep the value of their owner when a member that has never seen them revokes them', () => {
    const network = new InstanceNetwork();
    // Only n2 receives the proposal, and then n1 crashes.
    network.filter = (from, to) => from !== 'n1' || to === 'n2';
    network.propose('n1', 1, 'survives');
    network.pass(5);
    network.crash('n1');
    network.filter = (from, to) => from !== 'n1' && to !== 'n1';
    network.revoke('n3', 1);
    expect(network.decide(1, 2)).toBe('survives');
  });

  it('hold a no-op when they are revoked before any member has heard of their value', () => {
    const network = new InstanceNetwork();
    network.crash('n1');
    network.filter = (_from, to) => to !== 'n1';
    network.revoke('n2', 1);
    expect(network.decide(1, 2)).toBe('');
  });

  it('are decided by all of Paxos when their owner finds no majority at first', () => {
    const network = new InstanceNetwork();
    network.filter = (from) => from !== 'n1';
    network.propose('n1', 1, 'late');
    network.pass(2000);
    expect(network.decidedBy(1)).toBe(0);
    const kinds = new Set<string>();
    network.filter = (_from, _to, { kind }) => {
      kinds.add(kind);
      return true;
    };
    expect(network.decide(1)).toBe('late');
    expect(kinds).toContain('promise');
  });

  it('are decided once when several members revoke them against each other', () => {
    for (let seed = 1; seed <= 20; seed++) {
      const network = new InstanceNetwork({ members: 5, seed });
      for (const id of ['n2', 'n3', 'n4', 'n5']) network.revoke(id, 1);
      expect(network.decide(1)).toBe('');
    }
  });

  it('are decided once, one way or the other, when a start meets a revocation', () => {
    const outcomes = new Set<string>();
    for (let seed = 1; seed <= 40; seed++) {
      const network = new InstanceNetwork({ seed, lossRate: 0.2 });
      network.revoke('n2', 1);
      network.later(seed / 5, () => network.propose('n1', 1, 'mine'));
      const outcome = network.decide(1, 2);
      outcomes.add(outcome);
      if (outcome === 'mine') expect(network.displaced).toEqual([]);
    }
    expect([...outcomes].sort()).toEqual(['', 'mine']);
  });

  it('are decided while a member hears nothing, which learns of them when it hears again', () => {
    const network = new InstanceNetwork({ members: 5 });
    network.filter = (_from, to) => to !== 'n1' && to !== 'n5';
    network.propose('n2', 2, 'without them');
    network.decide(2, 3);
    network.pass(1000);
    expect(network.decidedBy(2)).toBe(3);
    network.filter = () => true;
    network.propose('n1', 1, 'deaf until now');
    expect(network.decide(1)).toBe('deaf until now');
    network.do('n1', (instances) => instances.requestValues('n3', { from: 2, through: 2, step: 5 }));
    network.do('n5', (instances) => instances.requestValues('n3', { from: 2, through: 2, step: 5 }));
    expect(network.decide(2)).toBe('without them');
  });

  it('are forgotten when all members have done with them, and no earlier', () => {
    const network = new InstanceNetwork();
    for (let index = 1; index <= 9; index++) network.propose(`n${((index - 1) % 3) + 1}`, index, `v${index}`);
    for (let index = 1; index <= 9; index++) network.decide(index);
    network.at('n1').done(6);
    network.at('n2').done(6);
    expect(network.at('n1').min()).toBe(1);
    network.at('n3').done(3);
    // Members piggyback their done index on every message.
    for (const [rank, id] of network.ids.entries()) network.propose(id, 10 + rank, 'news');
    for (let index = 10; index <= 12; index++) network.decide(index);
    for (const id of network.ids) {
      expect(network.at(id).min()).toBe(4);
      expect(network.at(id).status(3).kind).toBe('forgotten');
      expect(network.valueAt(id, 4)).toBe('v4');
    }
  });

  it('free their memory when they are forgotten', () => {
    const network = new InstanceNetwork();
    const large = 'x'.repeat(10_000);
    for (let index = 1; index <= 30; index++) network.propose(`n${((index - 1) % 3) + 1}`, index, large);
    for (let index = 1; index <= 30; index++) network.decide(index);
    for (const id of network.ids) network.at(id).done(30);
    for (const [rank, id] of network.ids.entries()) network.propose(id, 31 + rank, 'news');
    for (let index = 31; index <= 33; index++) network.decide(index);
    for (const id of network.ids)
      for (let index = 1; index <= 30; index++) expect(network.at(id).getContent(index)).toHaveLength(0);
  });

  it('report the highest known instance in max, also after done', () => {
    const network = new InstanceNetwork();
    expect(network.at('n1').max()).toBe(0);
    network.propose('n3', 6, 'far');
    network.decide(6);
    for (const id of network.ids) network.at(id).done(6);
    network.propose('n1', 7, 'news');
    network.decide(7);
    expect(network.ids.map((id) => network.at(id).max())).toEqual([7, 7, 7]);
  });

  it('are decided out of order', () => {
    const network = new InstanceNetwork();
    network.propose('n1', 7, 'seven');
    network.propose('n3', 6, 'six');
    expect([network.decide(7), network.decide(6)]).toEqual(['seven', 'six']);
    expect(network.decidedBy(1)).toBe(0);
    network.propose('n1', 4, 'four');
    network.propose('n2', 5, 'five');
    expect([network.decide(5), network.decide(4)]).toEqual(['five', 'four']);
  });

  it('keep what was decided when a member that has missed it starts or revokes them later', () => {
    const network = new InstanceNetwork({ members: 5 });
    network.filter = (from, to) => !['n4', 'n5'].includes(from) && !['n4', 'n5'].includes(to);
    network.propose('n1', 1, 'old');
    network.decide(1, 3);
    network.filter = () => true;
    network.revoke('n5', 1);
    expect(network.decide(1)).toBe('old');
    network.propose('n1', 1, 'new');
    network.pass(500);
    expect(network.valueAt('n1', 1)).toBe('old');
  });

  it('are all decided by a network that loses, repeats and delays', () => {
    for (let seed = 1; seed <= 5; seed++) {
      const network = new InstanceNetwork({
        members: 5,
        seed,
        lossRate: 0.2,
        repeatRate: 0.1,
        maxDelayMs: 30,
      });
      for (let index = 1; index <= 40; index++)
        network.propose(`n${((index - 1) % 5) + 1}`, index, `v${index}`);
      for (let index = 1; index <= 40; index++) expect(network.decide(index, 3)).toBe(`v${index}`);
    }
  });

  it('are decided where a majority of five is together, and nowhere else', () => {
    const network = new InstanceNetwork({ members: 5 });
    const separate = (...parts: string[][]): void => {
      network.filter = (from, to) => parts.some((part) => part.includes(from) && part.includes(to));
    };
    separate(['n1', 'n3'], ['n2', 'n4'], ['n5']);
    network.propose('n2', 2, 'alone');
    network.pass(HOUR_MS / 3600);
    expect(network.decidedBy(2)).toBe(0);
    separate(['n2', 'n3', 'n4'], ['n1', 'n5']);
    expect(network.decide(2, 3)).toBe('alone');
    network.propose('n1', 1, 'minority');
    network.pass(1000);
    expect(network.decidedBy(1)).toBe(0);
    separate([...network.ids]);
    expect(network.decide(1)).toBe('minority');
  });

  it('never change while partitions come and go, members crash and come back, and messages are lost', () => {
    for (let seed = 1; seed <= 10; seed++) {
      const network = new InstanceNetwork({
        members: 5,
        seed,
        lossRate: 0.1,
        repeatRate: 0.1,
        maxDelayMs: 20,
      });
      const parts = new Map(network.ids.map((id) => [id, 0]));
      network.filter = (from, to) => parts.get(from) === parts.get(to);
      let chance = seed;
      const draw = (below: number): number => {
        chance = (chance * 48_271) % 2_147_483_647;
        return chance % below;
      };
      for (let index = 1; index <= 60; index++) {
        network.propose(`n${((index - 1) % 5) + 1}`, index, `v${index}`);
        if (draw(3) === 0) network.revoke(network.ids[draw(5)]!, 1 + draw(index));
        if (draw(4) === 0) for (const id of network.ids) parts.set(id, draw(2));
        if (draw(6) === 0) {
          const id = network.ids[draw(5)]!;
          network.crash(id);
          network.start(id);
        }
        network.pass(20);
      }
      for (const id of network.ids) parts.set(id, 0);
      network.lossRate = 0;
      for (let index = 1; index <= 60; index++) {
        for (const id of network.ids) network.revoke(id, index);
        expect(['', `v${index}`]).toContain(network.decide(index, 3));
      }
    }
  });

  it('are not announced as decided in a ballot that has lost against a later one', () => {
    const network = new InstanceNetwork();
    const sent: InstanceMessage[] = [];
    network.filter = (_from, _to, message) => {
      sent.push(message);
      return false;
    };
    const deliver = (from: string, message: InstanceMessage): void =>
      network.do('n1', (instances) => instances.step(from, message, network.nowMs));
    const range = { from: 2, through: 2, step: 3 };
    network.revoke('n1', 2);
    network.pass(20);
    const ballot = network.at('n1').promises.highestBallot;
    deliver('n3', { kind: 'accept', ballot: ballot + 2, after: 0, range, values: [] });
    deliver('n3', { kind: 'decided', ballot: ballot + 2, range });
    // The owner has missed the later ballot, so it accepts its own value again.
    const accepted = [{ index: 2, ballot: 0, payload: Buffer.from('revoked') }];
    deliver('n2', { kind: 'promise', ballot, range, accepted, isPartial: false, revoking: [] });
    deliver('n2', { kind: 'accepted', ballot, range });
    network.pass(20);
    expect(network.valueAt('n1', 2)).toBe('');
    expect(sent.filter(({ kind }) => kind === 'accept')).toHaveLength(2);
    expect(sent.filter(({ kind }) => kind === 'decided')).toEqual([]);
  });

  it('cost two thirds of the round trips of Paxos', () => {
    const messagesOf = (isPlainPaxos: boolean): number => {
      const network = new InstanceNetwork({ isPlainPaxos });
      for (let index = 1; index <= 30; index++) {
        network.propose(`n${((index - 1) % 3) + 1}`, index, `v${index}`);
        network.decide(index);
      }
      return network.messages;
    };
    // A request and its answer to both other members: accept and decided, which is not answered, or prepare as well.
    expect(messagesOf(false)).toBe(30 * 2 * 3);
    expect(messagesOf(true)).toBe(30 * 2 * 5);
  });
});
