/** The node's end of the applications' calls: the real `CallHost`, which waits on the node's simulated clock. */
import { QuoinError } from '../../src/base/errors.js';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { LIMITS } from '../../src/base/limits.js';
import { checkCommandLevel } from '../../src/commands/command-levels.js';
import { CallHost } from '../../src/embed/call-host.js';
import { type CallResult, CallWriter, type EmbeddedCall, readResponses } from '../../src/embed/packet.js';
import type { NodeServer } from '../../src/node/types.js';
import type { ClusterNode } from '../cluster-node.js';
import { SimulatedClock } from '../env/clock.js';
import { SeededRandom } from '../env/random.js';
import type { Scheduler, SimulatedProcess } from '../env/scheduler.js';
import { CLIENT_LATENCY_MS } from '../gateway.js';
import { patchMethod } from '../patch.js';

export type CallReply = CallResult | QuoinError;

const ENDPOINTS = new WeakMap<NodeServer, NodeEndpoint>();

export class NodeEndpoint {
  readonly node: ClusterNode;
  readonly #server: NodeServer;
  readonly #process: SimulatedProcess;
  readonly #scheduler: Scheduler;
  readonly #waiting = new Map<number, (reply: CallReply) => void>();
  readonly #calls = new CallWriter();
  #host: CallHost | undefined;
  #nextId = 1;

  /** The process of a running node gets its endpoint with its first call. */
  static open(node: ClusterNode, scheduler: Scheduler): NodeEndpoint {
    const endpoint = ENDPOINTS.get(node.server!) ?? new NodeEndpoint(node, scheduler);
    ENDPOINTS.set(node.server!, endpoint);
    return endpoint;
  }

  constructor(node: ClusterNode, scheduler: Scheduler) {
    this.node = node;
    this.#server = node.server!;
    this.#process = node.machine.process!;
    this.#scheduler = scheduler;
  }

  get isAlive(): boolean {
    return this.#process.alive;
  }

  /** `onReply` runs in an event of the node, unless that dies first. Returns a function that cancels a wait. */
  send(call: Omit<EmbeddedCall, 'id'>, onReply: (reply: CallReply) => void): () => void {
    const id = this.#nextId++;
    this.#waiting.set(id, onReply);
    this.#calls.add({ ...call, id });
    const packet = this.#calls.take();
    this.#scheduler.trace.addBytes(packet.frame);
    this.#deliver((host) => host.receive(packet));
    return () => {
      if (this.#waiting.has(id)) this.#deliver((host) => host.cancel(id));
    };
  }

  #deliver(work: (host: CallHost) => void): void {
    this.#scheduler.schedule(CLIENT_LATENCY_MS, this.#process, () => {
      this.#host ??= this.#createHost();
      work(this.#host);
    });
  }

  /** The older release runs today's code, but must not know its commands. The patch ends with the process. */
  #hideLaterCommands(): void {
    const { data } = this.#server;
    const { highestLevel } = this.node.release;
    if (highestLevel === HIGHEST_LEVEL) return;
    patchMethod(data, 'submit', (original) => (request) => {
      const rejection = checkCommandLevel(request.definition, request.args, highestLevel);
      if (rejection === undefined) original.call(data, request);
      else request.completion.complete(rejection);
    });
  }

  #createHost(): CallHost {
    this.#hideLaterCommands();
    const random = new SeededRandom(`calls/${this.node.index}/${this.#scheduler.nowMs}`);
    const clock = new SimulatedClock(this.#scheduler, this.node.machine.clock, this.#process, random);
    const reply = (id: number, result: CallReply): void => {
      // The rest of the event in which a node is killed must not reach an instance.
      if (this.isAlive) this.#waiting.get(id)!(result);
      this.#waiting.delete(id);
    };
    const error = (id: number, { code, message }: Pick<QuoinError, 'code' | 'message'>): void =>
      reply(id, new QuoinError(code, message));
    return new CallHost(
      this.#server,
      LIMITS,
      (packet) => readResponses(packet, { value: reply, error }),
      clock,
    );
  }
}
