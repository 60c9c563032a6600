/**
 * Pipelines of reads and writes over Redis connections. Each client has its own keys, so every reply is known: a read sees all
 * earlier writes of its connection and no later one, also when they are transactions or scripts. Some pipelines use a counter that
 * all clients share instead, which must never go back within a pipeline.
 *
 * After a write without a successful reply the state of its key is unknown, so the client continues with new keys.
 */
import { isDeepStrictEqual } from 'node:util';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedClient } from '../client.js';
import type { SeededRandom } from '../env/random.js';
import { formatBriefly, isSuccess, type RespClients, type TextReply, toItems } from '../resp/clients.js';
import { type ModelledCommand, PipelineModel } from './pipeline-model.js';
import type { FinalRead, Workload } from './workload.js';

/** The hash tag of all keys of this workload. */
export const PIPELINE_TAG = '{pipelines}';

const SCRIPT = 'return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))';

const COUNTER = `${PIPELINE_TAG}counter`;
const EXPIRING = `${PIPELINE_TAG}expiring`;
/** All except the first return the counter. A read that meets the expired key takes the log. */
const COUNTER_COMMANDS = [
  ['SET', EXPIRING, '1', 'PX', '10'],
  ['INCR', COUNTER],
  ['GET', COUNTER],
  ['GET', COUNTER],
  ['MGET', COUNTER, EXPIRING],
  ['MGET', COUNTER, EXPIRING],
  ['EVAL_RO', SCRIPT, '1', COUNTER, 'GET'],
];

type SentCommand = Omit<ModelledCommand, 'argv'> & { readonly argv: readonly string[] };

/** Sends some commands as a transaction or a script, which take other paths through the connection. */
function wrap(command: ModelledCommand, random: SeededRandom): SentCommand[] {
  const { argv, isWrite, allowed } = command;
  const [name, key, ...args] = argv;
  if (random.chance(0.85)) return [command];
  // A script that names a read command skips the log.
  const script = isWrite ? SCRIPT : `return redis.call('${name}', KEYS[1], unpack(ARGV, 2))`;
  if (random.chance(0.5)) return [{ ...command, argv: ['EVAL', script, '1', key, name, ...args] }];
  return [
    { argv: ['MULTI'], isWrite: true, allowed: ['OK'] },
    { argv, isWrite, allowed: ['QUEUED'] },
    { argv: ['EXEC'], isWrite, allowed: allowed.map((reply) => [reply]) },
  ];
}

export class PipelineWorkload implements Workload {
  readonly name = 'pipelines';
  operations = 0;
  readonly counters = { checkedPipelines: 0 };
  readonly #connections: RespClients;
  readonly #isExact: boolean;
  readonly #models = new Map<SimulatedClient, PipelineModel>();

  /** `isExact`: whether every read must see all acknowledged writes. */
  constructor(connections: RespClients, isExact: boolean) {
    this.#connections = connections;
    this.#isExact = isExact;
  }

  operate(client: SimulatedClient, done: () => void): void {
    this.operations++;
    const { random } = client;
    if (this.#isExact && random.chance(0.4)) {
      this.#useCounter(client, done);
      return;
    }
    const model =
      this.#models.get(client) ??
      new PipelineModel(`${PIPELINE_TAG}${this.operations}`, random, this.#isExact);
    this.#models.set(client, model);
    const drawn = Array.from({ length: random.pick([1, 1, 2, 3, 8]) }, () => model.draw()).flat();
    const commands = this.#isExact ? drawn.flatMap((command) => wrap(command, random)) : drawn;
    this.#connections.send(
      client,
      commands.map(({ argv }) => argv),
      (replies) => {
        if (this.#verify(commands, replies)) this.counters.checkedPipelines++;
        else this.#models.delete(client);
        done();
      },
    );
  }

  #useCounter(client: SimulatedClient, done: () => void): void {
    const { random } = client;
    const commands = Array.from({ length: 2 + random.integer(4) }, () => random.pick(COUNTER_COMMANDS));
    this.#connections.send(client, commands, (replies) => {
      const counts = replies.flatMap((reply) =>
        isSuccess(reply) && reply !== 'OK' ? [Number(toItems(reply)[0])] : [],
      );
      if (counts.some((count, index) => count < (counts[index - 1] ?? 0)))
        throw new SimulationViolation(
          this.name,
          `the counter goes back: ${formatBriefly(commands)} got ${formatBriefly(replies)}`,
        );
      done();
    });
  }

  /** Checks the replies up to the first write that did not succeed. Returns whether all writes did. */
  #verify(commands: readonly SentCommand[], replies: readonly TextReply[]): boolean {
    return commands.every(({ isWrite, allowed }, index) => {
      const reply = replies[index];
      if (!isSuccess(reply)) return !isWrite;
      if (allowed.some((correct) => isDeepStrictEqual(correct, reply))) return true;
      const sent = formatBriefly(commands.map(({ argv }) => argv));
      throw new SimulationViolation(
        this.name,
        `command ${index + 1} got ${formatBriefly(reply)} instead of one of ${formatBriefly(allowed)}: ${sent} got ${formatBriefly(replies)}`,
      );
    });
  }

  finalReads(): readonly FinalRead[] {
    return [];
  }

  check(): void {
    // Each reply is checked when it arrives.
  }
}
