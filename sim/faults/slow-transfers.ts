/**
 * Delays the chunks of slots that one node receives, while its logs go on. Simulated slots are small and would arrive at once, so
 * this stands for the seconds that a large one takes.
 */
import { MESSAGE } from '../../src/peers/frame.js';
import { ReplicaSlots } from '../../src/replication/log/replica/replica-slots.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import { patchMethod } from '../patch.js';

export class SlowTransfers {
  readonly #cluster: SimulatedCluster;
  #slow: ClusterNode | undefined;
  #delayed: { readonly life: number; readonly deliver: () => void }[] = [];

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
  }

  /** Installs the patch, and returns a function that removes it. */
  observe(): () => void {
    const isSlow = (id: string): boolean => id === this.#slow?.id;
    const delay = (deliver: () => void) => this.#delayed.push({ life: this.#slow!.lives, deliver });
    return patchMethod(
      ReplicaSlots.prototype,
      'receive',
      (original) =>
        function (this: ReplicaSlots, from, kind, body) {
          if (kind === MESSAGE.slotChunk && isSlow(this.view.host.self))
            delay(original.bind(this, from, kind, Buffer.from(body)));
          else original.call(this, from, kind, body);
        },
    );
  }

  /** Has no effect while another delay lasts. */
  begin(node: ClusterNode, forMs: number): void {
    if (this.#slow !== undefined) return;
    const cluster = this.#cluster;
    this.#slow = node;
    cluster.faults.begin('disk', node.id).untilMs = cluster.nowMs + forMs;
    cluster.later(forMs, () => {
      for (const { life, deliver } of this.#delayed)
        if (life === node.lives) cluster.within(node.id, deliver);
      this.#slow = undefined;
      this.#delayed = [];
    });
  }
}
