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
