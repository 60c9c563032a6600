/** Parses a master's replication stream into commands. The commands of a transaction are returned together, once its EXEC has arrived. */
import { QuoinError } from '../../base/errors.js';
import { RespReader, type RespValue } from '../../client/transport/resp-reader.js';

export interface ReplicatedCommand {
  readonly database: number;
  /** In lower case. */
  readonly name: string;
  /** The name and the arguments. */
  readonly argv: readonly Buffer[];
  /** The offset of the stream at the end of the command. */
  readonly offset: number;
  /** Whether it continues the transaction of the command before it. */
  readonly continues: boolean;
}

/** The bytes of a line such as `$12\r\n`. */
const lineBytes = (count: number): number => String(count).length + 3;

export class ReplicationStream {
  /** The stream offset after the commands that have been returned. */
  offset: number;
  readonly #reader = new RespReader((value) => this.#add(value));
  #parsedOffset: number;
  #database: number;
  #commands: ReplicatedCommand[] = [];
  /** The index in `#commands` at which the open transaction begins. */
  #transactionStart: number | undefined;

  constructor(offset: number, database: number) {
    this.offset = this.#parsedOffset = offset;
    this.#database = database;
  }

  /** Takes the next bytes, and returns the commands that they complete. */
  push(bytes: Buffer): ReplicatedCommand[] {
    this.#reader.push(bytes);
    const complete = this.#commands.splice(0, this.#transactionStart ?? this.#commands.length);
    if (this.#transactionStart !== undefined) this.#transactionStart = 0;
    return complete;
  }

  #add(argv: RespValue): void {
    if (!Array.isArray(argv) || argv.length === 0 || !argv.every((arg) => Buffer.isBuffer(arg)))
      throw new QuoinError('PROTOCOL_ERROR', 'the replication stream has something other than a command', {
        remedy: 'Import with --scan.',
      });
    this.#parsedOffset += argv.reduce(
      (sum, { length }) => sum + lineBytes(length) + length + 2,
      lineBytes(argv.length),
    );
    const name = argv[0]!.toString('latin1').toLowerCase();
    const commands = this.#commands;
    if (name === 'multi') this.#transactionStart = commands.length;
    else if (name === 'exec') this.#transactionStart = undefined;
    else if (name === 'select') this.#database = Number(String(argv[1]));
    else if (name !== 'ping' && name !== 'replconf') {
      const continues = commands.length > (this.#transactionStart ?? commands.length);
      commands.push({ database: this.#database, name, argv, offset: this.#parsedOffset, continues });
    }
    if (this.#transactionStart === undefined) this.offset = this.#parsedOffset;
  }
}
