/** What nodes log and count when leadership ends. */
import { expect, test, vi } from 'vitest';
import { SILENT_LOGGER } from '../../../../src/base/logger.js';
import { TransferHistory } from '../../../../src/replication/log/leadership/transfer-history.js';

test.each([
  ['starved', [1, 0, 0]],
  ['shutdown', [0, 1, 0]],
] as const)(
  'one node counts a transfer with the reason %s, although it is reported twice',
  (reason, counts) => {
    const info = vi.fn();
    const leader = new TransferHistory('n1', { ...SILENT_LOGGER, info });
    const others = ['n2', 'n3'].map((id) => new TransferHistory(id, SILENT_LOGGER));
    leader.onTransfer = (transfer) => {
      for (const other of [...others, ...others]) other.add(transfer);
    };
    leader.noteStepDown(2, 7, { reason, to: 'n2' }, 1000);
    expect(info.mock.calls).toEqual([
      [{ group: 2, log: 2, term: 7, reason, to: 'n2' }, 'transferred leadership'],
    ]);
    expect([leader, ...others].map((history) => history.counts.get(reason))).toEqual(counts);
  },
);

test('a won election is reported unless the former leader has handed over, even if it says so late', () => {
  const history = new TransferHistory('n2', SILENT_LOGGER);
  const transfer = { group: 1, log: 1, from: 'n1', to: 'n2', reason: 'preferred' };
  history.noteLeader(1, 'n1', 3, 0);
  history.noteLeader(1, 'n2', 4, 10);
  history.add({ ...transfer, term: 3, atMs: 9 });
  expect(history.lastElection).toBeUndefined();
  history.noteLeader(1, 'n1', 5, 20);
  history.noteLeader(1, undefined, 6, 30);
  history.noteLeader(1, 'n2', 6, 40);
  history.noteLeader(1, 'n2', 7, 50);
  expect(history.lastElection).toEqual({ ...transfer, reason: 'election', term: 5, atMs: 40 });
});

test.each(['before', 'after'])(
  'a transfer reported %s the vote is no election after the next one',
  (when) => {
    const history = new TransferHistory('n2', SILENT_LOGGER);
    const transfer = { group: 1, log: 1, term: 3, from: 'n1', to: 'n2', reason: 'operator', atMs: 9 };
    history.noteLeader(1, 'n1', 3, 0);
    if (when === 'before') history.add(transfer);
    history.noteLeader(1, 'n2', 4, 10);
    history.add(transfer);
    history.noteStepDown(1, 4, { reason: 'operator', to: 'n3' }, 20);
    expect(history.lastElection).toBeUndefined();
  },
);

test('a lost quorum is logged, and the last transfer stays the latest one of any log', () => {
  const info = vi.fn();
  const history = new TransferHistory('n1', { ...SILENT_LOGGER, info });
  for (const [atMs, log] of [1, 2, 1].entries())
    history.noteStepDown(log, 3, { reason: 'preferred', to: 'n2' }, atMs);
  history.noteStepDown(2, 9, { reason: 'quorum-lost' }, 5);
  expect(info).toHaveBeenLastCalledWith(
    { group: 2, log: 2, term: 9, reason: 'quorum-lost' },
    'lost leadership',
  );
  expect(history.last).toMatchObject({ log: 1, atMs: 2 });
});
