/** Runs scripts on a state machine, as EVAL does, and shows replies as text, for comparison with a real Redis. */
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { encodeCall } from '../../src/commands/internal/scripts/script-call.js';
import { computeScriptHash } from '../../src/commands/internal/scripts/sources.js';
import { commandByName } from '../../src/commands/registry.js';
import {
  BigNumberReply,
  DoubleReply,
  ErrorReply,
  FormattedReply,
  MapReply,
  type Reply,
  SetReply,
  SimpleString,
} from '../../src/keyspace/reply.js';
import type { TimeLimit } from '../../src/lua/meter.js';
import { checkSource } from '../../src/store/scripts/scripts.js';
import { bytes, SHIPPED_BUCKET, TestMachine, type Word } from '../support/nodes/test-machine.js';
import { RespError, RespSimple, type RespValue } from '../support/resp-client.js';

/** Returns a time limit that counts how often it is checked, and so does not depend on the machine's speed. */
export function expiringAfter(checks: number): TimeLimit {
  let left = checks;
  return { isExpired: () => --left < 0 };
}

export class ScriptWorld {
  readonly store: TestMachine;

  constructor(bucket = SHIPPED_BUCKET, level = HIGHEST_LEVEL, timeLimit?: TimeLimit) {
    this.store = new TestMachine({ buckets: [bucket], level });
    this.store.timeLimit = timeLimit;
  }

  run(
    script: string,
    keys: readonly Word[] = [],
    args: readonly Word[] = [],
    rights: Buffer = Buffer.alloc(0),
  ): Reply {
    const source = Buffer.from(script, 'latin1');
    const hash = computeScriptHash(source);
    const wrong = checkSource(hash, source, this.store.level);
    if (wrong !== undefined) return wrong;
    const call = encodeCall({
      routingKey: bytes(keys[0] ?? 'a'),
      hash,
      source,
      keys: keys.map(bytes),
      args: args.map(bytes),
      rights,
    });
    return this.write('quoin.eval', call);
  }

  /** Applies one command in an entry of this world's level. */
  write(name: string, args: readonly Buffer[]): Reply {
    return this.store.write(commandByName(name)!, args);
  }

  /** What a script returns, as text. */
  show(script: string, keys: readonly Word[] = [], args: readonly Word[] = []): string {
    return shown(this.run(script, keys, args));
  }
}

/** Formats a number, a boolean or nil. */
function plain(value: unknown): string {
  if (typeof value === 'bigint') return `${value}`;
  return JSON.stringify(typeof value === 'boolean' ? Number(value) : value);
}

export function shown(reply: Reply): string {
  if (Buffer.isBuffer(reply)) return JSON.stringify(reply.toString('latin1'));
  if (reply instanceof SimpleString) return `+${reply.text}`;
  if (reply instanceof ErrorReply) return `-${reply.text}`;
  if (reply instanceof DoubleReply) return JSON.stringify(String(reply.value));
  if (reply instanceof BigNumberReply) return JSON.stringify(reply.digits);
  if (reply instanceof FormattedReply) return shown(reply.bytes);
  if (reply instanceof MapReply) return shown(reply.entries.flat());
  if (reply instanceof SetReply) return shown(reply.members);
  if (Array.isArray(reply)) return `[${reply.map((member: Reply) => shown(member)).join(', ')}]`;
  return plain(reply);
}

export function shownByRedis(reply: RespValue): string {
  if (Buffer.isBuffer(reply)) return JSON.stringify(reply.toString('latin1'));
  if (reply instanceof RespSimple) return `+${reply.text}`;
  if (reply instanceof RespError) return `-${reply.text}`;
  if (Array.isArray(reply)) return `[${reply.map((member: RespValue) => shownByRedis(member)).join(', ')}]`;
  return plain(reply);
}
