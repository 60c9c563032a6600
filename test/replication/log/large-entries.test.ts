/** Large entries in transit between members must not block other work. */
import { expect, test } from 'vitest';
import { CALM_NETWORK } from '../../../sim/env/network-faults.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { RaftMessage } from '../../../src/protocol/raft/types.js';
import { RAFT } from '../../../src/replication/log/raft-protocol.js';
import { HeldMessages } from '../../../src/replication/log/replica/held-messages.js';
import { append } from '../../protocol/raft/bench.js';
import { ReplicaWorld } from '../../support/nodes/replica-world.js';

const MEBIBYTE = 1024 * 1024;

test('a deposed leader is re-elected before its queued large entries have arrived', () => {
  const world = new ReplicaWorld({ seed: 'unseated' });
  world.run('SET', 'small', '1');
  const leader = world.leader();
  const [other, away] = world.members.filter((member) => member !== leader);
  world.agree();
  away!.crash();
  const { lastIndex } = other!.replica.status();
  world.fabric.faults = { ...CALM_NETWORK, minimumLatencyMs: 100 };
  leader.replica.enqueue(world.request(['SET', 'large', Buffer.alloc(12 * MEBIBYTE)]));
  // It hears no other member for a moment.
  world.filter = ({ to }) => to !== leader.id;
  world.until('it is deposed', () => !leader.replica.leading);
  world.filter = () => true;
  world.until('it leads again', () => leader.replica.leading);
  expect(other!.replica.status().lastIndex).toBe(lastIndex);
});

test('large appends are admitted to the log in order, and votes and heartbeats bypass them', () => {
  const turns: (() => void)[] = [];
  const stepped: string[] = [];
  const held = new HeldMessages({
    log: { admitLargeEntry: (begin) => turns.push(begin) },
    protocol: RAFT,
    step: (from, message) => stepped.push(`${from} ${(message as RaftMessage).term}`),
  });
  const append = (term: number): RaftMessage => ({
    kind: 'append-request',
    term,
    previousIndex: 0,
    previousTerm: 0,
    commitIndex: 0,
    entries: [],
  });
  const large = LIMITS.maxEntryBytes + 1;
  expect(held.takes('n1', append(1), 100)).toBe(false);
  expect(held.takes('n1', append(2), large)).toBe(true);
  expect(held.takes('n1', append(3), 100)).toBe(true);
  expect(held.takes('n1', append(4), large)).toBe(true);
  const passing: readonly RaftMessage[] = [
    { kind: 'vote-response', term: 5, granted: true },
    { kind: 'heartbeat', term: 5, commitIndex: 0, readRound: 0 },
  ];
  for (const message of passing) expect(held.takes('n1', message, 100)).toBe(false);
  expect(held.takes('n2', append(6), 100)).toBe(false);
  turns.shift()?.();
  expect(stepped).toEqual(['n1 2', 'n1 3']);
  turns.shift()?.();
  expect(stepped).toEqual(['n1 2', 'n1 3', 'n1 4']);
  expect(turns).toEqual([]);
  expect(held.takes('n1', append(7), 100)).toBe(false);
});

test('held messages are dropped beyond their limit, until the earlier ones are admitted', () => {
  const admissions: (() => void)[] = [];
  const terms: number[] = [];
  const held = new HeldMessages({
    log: { admitLargeEntry: (admit) => void admissions.push(admit) },
    protocol: RAFT,
    step: (_from, message) => terms.push((message as RaftMessage).term),
  });
  const receive = (term: number): boolean =>
    held.takes('n2', append(term, [0, 0], []), LIMITS.maxUncommittedBytes);
  for (const batch of [[1, 2], [3]]) {
    expect(batch.every(receive)).toBe(true);
    while (admissions.length > 0) admissions.shift()!();
  }
  expect(terms).toEqual([1, 3]);
});
