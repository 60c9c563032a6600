/**
 * The commands of one script: what `redis.call` does.
 *
 * Each is checked as a client's command is: its name, its number of arguments, the rights of the user, its arguments and its keys.
 */

import { type KeyMapping, SPREAD } from '../../base/key-mapping.js';
import { followsRedis7, seedsEachCommand, selectsInScripts } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import { LIMITS } from '../../base/limits.js';
import { checkArity } from '../../commands/arity.js';
import { computeCommandSlot, NO_KEYS } from '../../commands/command-keys.js';
import type { CommandDefinition, ExecutionContext } from '../../commands/definition.js';
import { needsSpace } from '../../commands/definition.js';
import { quoinSize } from '../../commands/internal/quoin-size.js';
import type { DecodedCall } from '../../commands/internal/scripts/script-call.js';
import { WALKS } from '../../commands/internal/transaction.js';
import { checkUsageOptions, toUsage } from '../../commands/keys/memory-usage.js';
import { commandByName } from '../../commands/registry.js';
import { ErrorReply, OK, type Reply, SimpleString } from '../../keyspace/reply.js';
import type { Spend } from '../../keyspace/undo-list.js';
import type { HostCommand, ScriptHost } from '../../lua/library/redis.js';
import type { LuaValue } from '../../lua/values.js';
import { CommandRejection } from '../../types/collections/command-rejection.js';
import { deriveSeed } from '../../types/picks.js';
import { nameDamagedKey } from '../machine/damage-errors.js';
import { checkArgumentSizes, checkKeySizes, checkNameSize } from './command-limits.js';
import type { PublishedMessage } from './published.js';
import { PUBSUB_SUBCOMMANDS, replyToPubSub, type ScriptNode, type SizeLimits } from './script-node.js';
import { ReplyConverter } from './script-replies.js';
import { ScriptRights } from './script-rights.js';

const UNKNOWN = 'ERR Unknown Redis command called from script';
const NOT_ALLOWED = 'ERR This Redis command is not allowed from script';
const WRONG_ARITY = 'ERR Wrong number of args calling Redis command from script';
const READ_ONLY = 'ERR Write commands are not allowed from read-only scripts.';
const OTHER_DATABASE = 'ERR A script can select only its own database';
const ELSEWHERE =
  'CROSSSLOT Keys of a script must be in one slot: give them the same {hash tag}, or use a bucket whose keys live together';
const PART_OF_KEYS =
  'ERR This command needs a bucket whose keys live together when it is called from a script';
const DENIALS = {
  command: "ERR The user executing the script can't run this command or subcommand",
  key: "ERR The user executing the script can't access at least one of the keys mentioned in the command arguments",
  channel: "ERR The user executing the script can't publish to the channel mentioned in the command",
};

/** Commands of Redis that scripts cannot call, besides those of the store. */
const CONNECTION_COMMANDS =
  /^(acl|asking|auth|client|cluster|command|config|debug|discard|eval(sha)?(_ro)?|exec|function|hello|info|latency|memory|monitor|multi|p?subscribe|p?unsubscribe|quit|readonly|readwrite|reset|role|s(un)?subscribe|script|select|shutdown|slowlog|unwatch|wait|watch)$/;

/** Commands that need no store, or that the store lacks. */
const OWN_COMMANDS: ReadonlySet<string> = new Set(['echo', 'ping', 'publish', 'spublish', 'time']);

/** Scripts can call these from level 2 on. */
const INSPECTING_COMMANDS: ReadonlySet<string> = new Set(['info', 'memory', 'pubsub']);
/** `MEMORY USAGE` needs a pattern for its key, but no right to read the value. */
const MEMORY_USAGE: CommandDefinition = { ...quoinSize, keyAccess: ['none'] };

const PUBLISHING = /^s?publish$/;

/** Returns whether scripts can call a command, provided that the user has the right to it. */
export function isCalledByScripts(name: string): boolean {
  return (
    OWN_COMMANDS.has(name) ||
    INSPECTING_COMMANDS.has(name) ||
    WALKS.has(name) ||
    commandByName(name)?.scope === 'keys'
  );
}

export class ScriptRun implements ScriptHost {
  readonly #call: DecodedCall;
  readonly #context: ExecutionContext & { seed: number | undefined };
  readonly #isReading: boolean;
  readonly #converter: ReplyConverter;
  readonly #rights: ScriptRights;
  readonly #keyMapping: KeyMapping;
  readonly #slot: number;
  readonly #level: number;
  readonly #node: ScriptNode | undefined;
  /** The size limits of keys and values. Scripts at level 1 have none. */
  readonly #limits: SizeLimits | undefined;
  #executedCount = 0;
  /** Whether the script has called a command that may need more space. */
  mayGrow = false;
  readonly messages: PublishedMessage[] = [];
  /** The latest command that the script has called, if it is of a higher level than the script's entry. */
  tooEarly: CommandDefinition | undefined;

  /** `spend` is called with the number of bytes that commands handle. `node` is undefined when other replicas run the script too. */
  constructor(
    call: DecodedCall,
    context: ExecutionContext,
    isReading: boolean,
    spend: Spend,
    node: ScriptNode | undefined,
  ) {
    this.#level = getLevel(context);
    this.#node = node;
    this.#limits = followsRedis7(this.#level) ? (node?.limits ?? LIMITS) : undefined;
    this.#converter = new ReplyConverter(this.#level, spend);
    this.#call = call;
    this.#isReading = isReading;
    this.#rights = new ScriptRights(call.rights, getLevel(context));
    this.#keyMapping = context.keyspace.keyMapping ?? SPREAD;
    this.#slot = this.#keyMapping.computeSlot(call.routingKey);
    // The commands that scripts can call need only these fields of the context.
    const { keyspace, bucketId, nowMs, seed } = context;
    this.#context = {
      keyspace,
      nowMs,
      level: getLevel(context),
      bucketId,
      seed,
      repliesToScript: true,
    };
  }

  call({ name, args }: HostCommand, protocol: 2 | 3): LuaValue {
    return this.#converter.toLuaValue(this.#reply(name, args), protocol);
  }

  #reply(name: string, args: readonly Buffer[]): Reply {
    const definition = this.#commandNamed(name);
    this.tooEarly = definition === undefined ? commandByName(name) : undefined;
    const tooLarge = this.#limits && checkArgumentSizes(args, this.#limits);
    if (tooLarge !== undefined) return tooLarge;
    if (followsRedis7(this.#level) && INSPECTING_COMMANDS.has(name)) return this.#inspect(name, args);
    if (selectsInScripts(this.#level) && name === 'select') return this.#select(args);
    const isOwn = OWN_COMMANDS.has(name);
    if (!isOwn && (definition === undefined || definition.internal))
      return failure(CONNECTION_COMMANDS.test(name) ? NOT_ALLOWED : UNKNOWN);
    const denial = this.#rights.denial(name, definition, args);
    if (denial !== undefined) return failure(DENIALS[denial]);
    return definition === undefined ? this.#ownReply(name, args) : this.#run(definition, args);
  }

  /** Selecting the current bucket changes nothing, and so needs no right. */
  #select(args: readonly Buffer[]): Reply {
    if (args.length !== 1) return failure(WRONG_ARITY);
    return args[0]!.toString('latin1') === String(this.#context.bucketId ?? 0) ? OK : failure(OTHER_DATABASE);
  }

  #inspect(name: string, args: readonly Buffer[]): Reply {
    const denial = this.#inspectionDenial(name, args);
    const node = this.#node;
    if (name === 'info') {
      if (denial !== undefined) return failure(DENIALS[denial]);
      return node?.info?.(args) ?? failure(NOT_ALLOWED);
    }
    const [subcommandName, ...rest] = args;
    if (subcommandName === undefined) return failure(WRONG_ARITY);
    const subcommand = subcommandName.toString('latin1').toLowerCase();
    if (name === 'pubsub' && !PUBSUB_SUBCOMMANDS.has(subcommand)) return failure(UNKNOWN);
    if (name === 'memory' && subcommand !== 'usage') return failure(NOT_ALLOWED);
    if (denial !== undefined) return failure(DENIALS[denial]);
    if (name === 'pubsub')
      return node === undefined
        ? failure(NOT_ALLOWED)
        : (replyToPubSub(node, subcommand, rest) ?? failure(WRONG_ARITY));
    const [key, ...options] = rest;
    if (key === undefined) return failure(WRONG_ARITY);
    return checkUsageOptions(options) ?? toUsage(key, this.#run(MEMORY_USAGE, [key]));
  }

  #inspectionDenial(name: string, args: readonly Buffer[]): keyof typeof DENIALS | undefined {
    const right = name === 'info' ? name : `${name}|${args[0]?.toString('latin1').toLowerCase()}`;
    return this.#rights.denial(right, right === 'memory|usage' ? MEMORY_USAGE : undefined, args.slice(1, 2));
  }

  /**
   * Treats a command of a higher level as unknown, as replicas of an older release do. The script could store the error, so all
   * replicas must give the same one.
   */
  #commandNamed(name: string): CommandDefinition | undefined {
    const definition = commandByName(name);
    return definition !== undefined && getLevel(definition) <= getLevel(this.#context)
      ? definition
      : undefined;
  }

  /** The message is only published with the script's reply, so its receivers cannot be counted here. */
  #publish(args: readonly Buffer[], isSharded: boolean): Reply {
    const [channel, payload] = args;
    if (channel === undefined || payload === undefined || args.length > 2) return failure(WRONG_ARITY);
    if (this.#isReading) return failure(READ_ONLY);
    const tooLong = this.#limits && checkNameSize('channel', channel, this.#limits);
    if (tooLong !== undefined) return tooLong;
    this.messages.push({ channel, payload, isSharded });
    return 0;
  }

  /** Commands that need no store. */
  #ownReply(name: string, args: readonly Buffer[]): Reply {
    if (name === 'ping') return args[0] ?? new SimpleString('PONG');
    if (name === 'echo') return args[0] ?? failure(WRONG_ARITY);
    if (PUBLISHING.test(name)) return this.#publish(args, name === 'spublish');
    const nowMs = this.#context.nowMs - this.#call.aheadMs;
    return [Math.floor(nowMs / 1000), (nowMs % 1000) * 1000].map((part) =>
      Buffer.from(String(Math.floor(part))),
    );
  }

  #run(definition: CommandDefinition, args: readonly Buffer[]): Reply {
    const isWalk = WALKS.has(definition.name);
    if (definition.scope !== 'keys' && !isWalk) return failure(NOT_ALLOWED);
    if (checkArity(definition, args.length, this.#level) !== undefined) return failure(WRONG_ARITY);
    if (definition.isWrite && this.#isReading) return failure(READ_ONLY);
    const rejection =
      definition.validate?.(args, this.#level) ??
      (this.#limits && checkKeySizes(definition, args, this.#limits));
    if (rejection !== undefined) return rejection;
    // If the bucket's keys are spread over slots, a scan would miss those in other groups.
    if (isWalk) return this.#keyMapping.areTogether ? this.#execute(definition, args) : failure(PART_OF_KEYS);
    const slot = computeCommandSlot(this.#keyMapping, definition, args);
    if (slot === NO_KEYS) return definition.withoutKey?.(args) ?? failure(NOT_ALLOWED);
    if (slot !== this.#slot) return failure(ELSEWHERE);
    const { aheadMs } = this.#call;
    const translated = aheadMs === 0 ? undefined : definition.onOtherClock?.(args, aheadMs);
    if (translated === undefined) return this.#execute(definition, args);
    const reply = this.#execute(translated.definition, translated.args);
    return translated.restore?.(reply) ?? reply;
  }

  #execute(definition: CommandDefinition, args: readonly Buffer[]): Reply {
    this.#context.keyspace.commandId = definition.id;
    this.mayGrow ||= needsSpace(definition, args, this.#level);
    // Without a new seed, each RANDOMKEY or SRANDMEMBER of the script would make the same choice.
    if (seedsEachCommand(this.#level))
      this.#context.seed = deriveSeed(this.#context.seed ?? 0, this.#executedCount++);
    try {
      return definition.execute(this.#context, args);
    } catch (error) {
      if (error instanceof CommandRejection) return error.reply;
      throw nameDamagedKey(error, this.#context, definition, args);
    }
  }

  allows({ name, args }: HostCommand): boolean | undefined {
    const definition = this.#commandNamed(name);
    if (followsRedis7(this.#level) && INSPECTING_COMMANDS.has(name))
      return this.#inspectionDenial(name, args) === undefined;
    if (definition === undefined && !CONNECTION_COMMANDS.test(name)) return undefined;
    return this.#rights.denial(name, definition, args) === undefined;
  }
}

function failure(text: string): ErrorReply {
  return new ErrorReply('WRONG_ARGUMENTS', text);
}
