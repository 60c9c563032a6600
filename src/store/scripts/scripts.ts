/**
 * Runs scripts in the state machine of a group. What the commands of a script have written stays when the script ends with an error. One
 * that is ended by its limits has done nothing.
 *
 * Invariant: what a script does depends on its entry and the state alone.
 */

import { levelOf } from '../../base/levels.js';
import { ScriptEnded } from '../../script/call-stack.js';
import { type ScriptCall as EngineCall, ScriptEngine, ScriptFailure } from '../../script/engine.js';
import type { ScriptHost } from '../../script/library/redis.js';
import { LuaSyntaxError } from '../../script/parse.js';
import type { CommandDefinition, ExecutionContext } from '../command.js';
import { keyCount, keyIndex, shapeOf } from '../command-keys.js';
import { levelTooLow } from '../command-levels.js';
import { quoinEval } from '../commands/quoin-eval.js';
import { quoinExec } from '../commands/quoin-exec.js';
import { quoinFlushScripts } from '../commands/quoin-flush-scripts.js';
import { quoinLoadScript } from '../commands/quoin-load-script.js';
import { commandByName } from '../registry.js';
import { ErrorReply, type Reply } from '../reply.js';
import { parseTransaction } from '../transaction.js';
import { allOrNothing } from '../undo-list.js';
import { withMessages } from './published.js';
import {
  decodeCall,
  hashOfCall,
  reliesOnSource,
  type ScriptCall,
  sourceOfCall,
  withoutSource,
} from './script-call.js';
import { replyOf } from './script-replies.js';
import { ScriptRun } from './script-run.js';
import { hashOf, type ScriptSources } from './sources.js';

/** One for the process: scripts run one after the other, and compiled ones serve all groups. */
const ENGINE = new ScriptEngine();
const NO_SOURCE = Buffer.alloc(0);
const spend = (bytes: number): void => ENGINE.spendBytes(bytes);

export const NO_SCRIPT = ErrorReply.of('NO_SCRIPT', 'No matching script. Please use EVAL.');
/** Compiled scripts that this process keeps. */
export function preparedScripts(): number {
  return ENGINE.preparedCount;
}

/**
 * The answer to a script whose source its entry has left out, and which the group has forgotten since. It is for the group's replica
 * alone, which puts the command into the log again.
 */
export const SOURCE_FORGOTTEN = ErrorReply.of('NO_SCRIPT', 'the source of the script has been forgotten');

export class Scripts {
  readonly #sources: ScriptSources;
  /** The latest command in the log that has run a script, and the steps that further scripts of the same transaction have. */
  #present = { version: -1, steps: 0 };

  constructor(sources: ScriptSources) {
    this.#sources = sources;
  }

  knows(hash: string): boolean {
    return this.#sources.has(hash);
  }

  /** Notes the source that a command in the log brings, uses or removes. Called for each, whatever happens to it. */
  follow(definition: CommandDefinition, args: readonly Buffer[], version: number): void {
    if (definition === quoinEval) this.#sources.use(hashOfCall(args), sourceOfCall(args), version);
    else if (definition === quoinLoadScript) this.#sources.use(hashOf(args[0]!), args[0], version);
    else if (definition === quoinFlushScripts) this.#sources.flush(version);
    else if (definition === quoinExec) this.#followTransaction(args, version);
  }

  /** Clients send a source once, also inside MULTI, and only its hash from then on. */
  #followTransaction(args: readonly Buffer[], version: number): void {
    const transaction = args[1] && parseTransaction(args[1]);
    if (transaction === undefined || transaction instanceof ErrorReply) return;
    for (const command of transaction.commands)
      if (command.commandId === quoinEval.id) this.follow(quoinEval, command.args, version);
  }

  /** Does the command rely on a source that the group has forgotten? */
  lacksSourceOf(definition: CommandDefinition, args: readonly Buffer[]): boolean {
    return definition === quoinEval && reliesOnSource(args) && !this.knows(hashOfCall(args));
  }

  /** The arguments for the log, which need not carry a source that the group knows. */
  argumentsForLog(definition: CommandDefinition, args: readonly Buffer[]): readonly Buffer[] {
    if (definition !== quoinEval || sourceOfCall(args) === undefined) return args;
    return this.knows(hashOfCall(args)) ? withoutSource(args) : args;
  }

  run(context: ExecutionContext, args: readonly Buffer[], isReading: boolean): Reply {
    const call = decodeCall(args);
    const source = call.source ?? this.#sources.find(call.hash, context.keyspace.version);
    if (source === undefined) return NO_SCRIPT;
    const run = new ScriptRun(call, context, isReading, spend);
    const { keyspace } = context;
    const { version } = keyspace;
    const isInLog = !isReading && context.control !== undefined;
    const engineCall: EngineCall = {
      hash: call.hash,
      source,
      keys: call.keys,
      args: call.args,
      host: run,
      seed: context.seed ?? 0,
      ...(isInLog && version === this.#present.version ? { steps: this.#present.steps } : {}),
    };
    try {
      const reply = allOrNothing(keyspace, spend, () => this.#outcomeOf(engineCall));
      const { tooEarly } = run;
      const isTooEarly = tooEarly !== undefined && reply instanceof ErrorReply;
      return withMessages(isTooEarly ? levelTooLow(tooEarly, levelOf(context)) : reply, run.messages);
    } catch (error) {
      if (error instanceof ScriptEnded)
        return ErrorReply.of(
          'SCRIPT_LIMIT',
          'the script was ended because it does too much; it has changed nothing',
        );
      if (error instanceof LuaSyntaxError) return compileError(error);
      throw error;
    } finally {
      if (isInLog) this.#present = { version, steps: ENGINE.stepsLeft };
    }
  }

  #outcomeOf(call: EngineCall): Reply {
    try {
      return replyOf(ENGINE.run(call), ENGINE.protocol, spend);
    } catch (error) {
      if (error instanceof ScriptFailure) return new ErrorReply('WRONG_ARGUMENTS', oneLine(error.message));
      throw error;
    }
  }
}

function oneLine(text: string): string {
  return Buffer.from(text, 'latin1')
    .toString('utf8')
    .replace(/[\r\n]/g, ' ');
}

function compileError({ message }: LuaSyntaxError): ErrorReply {
  return ErrorReply.of('WRONG_ARGUMENTS', `Error compiling script (new function): ${oneLine(message)}`);
}

/** A script without declared keys has come to its first command with keys. */
class FirstKeyFound extends Error {
  readonly key: Buffer;

  constructor(key: Buffer) {
    super('the first key is found');
    this.key = key;
  }
}

/** Ends a script at its first command with keys. */
const FIRST_KEY: ScriptHost = {
  call([name, ...args]) {
    const definition = commandByName(name!.toString('latin1').toLowerCase());
    const shape = definition && shapeOf(definition, args);
    if (shape === undefined || definition?.scope !== 'keys' || keyCount(shape, args.length) === 0)
      return false;
    throw new FirstKeyFound(args[keyIndex(shape, 0)]!);
  },
  allows: () => true,
};

/**
 * The first key that a script uses which declares none, so that it can run in the slot of this key. Undefined: it uses none, or its
 * source is not known here.
 */
export function firstKeyOf({ hash, source, args }: Omit<ScriptCall, 'routingKey'>): Buffer | undefined {
  if (source === undefined && !ENGINE.isPrepared(hash)) return undefined;
  try {
    ENGINE.run({ hash, source: source ?? NO_SOURCE, keys: [], args, host: FIRST_KEY, seed: 0 });
  } catch (error) {
    if (error instanceof FirstKeyFound) return error.key;
    // It fails in the same way where it runs.
  }
  return undefined;
}

/** Why a source cannot be loaded; undefined: it can. */
export function checkSource(hash: string, source: Buffer): ErrorReply | undefined {
  try {
    ENGINE.prepare(hash, source);
    return undefined;
  } catch (error) {
    if (error instanceof LuaSyntaxError) return compileError(error);
    throw error;
  }
}
