/**
 * Queues in a list, a sorted set and a stream, whose consumers block at any node until they time out or are cancelled. Each
 * element is delivered at most once, and is lost only by a pop whose outcome is unknown. Consumers record what they receive in a
 * hash, and producers record what they push in a set; neither may lose anything.
 *
 * Some *sleepers* block through all faults on a list that stays empty. At the end a push must wake each of them.
 */

import { registeredCommand } from '../../src/commands/registry.js';
import { NULL_ARRAY, NullArray, SetReply } from '../../src/keyspace/reply.js';
import type { RunningWait } from '../../src/services/blocking/wait.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { AttemptResult, SimulatedClient } from '../client.js';
import type { SimulatedCluster } from '../cluster.js';
import { InFlightAttempt } from '../in-flight-attempt.js';
import { type Argv, listItems, QUEUE_KINDS, type QueueKind, toText } from './queue-kinds.js';
import type { FinalRead, Workload } from './workload.js';

const RECEIPTS = 'queue-receipts';
const ORDERS = 'queue-orders';
const SLEEPERS = 'queue-sleepers';
export const QUEUE_KEYS = [...QUEUE_KINDS.map(({ key }) => key), RECEIPTS, ORDERS, SLEEPERS];

const MAX_SLEEPERS = 4;
/** Less than the interval at which waits are renewed, which would hide a lost wake-up. */
const WOKEN_WITHIN_MS = 4000;
/** Effectively no client timeout: a blocking command must end by itself or with its process. */
const NEVER_MS = 1e9;

interface Queue {
  readonly kind: QueueKind;
  /** Elements whose push was acknowledged and that are not known to be taken. */
  readonly inside: Set<string>;
  /** Elements whose push has an unknown outcome. */
  readonly indeterminate: Set<string>;
  readonly taken: Set<string>;
  /** Number of pops without a reply. Each may have removed one element. */
  unknownTakings: number;
}

export class QueueWorkload implements Workload {
  readonly name = 'queues';
  operations = 0;
  readonly #cluster: SimulatedCluster;
  readonly #queues: readonly Queue[] = QUEUE_KINDS.map((kind) => ({
    kind,
    inside: new Set(),
    indeterminate: new Set(),
    taken: new Set(),
    unknownTakings: 0,
  }));
  /** The elements whose receipts were acknowledged. */
  readonly #receipts = new Set<string>();
  readonly #orders = new Set<string>();
  #sleepers = 0;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
  }

  operate(client: SimulatedClient, done: () => void): void {
    this.operations++;
    if (this.#sleepers < MAX_SLEEPERS) {
      this.#sleepers++;
      this.#wait(client, ['blpop', SLEEPERS, '0'], undefined, () => this.#sleepers--);
    }
    const queue = client.random.pick(this.#queues);
    if (client.random.chance(0.45)) this.#put(client, queue, done);
    else this.#take(client, queue, done);
  }

  #put(client: SimulatedClient, { kind, inside, indeterminate }: Queue, done: () => void): void {
    const element = `element-${this.operations}`;
    const [command, ...args] = kind.put(element, this.operations);
    indeterminate.add(element);
    client.write(command, args, (result) => {
      if (result.kind === 'maybe') return done();
      if (indeterminate.delete(element) && result.kind === 'reply') inside.add(element);
      client.write('sadd', [ORDERS, element], (noted) => {
        if (noted.kind === 'reply') this.#orders.add(element);
        done();
      });
    });
  }

  #take(client: SimulatedClient, queue: Queue, done: () => void): void {
    const { kind } = queue;
    const timeoutMs = client.random.pick([0, 0, 1, 30, 200]);
    const endAfterMs = timeoutMs === 0 ? client.random.exponential(client.random.pick([3, 100])) : undefined;
    queue.unknownTakings++;
    this.#wait(client, kind.take(timeoutMs, client.id), endAfterMs, (result) => {
      if (result.kind !== 'maybe') queue.unknownTakings--;
      if (result.kind === 'reply' && !(result.reply instanceof NullArray))
        this.#taken(client, queue, kind.parseElement(result.reply), done);
      else if (result.kind === 'failed' && kind.creation !== undefined)
        client.write(kind.creation[0], kind.creation.slice(1), done);
      else done();
    });
  }

  #taken(client: SimulatedClient, queue: Queue, element: string, done: () => void): void {
    const isKnown = queue.inside.delete(element) || queue.indeterminate.delete(element);
    if (!isKnown) this.#fail(`${element} was taken from ${queue.kind.key}, where it could not be`);
    queue.taken.add(element);
    client.write('hincrby', [RECEIPTS, element, '1'], (result) => {
      if (result.kind === 'reply') this.#receipts.add(element);
      done();
    });
  }

  /** Runs a blocking command at any node. After `endAfterMs` it is cancelled, as if its connection had closed. */
  #wait(
    client: SimulatedClient,
    [name, ...args]: Argv,
    endAfterMs: number | undefined,
    done: (result: AttemptResult) => void,
  ): void {
    const cluster = this.#cluster;
    const nodes = cluster.running();
    const node = nodes.length === 0 ? undefined : client.random.pick(nodes);
    const server = node?.server;
    const bucket = server?.data.bucketByName(client.bucket);
    if (node === undefined || server === undefined || bucket === undefined) {
      client.later(0, () => done({ kind: 'failed', reply: undefined }));
      return;
    }
    const timers = { clientTimeoutMs: NEVER_MS, later: cluster.later.bind(cluster) };
    const completion = new InFlightAttempt(timers, node, done);
    let wait: RunningWait | undefined;
    cluster.within(node.id, () => {
      wait = server.data.wait({
        definition: registeredCommand(name),
        bucket,
        args: args.map((arg) => Buffer.from(arg)),
        completion,
        consistency: 'linearizable',
        ordered: false,
        session: undefined,
      });
    });
    if (endAfterMs === undefined) return;
    client.later(endAfterMs, () => {
      if (node.server === server) cluster.within(node.id, () => wait?.end(NULL_ARRAY));
    });
  }

  finalReads(): readonly FinalRead[] {
    if (this.operations === 0) return [];
    const rests = this.#queues.map(
      (queue): FinalRead =>
        (client, done) =>
          queue.kind.readRest(client, (rest) => {
            if (rest !== undefined) this.#verifyRead(queue, new Set(rest));
            done(rest !== undefined);
          }),
    );
    return [
      ...rests,
      (client, done) => this.#readReceipts(client, done),
      (client, done) => this.#readOrders(client, done),
      (client, done) => this.#wakeSleepers(client, done),
    ];
  }

  #verifyRead({ kind, inside, taken, unknownTakings: unknownPops }: Queue, rest: ReadonlySet<string>): void {
    const lost = [...inside].filter((element) => !rest.has(element));
    const back = [...taken].filter((element) => rest.has(element));
    if (lost.length > unknownPops || back.length > 0)
      this.#fail(
        `${kind.key} lacks ${lost.length} elements after ${unknownPops} indeterminate pops, and has ${back.length} that were taken`,
      );
  }

  #readReceipts(client: SimulatedClient, done: (succeeded: boolean) => void): void {
    const elements = [...this.#receipts];
    client.read('hmget', [RECEIPTS, ...elements, 'none'], (result) => {
      if (result.kind !== 'reply') return done(false);
      const counts = listItems(result.reply).map(toText);
      const wrong = elements.filter((_, index) => counts[index] !== '1');
      if (wrong.length > 0) this.#fail(`the receipts of ${wrong.join(', ')} are lost, or counted twice`);
      done(true);
    });
  }

  #readOrders(client: SimulatedClient, done: (succeeded: boolean) => void): void {
    client.read('smembers', [ORDERS], (result) => {
      if (result.kind !== 'reply') return done(false);
      const members = new Set(result.reply instanceof SetReply ? result.reply.members.map(toText) : []);
      const lost = [...this.#orders].filter((element) => !members.has(element));
      if (lost.length > 0) this.#fail(`the orders of ${lost.join(', ')} are lost`);
      done(true);
    });
  }

  #wakeSleepers(client: SimulatedClient, done: (succeeded: boolean) => void): void {
    client.write('rpush', [SLEEPERS, ...Array<string>(MAX_SLEEPERS).fill('wake')], (result) => {
      if (result.kind !== 'reply') return done(false);
      const deadlineMs = client.nowMs + WOKEN_WITHIN_MS;
      const check = (): void => {
        if (this.#sleepers === 0) done(true);
        else if (client.nowMs < deadlineMs) client.later(20, check);
        else this.#fail(`${this.#sleepers} clients still wait ${WOKEN_WITHIN_MS} ms after a push`);
      };
      check();
    });
  }

  #fail(problem: string): never {
    throw new SimulationViolation('queues', problem);
  }

  check(): void {
    // Checked during the run.
  }
}
