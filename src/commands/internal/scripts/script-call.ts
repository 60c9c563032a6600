/**
 * EVAL as the arguments of the internal commands `quoin.eval` and `quoin.eval-ro`:
 *
 *   first    a key of the script's slot, so that it is routed like any other command
 *   second   the source; empty when the client has sent only its hash; one zero byte when the group knows it and the entry need not
 *            carry it
 *   third    engine u8 (1) | hash 20 bytes | key count varint | time ahead f64 | rights, as in `script-rights.ts`
 *   further  the keys, then the arguments
 *
 * The time ahead is how far the log's clock is ahead of the client's. The engine number identifies the language: replicas
 * of one log must all run a script in the same way. From level 4 on, 128 is added to it for an *implicit read*: an EVAL or EVALSHA
 * that is sent as `quoin.eval-ro` because its script cannot write.
 */
import { ByteReader, ByteWriter, DecodeError } from '../../../base/encoding/bytes.js';
import type { TranslatedCommand } from '../../definition.js';

const ENGINE = 1;
/** @level 4 */
const IMPLICIT_READ = 0x80;
const HASH_BYTES = 20;
const NO_SOURCE = Buffer.alloc(0);
/** No script begins with a zero byte. */
const KNOWN_SOURCE = Buffer.from([0]);
const HEADER = 2;
const FIRST_KEY = 3;

export interface ScriptCall {
  /** A key of the slot in which the script runs. */
  readonly routingKey: Buffer;
  /** 40 hex digits. */
  readonly hash: string;
  /** Undefined if the client has sent only the hash. */
  readonly source: Buffer | undefined;
  readonly keys: readonly Buffer[];
  readonly args: readonly Buffer[];
  /** The encoded rights of the user. Empty means unrestricted. */
  readonly rights: Buffer;
  readonly isImplicitRead?: boolean;
}

export function encodeCall(call: ScriptCall): Buffer[] {
  const { routingKey, source, keys, args } = call;
  return [routingKey, source ?? NO_SOURCE, encodeHeader(call, 0), ...keys, ...args];
}

function encodeHeader({ hash, keys, rights, isImplicitRead }: ScriptCall, aheadMs: number): Buffer {
  const writer = new ByteWriter(32 + rights.length);
  writer.u8(isImplicitRead === true ? ENGINE | IMPLICIT_READ : ENGINE);
  writer.raw(Buffer.from(hash, 'hex'));
  writer.varint(keys.length);
  writer.f64(aheadMs);
  writer.raw(rights);
  return writer.take();
}

export interface DecodedCall extends ScriptCall {
  readonly aheadMs: number;
  /** The entry leaves the source out because the group knows it. */
  readonly isSourceKnown: boolean;
}

export function decodeCall(args: readonly Buffer[]): DecodedCall {
  const reader = new ByteReader(args[HEADER]!);
  const engine = reader.u8() & ~IMPLICIT_READ;
  if (engine !== ENGINE) throw new DecodeError(`script engine ${engine} is not known`);
  const hash = reader.raw(HASH_BYTES).toString('hex');
  const keyCount = reader.varint();
  const aheadMs = reader.f64();
  const source = args[1]!;
  const isSourceKnown = source.equals(KNOWN_SOURCE);
  return {
    routingKey: args[0]!,
    hash,
    source: source.length === 0 || isSourceKnown ? undefined : source,
    isSourceKnown,
    isImplicitRead: isCallImplicitRead(args),
    keys: args.slice(FIRST_KEY, FIRST_KEY + keyCount),
    args: args.slice(FIRST_KEY + keyCount),
    aheadMs,
    rights: reader.raw(reader.remainingBytes),
  };
}

/** Returns the hash without decoding the rest of the call, since it is needed for every log entry with a script. */
export function getCallHash(args: readonly Buffer[]): string {
  return args[HEADER]!.toString('hex', 1, 1 + HASH_BYTES);
}

export function isCallImplicitRead(args: readonly Buffer[]): boolean {
  return (args[HEADER]![0]! & IMPLICIT_READ) !== 0;
}

/** Returns the source, if the call carries it. */
export function getCallSource(args: readonly Buffer[]): Buffer | undefined {
  const source = args[1]!;
  return source.length === 0 || source.equals(KNOWN_SOURCE) ? undefined : source;
}

/** Returns the call without its source, for a group that already knows the source. */
export function withoutSource(args: readonly Buffer[]): Buffer[] {
  return [args[0]!, KNOWN_SOURCE, ...args.slice(HEADER)];
}

/** Returns whether the entry omits the source because the group is expected to know it. */
export function reliesOnSource(args: readonly Buffer[]): boolean {
  return args[1]!.equals(KNOWN_SOURCE);
}

/**
 * Translates the call for a clock that is `aheadMs` ahead. The script's commands then get their times converted like those of a
 * client.
 */
export function callOnOtherClock(
  definition: TranslatedCommand['definition'],
  args: readonly Buffer[],
  aheadMs: number,
): TranslatedCommand {
  const call = decodeCall(args);
  const header = encodeHeader(call, call.aheadMs + aheadMs);
  return { definition, args: [...args.slice(0, HEADER), header, ...args.slice(FIRST_KEY)] };
}
