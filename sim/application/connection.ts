/**
 * Carries the calls of one instance to a node, and moves to another node after a failure. It repeats no call.
 *
 * Invariants:
 * - a reply reaches the instance in an event of its own process, so a paused instance sees it late;
 * - a write without a reply ends with OUTCOME_UNKNOWN, and may still take effect.
 */
import { QuoinError } from '../../src/base/errors.js';
import { isTransientError } from '../../src/client/locks/lease.js';
import { onAbort } from '../../src/client/signals.js';
import { isNodeFault } from '../../src/client/transport/attempts.js';
import {
  type CommandName,
  isWrite,
  JOIN_LOCK_QUEUE,
  WAIT_UNTIL_READY,
  WATCH,
} from '../../src/embed/packet.js';
import type { CallSender } from '../../src/embed/worker-transport.js';
import type { SeededRandom } from '../env/random.js';
import type { SimulatedProcess } from '../env/scheduler.js';
import { CLIENT_LATENCY_MS } from '../gateway.js';
import { InFlightAttempt } from '../in-flight-attempt.js';
import { type CallReply, NodeEndpoint } from './node-endpoint.js';
import type { ApplicationWorld } from './world.js';

/** A node answers every call, at the latest when its own timeout ends. Faults of the node may delay that. */
const ANSWERED_WITHIN_MS = 3_600_000;
/** Audits and tours do not use the short timeout that a seed may draw, which a request of many chunks on busy nodes cannot meet. */
const AUDIT_TIMEOUT_MS = 10_000;

export function findWaitMs(command: CommandName, args: readonly Buffer[]): number {
  if (command === WAIT_UNTIL_READY) return Number(args[0]);
  // The first request of a watch only asks for a position.
  if (command === WATCH) return args[1]!.length === 0 ? 0 : Number(args[2]);
  return command === JOIN_LOCK_QUEUE ? Number(args[3]) : 0;
}

export class ApplicationConnection {
  readonly #world: ApplicationWorld;
  readonly #process: SimulatedProcess;
  readonly #random: SeededRandom;
  /** Each function ends an open call without its reply. */
  readonly #open = new Set<() => void>();
  #endpoint: NodeEndpoint | undefined;
  #cutUntilMs = 0;
  #slow = { byMs: 0, untilMs: 0 };
  /** Runs once, when the next write has been sent. */
  onNextWrite: (() => void) | undefined;

  constructor(world: ApplicationWorld, process: SimulatedProcess, random: SeededRandom) {
    this.#world = world;
    this.#process = process;
    this.#random = random;
  }

  /** Loses the replies of all open calls, and reaches no node for a while. */
  cut(lastingMs: number): void {
    this.#cutUntilMs = this.#world.nowMs + lastingMs;
    for (const abandon of [...this.#open]) abandon();
  }

  delayReplies(byMs: number, lastingMs: number): void {
    this.#slow = { byMs, untilMs: this.#world.nowMs + lastingMs };
  }

  readonly call: CallSender = async (bucket, command, args, quorum, signal) => {
    const reply = await new Promise<CallReply>((resolve) => {
      if (this.#process.alive) this.#send({ bucket, command, args, quorum }, signal, resolve);
      else resolve(new QuoinError('CLOSED', 'the instance is dead'));
    });
    if (!(reply instanceof QuoinError)) return reply;
    if (!['CONDITION_FAILED', 'LOCK_LOST', 'WRONG_TYPE'].includes(reply.code))
      this.#world.disturbances.recordFault(this.#process);
    if (isTransientError(reply)) this.#endpoint = undefined;
    // The real transport does not report the failure of one node, but tries the others.
    if (isNodeFault(reply) && !reply.retriable && (reply.definite || !isWrite(command))) {
      this.#endpoint = undefined;
      throw new QuoinError('UNREACHABLE', reply.message, { cause: reply });
    }
    if (reply.code === 'INTERNAL') this.#world.fail('replies', reply.message);
    throw reply;
  };

  #chooseEndpoint(): NodeEndpoint | undefined {
    const { cluster, scheduler, nowMs } = this.#world;
    if (nowMs < this.#cutUntilMs) return undefined;
    if (this.#endpoint?.isAlive !== true) {
      const running = cluster.running();
      this.#endpoint =
        running.length === 0 ? undefined : NodeEndpoint.open(this.#random.pick(running), scheduler);
    }
    return this.#endpoint;
  }

  #send(
    call: Parameters<NodeEndpoint['send']>[0],
    signal: AbortSignal | undefined,
    resolve: (reply: CallReply) => void,
  ): void {
    const { cluster, scheduler, disturbances, swarm } = this.#world;
    const process = this.#process;
    const endpoint = this.#chooseEndpoint();
    const waitMs = findWaitMs(call.command, call.args);
    const endCall = disturbances.beginCall(process, waitMs);
    let cancel = (): void => {};
    const end = (reply: CallReply): void => {
      if (!this.#open.delete(abandon)) return;
      endCall();
      timeout.cancel();
      forget?.();
      resolve(reply);
    };
    const giveUp = (): void => {
      cancel();
      const mayHaveRun = endpoint !== undefined && isWrite(call.command);
      end(new QuoinError(mayHaveRun ? 'OUTCOME_UNKNOWN' : 'UNREACHABLE', 'no reply has come'));
    };
    const abandon = (): void => (process.alive ? void scheduler.schedule(0, process, giveUp) : giveUp());
    const callTimeoutMs = cluster.closing ? AUDIT_TIMEOUT_MS : swarm.applicationTimeoutMs;
    const timeoutMs = endpoint === undefined ? this.#random.between(1, 50) : waitMs + callTimeoutMs;
    const timeout = scheduler.schedule(timeoutMs, process, giveUp);
    const forget = signal && onAbort(signal, () => cancel());
    this.#open.add(abandon);
    if (endpoint === undefined) return;
    cancel = this.#sendTo(endpoint, call, waitMs, (reply) => {
      const slowMs = scheduler.nowMs < this.#slow.untilMs ? this.#slow.byMs : 0;
      // A call that the instance has given up may have taken effect only now.
      if (!this.#open.has(abandon)) disturbances.recordFault(process);
      else scheduler.schedule(slowMs, process, reply === undefined ? giveUp : () => end(reply));
    });
    if (!isWrite(call.command)) return;
    this.onNextWrite?.();
    this.onNextWrite = undefined;
  }

  /** `done` gets undefined if the node dies. */
  #sendTo(
    endpoint: NodeEndpoint,
    call: Parameters<NodeEndpoint['send']>[0],
    waitMs: number,
    done: (reply: CallReply | undefined) => void,
  ): () => void {
    const { cluster, disturbances } = this.#world;
    const endAtNode = disturbances.beginCall(this.#process, waitMs);
    const timers = {
      clientTimeoutMs: ANSWERED_WITHIN_MS,
      later: (delayMs: number, callback: () => void) => cluster.later(delayMs + CLIENT_LATENCY_MS, callback),
    };
    let received: CallReply | undefined;
    const attempt = new InFlightAttempt(timers, endpoint.node, () => {
      endAtNode();
      done(received);
    });
    return endpoint.send(call, (reply) => {
      received = reply;
      attempt.complete(null);
    });
  }
}
