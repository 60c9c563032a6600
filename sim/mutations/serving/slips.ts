/** Planted bugs that only an operator's slip brings to light. */
import { RestoreFence } from '../../../src/cli/backup/fence.js';
import { PeerGate } from '../../../src/peers/peer-gate.js';
import { RestoreRuns } from '../../../src/store/machine/restore-runs.js';
import { SecondCluster } from '../../../src/topology/managed/second-cluster.js';
import { Renewals } from '../../../src/topology/renewal/renewals.js';
import { patchMethod, undoAll } from '../../patch.js';
import type { Mutation } from '../mutation.js';

export const SLIP_MUTATIONS: readonly Mutation[] = [
  {
    name: 'failed-proof-keeps-link',
    sentence: 'A node exchanges frames with a peer whose proof of the secret has failed.',
    checker: 'proofs',
    focus: {},
    slips: { slip: 'wrong-secret', topology: 'managed', nodes: 3 },
    apply: () =>
      undoAll([
        patchMethod(PeerGate.prototype, 'maySend', () => () => true),
        patchMethod(PeerGate.prototype, 'mayReceive', () => () => true),
      ]),
  },
  {
    name: 'first-node-ignores-its-cluster',
    sentence:
      'A first node that has lost its disk serves a second cluster, although the members of its own call it.',
    checker: 'second cluster',
    focus: {},
    slips: { slip: 'first-disk', topology: 'managed', nodes: 3 },
    apply: () => patchMethod(SecondCluster.prototype, 'heeds', () => () => false),
  },
  {
    name: 'empty-node-replaces-last-copy',
    sentence: 'A node with an empty directory replaces its predecessor although no other node can refill it.',
    checker: 'strong reads',
    focus: {},
    slips: { slip: 'empty-disks', topology: 'static', nodes: 3 },
    apply: () =>
      patchMethod(
        Renewals.prototype,
        'consider',
        (original) =>
          function (this: Renewals, hello) {
            original.call(this, hello);
            this.admit(hello.node.id, true).catch(() => {});
          },
      ),
  },
  {
    name: 'restore-admits-writers',
    sentence: 'A restore lets tables and queues be written as soon as it has flushed the bucket.',
    checker: 'restore',
    focus: {},
    slips: { slip: 'restore', topology: 'managed', nodes: 3 },
    apply: () =>
      undoAll([
        patchMethod(
          RestoreFence.prototype,
          'beginWriting',
          () =>
            function (this: RestoreFence) {
              return this.withdraw();
            },
        ),
        patchMethod(RestoreFence.prototype, 'check', () => () => Promise.resolve()),
        patchMethod(RestoreFence.prototype, 'lift', () => () => Promise.resolve()),
      ]),
  },
  {
    name: 'restore-outlives-its-run',
    sentence: 'A group accepts the late writes of a restore that has ended.',
    checker: 'acknowledged writes',
    focus: {},
    slips: { slip: 'restore', topology: 'managed', nodes: 3 },
    apply: () => patchMethod(RestoreRuns.prototype, 'findId', () => () => 0),
  },
];
