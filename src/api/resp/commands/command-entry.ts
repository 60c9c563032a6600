/** A command in the table of a server: its description, the checks of its arguments, and statistics of its calls. */
import { COMMAND_RIGHTS, type CommandRight, findRight } from '../../../access/commands.js';
import { invariant } from '../../../base/errors.js';
import type { KeyShape } from '../../../commands/command-keys.js';
import type { CommandDefinition } from '../../../commands/definition.js';

/** The description of a command as clients see it. */
export type CommandShape = Pick<
  CommandDefinition,
  | 'name'
  | 'arity'
  | 'flags'
  | 'firstKey'
  | 'lastKey'
  | 'keyStep'
  | 'category'
  | 'since'
  | 'summary'
  | 'syntax'
  | 'complexity'
>;

export interface Subcommand {
  /** Lower case. */
  readonly name: string;
  /** The number of arguments, including the command and subcommand names. A negative number is a minimum. */
  readonly arity: number;
  /** As in `CommandDefinition`. */
  readonly since: string;
  /** The syntax of the arguments after the subcommand, for HELP. */
  readonly usage?: string;
  readonly summary: string;
}

/**
 * What happens to the command after MULTI: it is queued for EXEC, runs at once (as EXEC itself does), or is refused.
 */
export type InTransaction = 'queued' | 'immediate' | 'refused';

interface EntryOptions {
  readonly shape: CommandShape;
  /** Set for a command of the store. */
  readonly data?: CommandDefinition;
  readonly inTransaction: InTransaction;
  readonly subcommands?: readonly Subcommand[] | undefined;
  readonly checkSubcommand: CommandDefinition['checkSubcommand'];
  readonly followsWrites?: boolean | undefined;
  readonly getKeyShape?: ((args: readonly Buffer[]) => KeyShape) | undefined;
}

/** The rights to each command and to its subcommands. */
const RIGHTS_BY_COMMAND = new Map<string, CommandRight[]>();
for (const right of COMMAND_RIGHTS) {
  const [command = ''] = right.name.split('|');
  RIGHTS_BY_COMMAND.set(command, [...(RIGHTS_BY_COMMAND.get(command) ?? []), right]);
}

export class CommandEntry {
  readonly shape: CommandShape;
  readonly name: string;
  /** Set for a command of the store. */
  readonly data: CommandDefinition | undefined;
  readonly nameBytes: Buffer;
  /** The minimum and maximum number of arguments after the name. */
  readonly minArgs: number;
  readonly maxArgs: number;
  readonly isWrite: boolean;
  /** The right that a user needs. Subcommands have their own. */
  readonly right: CommandRight;
  readonly hasSubcommands: boolean;
  /** Whether the command or one of its subcommands is an administrative change. */
  readonly mayBeAudited: boolean;
  readonly inTransaction: InTransaction;
  readonly subcommands: readonly Subcommand[];
  readonly checkSubcommand: CommandDefinition['checkSubcommand'];
  /**
   * Whether the command waits until the earlier writes of its connection have completed, because other clients may learn of those
   * writes through it.
   */
  readonly followsWrites: boolean;
  /** Whether the key positions depend on the arguments (`movablekeys` in Redis). */
  readonly movesKeys: boolean;
  readonly #getKeyShape: ((args: readonly Buffer[]) => KeyShape) | undefined;
  /** Whether the command sends a request to the selected bucket. */
  readonly usesBucket: boolean;
  readonly subscribes: boolean;
  readonly publishes: boolean;
  readonly allowedWhileStarting: boolean;
  readonly allowedUnauthenticated: boolean;
  calls = 0;
  rejectedCalls = 0;
  failedCalls = 0;
  totalMs = 0;
  /** Number of calls by duration: [n] counts durations from 2^(n-1) up to 2^n microseconds. */
  readonly durations = new Uint32Array(33);

  constructor({
    shape,
    data,
    inTransaction,
    subcommands = [],
    checkSubcommand,
    followsWrites,
    getKeyShape,
  }: EntryOptions) {
    this.#getKeyShape = getKeyShape;
    this.movesKeys = getKeyShape !== undefined;
    this.shape = shape;
    this.data = data;
    this.name = shape.name;
    this.nameBytes = Buffer.from(shape.name, 'latin1');
    this.minArgs = Math.abs(shape.arity) - 1;
    this.maxArgs = shape.arity < 0 ? Number.POSITIVE_INFINITY : shape.arity - 1;
    this.isWrite = data?.isWrite ?? false;
    const right = findRight(shape.name);
    invariant(right !== undefined, `there is no right to the command ${shape.name}`);
    this.right = right;
    const rights = RIGHTS_BY_COMMAND.get(right.name) ?? [];
    this.hasSubcommands = rights.length > 1;
    this.mayBeAudited = rights.some(({ isAudited }) => isAudited);
    this.inTransaction = inTransaction;
    this.subcommands = subcommands;
    this.checkSubcommand = checkSubcommand;
    this.followsWrites = followsWrites === true;
    this.usesBucket = data !== undefined || /^(eval.*|exec|script|watch)$/.test(shape.name);
    this.subscribes = /^[ps]?subscribe$/.test(shape.name);
    this.publishes = /^s?publish$/.test(shape.name);
    this.allowedWhileStarting = shape.flags.includes('loading');
    this.allowedUnauthenticated = shape.flags.includes('no_auth');
  }

  /** Returns the key positions in `args`, the arguments after the name. */
  getKeyShape(args: readonly Buffer[]): KeyShape {
    return this.#getKeyShape === undefined ? this.shape : this.#getKeyShape(args);
  }

  resetStatistics(): void {
    this.calls = 0;
    this.rejectedCalls = 0;
    this.failedCalls = 0;
    this.totalMs = 0;
    this.durations.fill(0);
  }
}
