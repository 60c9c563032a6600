/** Calls that send arbitrary Redis commands. Nodes do not recognize retries of these. */

import { Call, type Transports } from '../../client/calls/call.js';
import { type NodeAddress, NodeChoice } from '../../client/discovery/node-choice.js';
import type { Attempt } from '../../client/transport/attempts.js';
import type { RespValue } from '../../client/transport/resp-reader.js';
import type { Words } from '../../client/transport/resp-transport.js';

function bytesIn(words: Words): number {
  return words.reduce((sum, word) => sum + word.length, 0);
}

export interface CommandPlace {
  /** The argument for SELECT, or undefined for the default bucket. */
  readonly bucket?: string | undefined;
  /** The only node that can serve the command, or undefined if any node can. */
  readonly node?: NodeAddress;
}

/** A call that resolves to the reply of one command. */
export class CommandCall extends Call<RespValue> {
  readonly isWrite: boolean;
  readonly #words: Words;
  readonly #place: CommandPlace;

  constructor(words: Words, isWrite: boolean, place: CommandPlace) {
    super();
    this.isWrite = isWrite;
    this.#words = words;
    this.#place = place;
  }

  /** A write cannot be retried elsewhere, so it gets the full timeout. */
  override get isPatient(): boolean {
    return this.isWrite;
  }

  get sizeBytes(): number {
    return bytesIn(this.#words);
  }

  override nodesAmong({ redis }: Transports): NodeChoice {
    const { node } = this.#place;
    return node === undefined ? redis.nodes : new NodeChoice([node]);
  }

  attempt({ redis }: Transports, attempt: Attempt): Promise<RespValue> {
    return redis.send(this.#words, this.#place.bucket, attempt);
  }
}

/** A batch of idempotent commands that set keys to a given state. */
export class StateCall extends Call<void> {
  readonly #bucket: string | undefined;
  readonly #commands: readonly Words[];
  readonly sizeBytes: number;

  constructor(bucket: string | undefined, commands: readonly Words[]) {
    super();
    this.#bucket = bucket;
    this.#commands = commands;
    this.sizeBytes = commands.reduce((sum, words) => sum + bytesIn(words), 0);
  }

  get isWrite(): boolean {
    return true;
  }

  override get isRepeatable(): boolean {
    return true;
  }

  override get isPatient(): boolean {
    return true;
  }

  override nodesAmong({ redis }: Transports): NodeChoice {
    return redis.nodes;
  }

  attempt({ redis }: Transports, attempt: Attempt): Promise<void> {
    return redis.sendAll(this.#commands, this.#bucket, attempt);
  }
}
