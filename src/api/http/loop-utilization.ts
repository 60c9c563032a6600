/** The event loop utilization of this node, sampled on the node's own ticks. */
import type { NodeServer } from '../../node/types.js';

const SAMPLE_MS = 10_000;

export class LoopUtilization {
  /** The busy fraction, from 0 to 1, over the last sample of ten seconds or more. */
  share = 0;
  #since = performance.eventLoopUtilization();

  constructor(node: NodeServer) {
    node.status.lifecycle.watchTicks(() => {
      const { active, idle, utilization } = performance.eventLoopUtilization(this.#since);
      if (active + idle < SAMPLE_MS) return;
      this.share = utilization;
      this.#since = performance.eventLoopUtilization();
    });
  }
}
