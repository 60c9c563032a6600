/** Which keys a request of the store reads or writes, those in transactions and scripts included. */

import { keyCount, keyIndex, resolveKeyShape } from '../../commands/command-keys.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { quoinAtomic } from '../../commands/internal/quoin-atomic.js';
import { quoinEval } from '../../commands/internal/scripts/quoin-eval.js';
import { quoinEvalRo } from '../../commands/internal/scripts/quoin-eval-ro.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { decodeCall } from '../../commands/internal/scripts/script-call.js';
import { parseTransaction } from '../../commands/internal/transaction.js';
import { commandById } from '../../commands/registry.js';
import { ErrorReply } from '../../keyspace/reply.js';

export interface TouchedKey {
  /** As latin-1 text. */
  readonly key: string;
  readonly isWritten: boolean;
  /** The value that the key is certain to have if the request succeeds, or undefined if that is not easy to determine. */
  readonly value: Buffer | undefined;
}

export function* touchedKeys(definition: CommandDefinition, args: readonly Buffer[]): Iterable<TouchedKey> {
  const { name, isWrite } = definition;
  if (definition === quoinExec) {
    const transaction = parseTransaction(args[1]!);
    if (transaction instanceof ErrorReply) return;
    for (const { commandId, args: queuedArgs } of transaction.commands) {
      const queued = commandById(commandId);
      // `quoin.atomic` names a key only to be routed.
      if (queued === undefined || queued === quoinAtomic) continue;
      // A later command may write the same key.
      for (const touched of touchedKeys(queued, queuedArgs)) yield { ...touched, value: undefined };
    }
    return;
  }
  if (definition === quoinEval || definition === quoinEvalRo) {
    for (const key of decodeCall(args).keys)
      yield { key: key.toString('latin1'), isWritten: isWrite, value: undefined };
    return;
  }
  const shape = resolveKeyShape(definition, args);
  for (let n = 0; n < keyCount(shape, args.length); n++) {
    const key = args[keyIndex(shape, n)]!.toString('latin1');
    // With options SET may write nothing.
    yield { key, isWritten: isWrite, value: name === 'set' && args.length === 2 ? args[1] : undefined };
  }
}
