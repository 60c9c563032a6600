/**
 * EVAL, EVALSHA, and EVAL_RO, EVALSHA_RO for scripts that write nothing. The script runs in the state machine of its keys' group.
 *
 * A source with an error is refused here, so that no log gets it.
 */
import { getKeyMapping } from '../../../../base/key-mapping.js';
import { LIMITS } from '../../../../base/limits.js';
import { computeCommandSlot, type KeyShape, SEVERAL_SLOTS } from '../../../../commands/command-keys.js';
import { quoinEval } from '../../../../commands/internal/scripts/quoin-eval.js';
import { quoinEvalRo } from '../../../../commands/internal/scripts/quoin-eval-ro.js';
import { encodeCall } from '../../../../commands/internal/scripts/script-call.js';
import { computeScriptHash } from '../../../../commands/internal/scripts/sources.js';
import { NOT_AN_INTEGER } from '../../../../keyspace/arguments.js';
import { getReplication } from '../../../../keyspace/replication-kinds/index.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import {
  checkSource,
  findFirstScriptKey,
  isReadOnlyScript,
  NO_SCRIPT,
} from '../../../../store/scripts/scripts.js';
import type { ServerState } from '../../server-state.js';
import { checkKeys } from '../../session/routing.js';
import { ScriptMessages } from '../../session/script-messages.js';
import type { ClientSession } from '../../session/session.js';
import { lower, parseIntegerArg } from '../../wire/args.js';
import { CROSS_SLOT, invalidArgument, notSupported } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS, type StoreCall, SUBMITTED } from '../connection-command.js';
import { maySendAsRead } from '../implicit-reads.js';

const HASH = /^[0-9a-f]{40}$/;
/** The number of arguments before the keys: the script and the key count. */
const ARGS_BEFORE_KEYS = 2;

/** Returns an error if scripts cannot run in the client's bucket, otherwise undefined. */
export function checkBucketSupportsScripts({ bucket }: ClientSession): ErrorReply | undefined {
  if (getReplication(bucket).linearizable) return undefined;
  return notSupported(
    `bucket '${bucket.name}' of ${bucket.replication} replication runs no scripts: its replicas accept writes side by side, and a script needs the latest values; use a bucket of raft replication`,
  );
}

/** Returns an error if the script is too large or does not compile, otherwise undefined. */
export function checkScriptSource(hash: string, source: Buffer, level: number): ErrorReply | undefined {
  if (source.length > LIMITS.maxScriptBytes)
    return ErrorReply.of(
      'REQUEST_TOO_LARGE',
      `a script has at most ${LIMITS.maxScriptBytes} bytes; pass data as arguments`,
    );
  return checkSource(hash, source, level);
}

function getKeyShape(args: readonly Buffer[]): KeyShape {
  const count = parseIntegerArg(args[1]) ?? 0;
  if (count <= 0 || count > args.length - ARGS_BEFORE_KEYS) return KEYLESS;
  return { firstKey: 3, lastKey: ARGS_BEFORE_KEYS + count, keyStep: 1 };
}

interface CallForm {
  readonly isHash: boolean;
  readonly isReading: boolean;
  /** Whether a script that cannot write is sent as a read, although the command would allow writes. */
  readonly prefersRead?: boolean;
}

function toStore(
  client: ClientSession,
  args: readonly Buffer[],
  sharedKey: Buffer | undefined,
  server: ServerState,
  { isHash, isReading, prefersRead = false }: CallForm,
): StoreCall | ErrorReply {
  const level = server.node.status.level.inUse;
  const count = parseIntegerArg(args[1]);
  if (count === undefined) return NOT_AN_INTEGER;
  if (count > args.length - ARGS_BEFORE_KEYS)
    return invalidArgument("Number of keys can't be greater than number of args");
  if (count < 0) return invalidArgument("Number of keys can't be negative");
  const rejection = checkBucketSupportsScripts(client);
  if (rejection !== undefined) return rejection;
  if (computeCommandSlot(getKeyMapping(client.bucket), getKeyShape(args), args) === SEVERAL_SLOTS)
    return CROSS_SLOT;
  const hash = isHash ? lower(args[0]) : computeScriptHash(args[0]!);
  if (!HASH.test(hash)) return NO_SCRIPT;
  const source = isHash ? undefined : args[0]!;
  const wrong = source === undefined ? undefined : checkScriptSource(hash, source, level);
  if (wrong !== undefined) return wrong;
  const keys = args.slice(ARGS_BEFORE_KEYS, ARGS_BEFORE_KEYS + count);
  const scriptArgs = args.slice(ARGS_BEFORE_KEYS + count);
  const rights = client.account.rights.forScripts(client.bucket.name);
  // A script without keys can run anywhere, so it is routed by its hash.
  const routingKey =
    keys[0] ??
    sharedKey ??
    findFirstScriptKey({ hash, source, args: scriptArgs }, level) ??
    Buffer.from(hash);
  const isImplicitRead = prefersRead && isReadOnlyScript(hash, level);
  const call = encodeCall({ routingKey, hash, source, keys, args: scriptArgs, rights, isImplicitRead });
  return { definition: isReading || isImplicitRead ? quoinEvalRo : quoinEval, args: call };
}

function evalLike(name: string, since: string, summary: string): ConnectionCommand {
  const isReading = name.endsWith('_ro');
  const isHash = name.startsWith('evalsha');
  const nameBytes = Buffer.from(name);
  return {
    ...KEYLESS,
    name,
    arity: -3,
    flags: [
      ...(isReading ? (['readonly'] as const) : []),
      'noscript',
      'stale',
      'skip_monitor',
      'movablekeys',
    ],
    category: 'scripting',
    since,
    summary,
    syntax: `${isHash ? 'sha1' : 'script'} numkeys [key [key ...]] [arg [arg ...]]`,
    complexity: 'What the script does',
    inTransaction: 'queued',
    getKeyShape,
    toStore: (client, args, sharedKey, server) =>
      toStore(client, args, sharedKey, server, { isHash, isReading }),
    run(client, args, server) {
      const rejection = checkKeys(client, server.table.byName(nameBytes)!, args, server);
      if (rejection !== undefined) return rejection;
      const prefersRead = !isReading && maySendAsRead(client, args);
      const call = toStore(client, args, undefined, server, { isHash, isReading, prefersRead });
      if (call instanceof ErrorReply) return call;
      if (call.definition.isWrite) client.lastWrittenKey = call.args[0];
      client.link.submit(client.lastCommand, call.definition, call.args, new ScriptMessages(server));
      return SUBMITTED;
    },
  };
}

export const evalCommand = evalLike('eval', '2.6.0', 'Runs a script in Lua.');
export const evalsha = evalLike('evalsha', '2.6.0', 'Runs a cached script by its SHA-1.');
export const evalRo = evalLike('eval_ro', '7.0.0', 'Runs a read-only script in Lua.');
export const evalshaRo = evalLike('evalsha_ro', '7.0.0', 'Runs a cached read-only script by its SHA-1.');
