/** Calls that send arbitrary Redis commands. Nodes do not recognize retries of these. */

import { ClientCall, type Transports } from '../../client/calls/call.js';
import { type NodeAddress, NodeSelector } from '../../client/discovery/node-selector.js';
import type { Attempt } from '../../client/transport/attempts.js';
import type { RespValue } from '../../client/transport/resp-reader.js';
import type { CommandArgv } from '../../client/transport/resp-transport.js';

function countBytes(argv: CommandArgv): number {
  return argv.reduce((sum, arg) => sum + arg.length, 0);
}

export interface CommandTarget {
  /** The argument for SELECT, or undefined for the default bucket. */
  readonly bucket?: string | undefined;
  /** The only node that can serve the command, or undefined if any node can. */
  readonly node?: NodeAddress;
}

/** A call that resolves to the reply of one command. */
export class CommandCall extends ClientCall<RespValue> {
  readonly isWrite: boolean;
  readonly #argv: CommandArgv;
  readonly #target: CommandTarget;

  constructor(argv: CommandArgv, isWrite: boolean, target: CommandTarget) {
    super();
    this.isWrite = isWrite;
    this.#argv = argv;
    this.#target = target;
  }

  /** A write cannot be retried elsewhere, so it gets the full timeout. */
  override get usesFullTimeout(): boolean {
    return this.isWrite;
  }

  get sizeBytes(): number {
    return countBytes(this.#argv);
  }

  override selectNodes({ redis }: Transports): NodeSelector {
    const { node } = this.#target;
    return node === undefined ? redis.nodes : new NodeSelector([node]);
  }

  attempt({ redis }: Transports, attempt: Attempt): Promise<RespValue> {
    return redis.send(this.#argv, this.#target.bucket, attempt);
  }
}

/** A batch of idempotent commands that set keys to a given state. */
export class IdempotentBatchCall extends ClientCall<void> {
  readonly #bucket: string | undefined;
  readonly #commands: readonly CommandArgv[];
  readonly sizeBytes: number;

  constructor(bucket: string | undefined, commands: readonly CommandArgv[]) {
    super();
    this.#bucket = bucket;
    this.#commands = commands;
    this.sizeBytes = commands.reduce((sum, argv) => sum + countBytes(argv), 0);
  }

  get isWrite(): boolean {
    return true;
  }

  override get isIdempotent(): boolean {
    return true;
  }

  override get usesFullTimeout(): boolean {
    return true;
  }

  override selectNodes({ redis }: Transports): NodeSelector {
    return redis.nodes;
  }

  attempt({ redis }: Transports, attempt: Attempt): Promise<void> {
    return redis.sendAll(this.#commands, this.#bucket, attempt);
  }
}
