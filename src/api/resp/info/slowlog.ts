/**
 * The slow log: the latest requests that took longer than a threshold, newest first, bounded in entries and in the bytes of each
 * (as in Redis: at most 32 arguments, each of at most 128 bytes).
 *
 * Unlike in Redis, the duration is the time that the client waited at this node, including the group's log, and not processor
 * time, since operators of a replicated store need the former.
 *
 * Invariant: no password is recorded, and arguments are shown only to users who could read them otherwise.
 */
import { findRight } from '../../../access/commands.js';
import { EVERY_BUCKET } from '../../../access/rights.js';
import { startsWithBytes } from '../../../base/key-range.js';
import { ONE_KEY } from '../../../commands/shapes.js';
import { EMPTY } from '../../../keyspace/arguments.js';
import type { Account } from '../../auth/access-control.js';
import type { CommandEntry } from '../commands/command-entry.js';
import type { PendingReply } from '../session/pending.js';
import { namesBucket, SECRET_SETTING } from '../session/rights.js';

const MAX_ARGS = 32;
const MAX_ARG_BYTES = 128;

/** What decides who may see the arguments of an entry. */
export interface SlowRequestScope {
  readonly bucket: string;
  readonly usesChannels: boolean;
}

/** The scope of an entry from a node of an older release, which reports none. */
const UNKNOWN_SCOPE: SlowRequestScope = { bucket: EVERY_BUCKET, usesChannels: true };
const GET_RIGHT = findRight('get')!;

/** An entry keeps only parts of its keys, and a script may use any key, so the user must be able to read the whole bucket. */
export function maySeeArguments({ rights }: Account, { bucket, usesChannels } = UNKNOWN_SCOPE): boolean {
  if (usesChannels && !rights.hasAllChannels) return false;
  return rights.denial({ right: GET_RIGHT, bucket, shape: ONE_KEY, args: [], prefix: EMPTY }) === undefined;
}

export interface SlowRequest {
  readonly scope: SlowRequestScope;
  readonly id: number;
  readonly wallMs: number;
  readonly durationMicros: number;
  readonly argv: readonly Buffer[];
  readonly address: string;
  readonly clientName: string;
}

/** Commands whose arguments may contain passwords. */
const SENSITIVE_COMMANDS: ReadonlySet<string> = new Set(['acl', 'auth', 'hello', 'sentinel']);
export const REDACTED_ARGUMENT = '(redacted)';
const REDACTED = Buffer.from(REDACTED_ARGUMENT);

function isSecret(command: string, previous: Buffer | undefined): boolean {
  if (command !== 'config') return SENSITIVE_COMMANDS.has(command);
  return SECRET_SETTING.test(previous?.toString('latin1', 0, MAX_ARG_BYTES) ?? '');
}

const KEYSPACE_CHANNEL = Buffer.from('__keyspace@');

/** The channel of a key's events holds the name of the key, which may be in another bucket than the selected one. */
function findBucket(entry: CommandEntry, { sentArgs: args, selectedBucket }: PendingReply): string {
  if (args.slice(0, MAX_ARGS).some((arg) => startsWithBytes(arg, KEYSPACE_CHANNEL))) return EVERY_BUCKET;
  const named = namesBucket(entry) ? args[0]?.toString('utf8', 0, MAX_ARG_BYTES) : undefined;
  return named ?? selectedBucket.name;
}

export class SlowLog {
  #entries: SlowRequest[] = [];
  #nextId = 0;
  /** The threshold in microseconds. A negative value disables the log. */
  thresholdMicros = 10_000;
  maxLength = 128;

  get length(): number {
    return this.#entries.length;
  }

  /** The newest `count` entries. */
  latest(count: number): readonly SlowRequest[] {
    return this.#entries.slice(0, count);
  }

  reset(): void {
    this.#entries = [];
  }

  add(durationMs: number, entry: CommandEntry, pending: PendingReply): void {
    if (this.maxLength === 0) return;
    const { name, right } = entry;
    const { sentArgs: args, owner } = pending;
    const argv: Buffer[] = [Buffer.from(name, 'latin1')];
    const shown = args.length + 1 > MAX_ARGS ? MAX_ARGS - 2 : args.length;
    for (let i = 0; i < shown; i++) {
      const arg = isSecret(name, args[i - 1]) ? REDACTED : args[i]!;
      if (arg.length > MAX_ARG_BYTES) {
        const more = arg.length - MAX_ARG_BYTES;
        argv.push(
          Buffer.from(`${arg.toString('latin1', 0, MAX_ARG_BYTES)}... (${more} more bytes)`, 'latin1'),
        );
      } else {
        // Copy the argument, because it is a view that keeps a whole chunk in memory.
        argv.push(Buffer.from(arg));
      }
    }
    if (shown < args.length) argv.push(Buffer.from(`... (${args.length - shown} more arguments)`, 'latin1'));
    this.#entries.unshift({
      id: this.#nextId++,
      wallMs: Date.now(),
      durationMicros: Math.round(durationMs * 1000),
      argv,
      scope: { bucket: findBucket(entry, pending), usesChannels: right.channels !== undefined },
      address: owner.session.link.remoteAddress,
      clientName: owner.session.name,
    });
    if (this.#entries.length > this.maxLength) this.#entries.length = this.maxLength;
  }
}
