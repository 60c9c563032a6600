/** EXEC: see `api/resp/session/transaction.ts`. */

import {
  findFirstKey,
  keyCount,
  keyIndex,
  NO_KEYS,
  resolveKeyShape,
  SEVERAL_SLOTS,
} from '../../../../commands/command-keys.js';
import { quoinRemoveAll } from '../../../../commands/internal/buckets/quoin-remove-all.js';
import { quoinExecRo } from '../../../../commands/internal/scripts/quoin-exec-ro.js';
import { encodeTransaction } from '../../../../commands/internal/transaction.js';
import { commandByName } from '../../../../commands/registry.js';
import { EMPTY } from '../../../../keyspace/arguments.js';
import { ErrorReply, type Reply } from '../../../../keyspace/reply.js';
import { isBounded } from '../../../../store/expiry/retention.js';
import type { ServerState } from '../../server-state.js';
import { ExecutionPlan } from '../../session/execution-plan.js';
import { redirectForKey } from '../../session/routing.js';
import type { ClientSession } from '../../session/session.js';
import { commonSlot, type QueuedCall } from '../../session/transaction.js';
import { CROSS_SLOT, invalidArgument, notSupported } from '../../wire/messages.js';
import {
  type CommandOutcome,
  type ConnectionCommand,
  KEYLESS,
  type StoreCall,
  SUBMITTED,
} from '../connection-command.js';
import { maySendAsRead } from '../implicit-reads.js';

/** Other commands of the connection, such as PUBLISH, rely on the order that their transaction has as a write. */
const WITHOUT_EFFECT: ReadonlySet<string> = new Set(['echo', 'ping', 'time']);

const WITHOUT_MULTI = invalidArgument('EXEC without MULTI');
const ABORTED = new ErrorReply(
  'WRONG_ARGUMENTS',
  'EXECABORT Transaction discarded because of previous errors.',
);

function flushes({ nested }: ExecutionPlan): boolean {
  return nested.some(({ definition }) => definition === quoinRemoveAll);
}

function isPlainRead({ entry: { data, name } }: QueuedCall, { bucket }: ClientSession): boolean {
  if (data === undefined) return WITHOUT_EFFECT.has(name);
  // A read counts as a use of all its keys, and TTL and its relatives must not keep a key from being evicted.
  return !data.isWrite && !(data.peeks === true && isBounded(bucket.retention));
}

/** Converts the arguments of `quoin.exec` to those of `quoin.exec-ro`. */
function toReadArguments({ nested }: ExecutionPlan, encoded: readonly Buffer[]): readonly Buffer[] {
  const keys: Buffer[] = [];
  for (const { definition, args } of nested) {
    const shape = resolveKeyShape(definition, args);
    for (let n = 0; n < keyCount(shape, args.length); n++) keys.push(args[keyIndex(shape, n)]!);
  }
  return keys.length === 0 ? encoded : [...keys, encoded[1]!];
}

/** Submits the transaction once the commands that precede it have been answered. The connection reads nothing meanwhile. */
async function submitLater(
  client: ClientSession,
  { definition, args }: StoreCall,
  plan: ExecutionPlan,
): Promise<Reply> {
  await Promise.all(plan.preceding);
  const reply = client.link.request(definition, args);
  client.tracking?.submitted(client.bucket, definition, args);
  if (flushes(plan)) client.tracking?.invalidate(undefined);
  return plan.transform(await reply);
}

function execute(client: ClientSession, _args: readonly Buffer[], server: ServerState): CommandOutcome {
  const { transaction } = client;
  if (transaction === undefined) return WITHOUT_MULTI;
  const watched = client.watched.all();
  const slot = commonSlot(transaction.slot, client.watched.slot);
  client.endTransaction();
  if (transaction.failed) return ABORTED;
  if (slot === SEVERAL_SLOTS) return CROSS_SLOT;

  const plan = new ExecutionPlan(client, server, transaction, watched);
  const keys = plan.nested.map(({ definition, args }) => findFirstKey(definition, args));
  // Any key will do for commands without one: OBJECT HELP runs in any group, and DBSIZE only where all keys share a slot.
  const anyKey = plan.nested.length > 0 ? EMPTY : undefined;
  const routingKey = keys.find((key) => key !== undefined) ?? watched[0]?.key ?? anyKey;
  // The store is not needed: all commands run here or have been refused.
  if (routingKey === undefined) return plan.transform([]);
  const redirect = slot === NO_KEYS ? undefined : redirectForKey(client, routingKey, false, server);
  if (redirect !== undefined) return redirect;
  const definition = commandByName('quoin.exec');
  if (definition === undefined) return notSupported('this node carries out no transactions');
  const bucketId = client.bucket.id;
  const commands = plan.nested.map((command) => ({ bucketId, ...command }));
  for (const { definition: nested, args } of plan.nested) {
    if (nested.isWrite) client.lastWrittenKey = findFirstKey(nested, args);
  }
  const encoded = encodeTransaction(routingKey, watched, commands);
  if (plan.preceding.length > 0) return submitLater(client, { definition, args: encoded }, plan);
  const onlyReads = watched.length === 0 && transaction.queued.every((call) => isPlainRead(call, client));
  const readArgs = onlyReads ? toReadArguments(plan, encoded) : undefined;
  if (readArgs !== undefined && maySendAsRead(client, readArgs))
    client.link.submit(client.lastCommand, quoinExecRo, readArgs, plan);
  else client.link.submit(client.lastCommand, definition, encoded, plan);
  if (flushes(plan)) client.tracking?.invalidate(undefined);
  return SUBMITTED;
}

export const exec: ConnectionCommand = {
  ...KEYLESS,
  name: 'exec',
  arity: 1,
  flags: ['noscript', 'loading', 'stale'],
  category: 'transactions',
  since: '1.2.0',
  summary: 'Executes the queued commands of a transaction atomically.',
  syntax: '',
  complexity: 'What the commands of the transaction cost',
  inTransaction: 'immediate',
  run: execute,
};
