/** Runs the code of `quoin restore - --replace` over simulated connections, slowly enough for clients to meet each of its steps. */
import { bucketJson } from '../../src/api/http/routes/buckets.js';
import { QuoinError } from '../../src/base/errors.js';
import { restoreFile } from '../../src/cli/backup/restoring.js';
import { Commands } from '../../src/cli/clients/resp-commands.js';
import type { CliIo } from '../../src/cli/io.js';
import { ANONYMOUS_LOGIN } from '../../src/client/transport/login.js';
import type { CommandArgv } from '../../src/client/transport/resp-client.js';
import { parseErrorReply } from '../../src/client/transport/resp-errors.js';
import { RespError, type RespValue } from '../../src/client/transport/resp-reader.js';
import { SimulationViolation } from '../checkers/violation.js';
import { SimulatedConnection } from '../resp/connection.js';
import type { SlipWorld } from './world.js';

const MAX_PAUSE_MS = 100;
const COMMANDS_PER_PIPELINE = 8;

function isChecked([name, option]: CommandArgv): boolean {
  return String(name).startsWith('QUOIN.RESTORE') || (name === 'FLUSHDB' && option === 'RUN');
}

/** Reaches the bucket `default`. The connections of the base class are never opened. */
export class SlowCommands extends Commands {
  /** The restore is interrupted after this many further pipelines. */
  pipelinesLeft = Number.POSITIVE_INFINITY;
  /** When the last flush was acknowledged. It has replaced all earlier writes, as it was told to. */
  flushedAtMs = 0;
  readonly #world: SlipWorld;
  /** Every write of a run that the nodes check, including the one at which it was interrupted. */
  readonly #checkedWrites: CommandArgv[] = [];

  constructor(world: SlipWorld) {
    super({
      seeds: [{ ...ANONYMOUS_LOGIN, host: '127.0.0.1', port: 0 }],
      clusterId: undefined,
      timeoutMs: 15_000,
    });
    this.#world = world;
  }

  override in(): Commands {
    return this;
  }

  override read(...argv: CommandArgv): Promise<RespValue> {
    return this.#send([argv]);
  }

  override async write(...argv: CommandArgv): Promise<RespValue> {
    const reply = await this.#send([argv]);
    if (argv[0] === 'FLUSHDB') this.flushedAtMs = this.#world.cluster.nowMs;
    return reply;
  }

  override async writeIdempotent(commands: readonly CommandArgv[]): Promise<void> {
    for (let at = 0; at < commands.length; at += COMMANDS_PER_PIPELINE)
      await this.#send(commands.slice(at, at + COMMANDS_PER_PIPELINE));
  }

  /** Delivers all those writes once more, as a suspended restore does with what is in its socket. */
  async wake(): Promise<void> {
    if (this.#checkedWrites.length === 0) return;
    await this.#send(this.#checkedWrites.splice(0)).catch((error: unknown) => {
      if (!(error instanceof QuoinError && error.code === 'CONDITION_FAILED')) throw error;
    });
  }

  async #send(commands: readonly CommandArgv[]): Promise<RespValue> {
    const { cluster, random, nodes } = this.#world;
    this.#checkedWrites.push(...commands.filter(isChecked));
    await this.#world.sleep(random.between(0, MAX_PAUSE_MS));
    if (this.pipelinesLeft-- <= 0) throw new QuoinError('CLOSED', 'the restore is interrupted');
    const connection = new SimulatedConnection(cluster, random.pick(nodes), random);
    const [, ...replies] = await new Promise<readonly RespValue[]>((resolve) =>
      connection.send([['CLIENT', 'ERRORS', 'CODES'], ...commands], resolve),
    );
    connection.close();
    for (const reply of replies) if (reply instanceof RespError) throw parseErrorReply(reply);
    if (replies.length < commands.length) throw new QuoinError('OUTCOME_UNKNOWN', 'no reply has come');
    return replies.at(-1)!;
  }
}

function pipeIn(backup: Buffer): CliIo {
  const output = { write: () => true };
  const ignoreSignal = () => () => {};
  async function* read(): AsyncGenerator<Buffer> {
    yield await Promise.resolve(backup);
  }
  return {
    stdin: read(),
    stdout: output,
    stderr: output,
    environment: {},
    interactive: false,
    onStop: ignoreSignal,
    onHangUp: ignoreSignal,
  };
}

export async function runRestore(world: SlipWorld, backup: Buffer, commands: SlowCommands): Promise<void> {
  const { cluster, random } = world;
  const buckets = cluster.layout.buckets.map(bucketJson);
  const restoring = restoreFile('-', pipeIn(backup), {
    client: { map: {}, request: () => Promise.resolve({ buckets }) },
    commands,
    buckets: undefined,
    replaces: true,
    isQuiet: true,
    atMs: undefined,
    takesNearest: false,
    warn: (text) => cluster.report(new SimulationViolation('backups', `a restore warns: ${text}`)),
    monotonicMs: () => cluster.nowMs,
    drawBytes: (sizeBytes) => Buffer.from(random.hex(sizeBytes), 'hex'),
  });
  await world.complete('the restore', restoring);
}
