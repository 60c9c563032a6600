/** Planted bugs in snapshots and counts of tables. */
import { KeyOrder } from '../../../src/engine/key-order/key-order.js';
import { PrefixSnapshot } from '../../../src/store/snapshots/prefix-snapshot.js';
import { PrefixSnapshots } from '../../../src/store/snapshots/prefix-snapshots.js';
import { patchHidden } from '../../patch.js';
import type { Mutation } from '../mutation.js';
import { aimBugs } from './focus.js';

export const LEDGER_MUTATIONS: readonly Mutation[] = aimBugs(
  { ledgerCallers: 4, thinkMeanMs: 10, limits: { maxSnapshotPageRows: 2, minRankedKeys: 2 } },
  800,
  [
    {
      name: 'snapshot-saves-no-row',
      sentence: 'A snapshot does not keep a row that is replaced ahead of its reader.',
      checker: 'table snapshots',
      apply: () => patchHidden(PrefixSnapshot.prototype, 'changing', () => undefined),
    },
    {
      name: 'snapshot-begins-again',
      sentence: 'Each page of a snapshot is read at a moment of its own.',
      checker: 'table snapshots',
      apply: () =>
        patchHidden(PrefixSnapshots.prototype, 'read', (_snapshots, [keyspace, query], next) =>
          next([keyspace, { ...(query as object), action: 'latest' }]),
        ),
    },
    {
      name: 'count-ignores-its-end',
      sentence: 'A count by ranks includes the keys after its range.',
      checker: 'table counts',
      apply: () =>
        patchHidden(KeyOrder.prototype, 'countRange', (_order, [range, prepares], next) =>
          next([{ ...(range as object), to: undefined }, prepares]),
        ),
    },
  ],
);
