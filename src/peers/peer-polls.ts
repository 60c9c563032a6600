/** Requests that go to many nodes, and are repeated until their responses are complete or the time is over. */
import type { Clock } from '../env/env.js';
import type { NodeId } from '../protocol/log-core.js';
import { createProcessIds, PeerRequests } from './peer-requests.js';

interface PollHost {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly peers: { readonly boot: string };
  /** Checks a condition in each tick, because a poll can also be complete when a node becomes unreachable. */
  readonly conditions: { until(condition: () => boolean, timeoutMs: number): Promise<boolean> };
}

interface Poll<Response> {
  /** Receives the latest response of each node. */
  readonly responses: Map<NodeId, Response>;
  /** Returns the nodes that are asked, or asked again. */
  listRecipients(): readonly NodeId[];
  send(to: NodeId, id: number): void;
  /** By default a poll is complete when no recipient is left. */
  isComplete?(): boolean;
}

export class PeerPolls<Response> {
  readonly #host: PollHost;
  readonly #requests: PeerRequests<Poll<Response>>;

  constructor(host: PollHost, resendMs: number) {
    this.#host = host;
    this.#requests = new PeerRequests({
      clock: host.clock,
      nextId: createProcessIds(host.peers.boot),
      resendMs,
      send: (id, poll) => {
        for (const node of poll.listRecipients()) poll.send(node, id);
        return true;
      },
    });
  }

  get size(): number {
    return this.#requests.size;
  }

  /** Resolves when the poll is complete, the time is over, or the node stops. */
  async run(timeoutMs: number, poll: Poll<Response>): Promise<void> {
    const { clock, conditions } = this.#host;
    const id = this.#requests.start(poll, timeoutMs);
    await conditions.until(() => {
      this.#requests.tick(clock.monotonicMs());
      // A stall counts for a poll, whose responses must be recent.
      if (this.#requests.find(id) === undefined) return true;
      return poll.isComplete?.() ?? poll.listRecipients().length === 0;
    }, timeoutMs);
    this.#requests.take(id);
  }

  receive(id: number, from: NodeId, response: Response): void {
    this.#requests.find(id)?.responses.set(from, response);
  }
}
