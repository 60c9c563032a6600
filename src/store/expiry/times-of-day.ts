/**
 * Converts wall-clock times in commands and replies (EXPIREAT, SET ... PXAT, PEXPIRETIME). Clients refer to the wall clock of the
 * node that they talk to, but keys expire by a clock that wall-clock changes do not affect (`protocol/time`,
 * `replication/log/replica/time/log-time.ts`). The node that executes a command converts its times to that clock once, and converts the times
 * in the reply back. Nothing is changed while both clocks agree.
 *
 * Redis's rules for the arguments still apply: invalid arguments are not converted, and times in the past stay in the past.
 */

import type { CommandDefinition, TranslatedCommand } from '../../commands/definition.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { quoinExecRo } from '../../commands/internal/scripts/quoin-exec-ro.js';
import {
  encodeTransaction,
  parseTransaction,
  type TransactionCommand,
} from '../../commands/internal/transaction.js';
import { commandById } from '../../commands/registry.js';
import { unpackOutermost, unpackReply } from '../../keyspace/packed-replies.js';
import { ErrorReply, isArrayReply } from '../../keyspace/reply.js';

/** Clocks with a smaller difference count as equal: then times are returned as they were given. */
const TOLERANCE_MS = 100;

/** How far one clock is ahead of another one; constant as long as the difference changes little. */
export class ClockDifference {
  #aheadMs = 0;

  of(measuredMs: number): number {
    if (Math.abs(measuredMs - this.#aheadMs) >= TOLERANCE_MS)
      this.#aheadMs = Math.abs(measuredMs) < TOLERANCE_MS ? 0 : measuredMs;
    return this.#aheadMs;
  }
}

/** Returns whether the command or its reply may contain a wall-clock time. Called for each request. */
export function concernsTimes(definition: CommandDefinition, args: readonly Buffer[]): boolean {
  if (definition.onOtherClock === undefined) return isTransaction(definition);
  return args.length >= (definition.timedFromArguments ?? 0);
}

/**
 * Translates the command for a clock that is `aheadMs` ahead. Returns undefined if nothing changes, because the command has no
 * time or the clocks agree.
 */
export function translateTimes(
  definition: CommandDefinition,
  args: readonly Buffer[],
  aheadMs: number,
): TranslatedCommand | undefined {
  if (aheadMs === 0) return undefined;
  if (definition.onOtherClock !== undefined) return definition.onOtherClock(args, aheadMs);
  return isTransaction(definition) ? translateTransaction(definition, args, aheadMs) : undefined;
}

function isTransaction(definition: CommandDefinition): boolean {
  return definition === quoinExec || definition === quoinExecRo;
}

function translateTransaction(
  outer: CommandDefinition,
  args: readonly Buffer[],
  aheadMs: number,
): TranslatedCommand | undefined {
  const transaction = parseTransaction(args.at(-1)!);
  if (transaction instanceof ErrorReply) return undefined;
  const translations: (TranslatedCommand | undefined)[] = [];
  const commands: TransactionCommand[] = [];
  for (const { bucketId, commandId, args: commandArgs } of transaction.commands) {
    const definition = commandById(commandId);
    if (definition === undefined) return undefined;
    const translated = definition.onOtherClock?.(commandArgs, aheadMs);
    translations.push(translated);
    commands.push({
      bucketId,
      definition: translated?.definition ?? definition,
      args: translated?.args ?? commandArgs,
    });
  }
  if (translations.every((translated) => translated === undefined)) return undefined;
  const [, encoded] = encodeTransaction(args[0]!, transaction.watched, commands, transaction.fencingToken);
  return {
    definition: outer,
    args: [...args.slice(0, -1), encoded!],
    restore: (reply) => {
      const replies = unpackOutermost(reply);
      if (!isArrayReply(replies)) return replies;
      return replies.map((part, position) => translations[position]?.restore?.(unpackReply(part)) ?? part);
    },
  };
}
