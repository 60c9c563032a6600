/**
 * Runs scripts in the state machine of a group. The writes of a script are kept if it ends with an error. A script that exceeds
 * its limits is rolled back.
 *
 * Invariant: without a time limit, what a script does depends only on its log entry and the state.
 */

import { getLevel } from '../../base/levels.js';
import { keyCount, keyIndex, resolveKeyShape } from '../../commands/command-keys.js';
import { levelTooLow } from '../../commands/command-levels.js';
import type { CommandDefinition, ExecutionContext, ScriptRunner } from '../../commands/definition.js';
import { quoinEval } from '../../commands/internal/scripts/quoin-eval.js';
import { quoinEvalRo } from '../../commands/internal/scripts/quoin-eval-ro.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { quoinFlushScripts } from '../../commands/internal/scripts/quoin-flush-scripts.js';
import { quoinLoadScript } from '../../commands/internal/scripts/quoin-load-script.js';
import {
  decodeCall,
  getCallHash,
  getCallSource,
  isCallImplicitRead,
  reliesOnSource,
  type ScriptCall,
  withoutSource,
} from '../../commands/internal/scripts/script-call.js';
import { computeScriptHash, type ScriptSources } from '../../commands/internal/scripts/sources.js';
import { parseTransaction } from '../../commands/internal/transaction.js';
import { commandByName } from '../../commands/registry.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { allOrNothing } from '../../keyspace/undo-list.js';
import { type ScriptInvocation as EngineCall, ScriptEngine, ScriptFailure } from '../../lua/engine.js';
import type { ScriptHost } from '../../lua/library/redis.js';
import { type Budget, FULL_BUDGET, MAX_STEPS, ScriptEnded, type TimeLimit } from '../../lua/meter.js';
import { LuaSyntaxError } from '../../lua/parse.js';
import { deriveSeed } from '../../types/picks.js';
import { withMessages } from './published.js';
import type { ScriptNode } from './script-node.js';
import { toReply, toSingleLine } from './script-replies.js';
import { ScriptRun } from './script-run.js';
import { parseShebang } from './shebang.js';

/** One engine for the process: scripts run one at a time, and compiled scripts are shared by all groups. */
let engine = new ScriptEngine();
const NO_SOURCE = Buffer.alloc(0);
const spend = (bytes: number): void => engine.meter.spendBytes(bytes);
/** A step takes about as long as this much work (`lua/meter.ts`). */
const WORK_PER_STEP = 4;

export const NO_SCRIPT = ErrorReply.of('NO_SCRIPT', 'No matching script. Please use EVAL.');
const WRITE_FLAG = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'Can not execute a script with write flag using *_ro command.',
);
const NO_CLUSTER = ErrorReply.of(
  'WRONG_ARGUMENTS',
  "Can not run script on cluster, 'no-cluster' flag is set.",
);

/** Returns the number of compiled scripts that this process caches. */
export function preparedScripts(): number {
  return engine.preparedCount;
}

/**
 * The reply to a script whose log entry omits the source, if the group has since forgotten that source. It never reaches the
 * client: the replica proposes the command again.
 */
export const SOURCE_FORGOTTEN = ErrorReply.of('NO_SCRIPT', 'the source of the script has been forgotten');

/** Returns whether a script, or the transaction that it is part of, was ended for exceeding its limits. */
export function wasEnded(reply: Reply): boolean {
  return reply instanceof ErrorReply && reply.code === 'SCRIPT_LIMIT';
}

export class Scripts implements ScriptRunner {
  /** While this is set, scripts are limited by time and memory instead of counted steps. It must not be set for a replay. */
  timeLimit: TimeLimit | undefined;
  /** The node that has this state machine. Only timed runs and single read-only scripts see it. */
  node: ScriptNode | undefined;
  /** Set by each script that calls a command that may need more space. */
  mayGrow = false;
  readonly #sources: ScriptSources;
  /** The remaining budget of the running transaction's scripts. It is undefined outside of a transaction, and in a timed run. */
  #transactionBudget: Budget | undefined;

  constructor(sources: ScriptSources) {
    this.#sources = sources;
  }

  /** Replaces the engine after a run was interrupted from outside, which skips its `finally` blocks. */
  resetEngine(): void {
    engine = new ScriptEngine();
  }

  knows(hash: string): boolean {
    return this.#sources.has(hash);
  }

  /** Returns whether a call of `quoin.eval-ro` needs an entry, because the client expects the group to keep its source. */
  mustLogUse(args: readonly Buffer[]): boolean {
    return isCallImplicitRead(args) && !this.#sources.isRetained(getCallHash(args));
  }

  /**
   * Updates the known sources for a log command that carries, uses or flushes one. It is called for every command, whatever its
   * outcome. An implicit read gets here only in a trial, whose effects carry the use.
   */
  follow(definition: CommandDefinition, args: readonly Buffer[], version: number): void {
    if (definition === quoinEval || (definition === quoinEvalRo && isCallImplicitRead(args)))
      this.#sources.use(getCallHash(args), getCallSource(args), version);
    else if (definition === quoinLoadScript) this.#sources.use(computeScriptHash(args[0]!), args[0], version);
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

  /** Returns whether the command relies on a source that the group has forgotten. */
  isSourceMissing(definition: CommandDefinition, args: readonly Buffer[]): boolean {
    return definition === quoinEval && reliesOnSource(args) && !this.knows(getCallHash(args));
  }

  /** The arguments for the log, which need not carry a source that the group knows. */
  argumentsForLog(definition: CommandDefinition, args: readonly Buffer[]): readonly Buffer[] {
    if (definition !== quoinEval || getCallSource(args) === undefined) return args;
    return this.knows(getCallHash(args)) ? withoutSource(args) : args;
  }

  /** Runs the commands of a transaction, whose scripts share one budget. */
  shareBudget<Result>(run: () => Result): Result {
    if (this.timeLimit !== undefined) return run();
    this.#transactionBudget = FULL_BUDGET;
    try {
      return run();
    } finally {
      this.#transactionBudget = undefined;
    }
  }

  run(context: ExecutionContext, args: readonly Buffer[], isReading: boolean): Reply {
    const call = decodeCall(args);
    const source = call.source ?? this.#sources.find(call.hash, context.keyspace.version);
    if (source === undefined) return NO_SCRIPT;
    const { keyspace } = context;
    const { timeLimit } = this;
    const level = getLevel(context);
    const flags = parseShebang(source, level);
    if (flags instanceof ErrorReply) return flags;
    const isReadOnly = flags?.has('no-writes') === true;
    const { isImplicitRead = false } = call;
    if (isReading && !isImplicitRead && flags !== undefined && !isReadOnly) return WRITE_FLAG;
    if (flags?.has('no-cluster') === true && keyspace.keyMapping?.areTogether !== true) return NO_CLUSTER;
    const shared = this.#transactionBudget;
    // What a script learns from its node must not affect what other replicas compute.
    const seesNode = timeLimit !== undefined || (isReading && shared === undefined);
    const run = new ScriptRun(
      call,
      context,
      isReading || isReadOnly,
      spend,
      seesNode ? this.node : undefined,
    );
    const before = shared ?? FULL_BUDGET;
    // At level 1, each read-only script of a transaction gets the full step budget. Its steps also count as work, which bounds
    // their sum.
    const budget = isReading ? { steps: MAX_STEPS, work: before.work } : before;
    const { hash, keys } = call;
    const engineCall = {
      hash,
      source,
      keys,
      args: call.args,
      host: run,
      // The seeds of reads repeat on other replicas and after a restart, which those of EVAL must not.
      seed: isImplicitRead ? deriveSeed(context.nowMs, context.seed ?? 0) : (context.seed ?? 0),
      level,
      budget,
      timeLimit,
    };
    let left = before;
    try {
      if (timeLimit?.isExpired() === true) throw new ScriptEnded('it runs too long');
      if (isReading && before.work < 0) throw new ScriptEnded('it does too much');
      engine.prepare(hash, source, level);
      try {
        const reply = allOrNothing(keyspace, spend, () => runToReply(engineCall));
        const { tooEarly } = run;
        const isTooEarly = tooEarly !== undefined && reply instanceof ErrorReply;
        return withMessages(isTooEarly ? levelTooLow(tooEarly, level) : reply, run.messages);
      } finally {
        this.mayGrow ||= run.mayGrow;
        left = engine.budgetLeft;
        if (isReading)
          left = { steps: before.steps, work: left.work - WORK_PER_STEP * (MAX_STEPS - left.steps) };
      }
    } catch (error) {
      if (error instanceof ScriptEnded)
        return ErrorReply.of(
          'SCRIPT_LIMIT',
          `the script was ended because ${error.message}; it has changed nothing`,
        );
      if (error instanceof LuaSyntaxError) return compileError(error);
      throw error;
    } finally {
      if (shared !== undefined) this.#transactionBudget = left;
    }
  }
}

function runToReply(call: EngineCall): Reply {
  try {
    return engine.run(call, (value, protocol) => toReply(value, protocol, engine.meter));
  } catch (error) {
    if (error instanceof ScriptFailure) return new ErrorReply('WRONG_ARGUMENTS', toSingleLine(error.message));
    throw error;
  }
}

function compileError({ message }: LuaSyntaxError): ErrorReply {
  return ErrorReply.of('WRONG_ARGUMENTS', `Error compiling script (new function): ${toSingleLine(message)}`);
}

/** Thrown when a script without declared keys reaches its first command with keys. */
class FirstKeyFound extends Error {
  readonly key: Buffer;

  constructor(key: Buffer) {
    super('the first key is found');
    this.key = key;
  }
}

/** The search for the first key runs on the node that the client is connected to, and must not stall it. */
const PROBE_BUDGET = { steps: MAX_STEPS, work: 10 * MAX_STEPS };

/** Ends a script at its first command with keys. */
const FIRST_KEY: ScriptHost = {
  call({ name, args }) {
    if (name === 'memory' && args[1] !== undefined) throw new FirstKeyFound(args[1]);
    const definition = commandByName(name);
    const shape = definition && resolveKeyShape(definition, args);
    if (shape === undefined || definition?.scope !== 'keys' || keyCount(shape, args.length) === 0)
      return false;
    throw new FirstKeyFound(args[keyIndex(shape, 0)]!);
  },
  allows: () => true,
};

/**
 * Returns the first key used by a script that declares none, so that it can run in that key's slot. Returns undefined if it uses
 * no key, or if its source is not known here.
 */
export function findFirstScriptKey(
  { hash, source, args }: Pick<ScriptCall, 'hash' | 'source' | 'args'>,
  level: number,
): Buffer | undefined {
  if (source === undefined && engine.findPrepared(hash, level) === undefined) return undefined;
  try {
    engine.run(
      {
        hash,
        source: source ?? NO_SOURCE,
        keys: [],
        args,
        host: FIRST_KEY,
        seed: 0,
        level,
        budget: PROBE_BUDGET,
        timeLimit: undefined,
      },
      () => undefined,
    );
  } catch (error) {
    if (error instanceof FirstKeyFound) return error.key;
    // Other errors are ignored: the script will fail in the same way in its real run.
  }
  return undefined;
}

/** Returns the error that prevents a source from being loaded, if there is one. */
export function checkSource(hash: string, source: Buffer, level: number): ErrorReply | undefined {
  const flags = parseShebang(source, level);
  if (flags instanceof ErrorReply) return flags;
  try {
    engine.prepare(hash, source, level);
    return undefined;
  } catch (error) {
    if (error instanceof LuaSyntaxError) return compileError(error);
    throw error;
  }
}

/** Returns whether no run of a script can write or publish. It is false for a script that this process has not compiled. */
export function isReadOnlyScript(hash: string, level: number): boolean {
  const script = engine.findPrepared(hash, level);
  if (script === undefined) return false;
  if (script.commands?.every((name) => commandByName(name)?.isWrite === false) === true) return true;
  const flags = parseShebang(script.shebang, level);
  return !(flags instanceof ErrorReply) && flags?.has('no-writes') === true;
}
