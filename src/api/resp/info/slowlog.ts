/**
 * The slow log: the latest requests that took longer than a threshold, newest first, bounded in entries and in the bytes of each
 * (as in Redis: at most 32 arguments, each of at most 128 bytes).
 *
 * Unlike in Redis, the duration is the time that the client waited at this node, including the group's log, and not processor
 * time, since operators of a replicated store need the former.
 */

const MAX_ARGS = 32;
const MAX_ARG_BYTES = 128;

export interface SlowRequest {
  readonly id: number;
  readonly wallMs: number;
  readonly durationMicros: number;
  readonly argv: readonly Buffer[];
  readonly address: string;
  readonly clientName: string;
}

/** Commands whose arguments may contain passwords. */
const SENSITIVE_COMMANDS: ReadonlySet<string> = new Set(['acl', 'auth', 'hello']);
const REDACTED = Buffer.from('(redacted)');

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

  add(durationMs: number, name: string, args: readonly Buffer[], address: string, clientName: string): void {
    if (this.maxLength === 0) return;
    const argv: Buffer[] = [Buffer.from(name, 'latin1')];
    const shown = args.length + 1 > MAX_ARGS ? MAX_ARGS - 2 : args.length;
    for (let i = 0; i < shown; i++) {
      const arg = SENSITIVE_COMMANDS.has(name) ? REDACTED : args[i]!;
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
      address,
      clientName,
    });
    if (this.#entries.length > this.maxLength) this.#entries.length = this.maxLength;
  }
}
