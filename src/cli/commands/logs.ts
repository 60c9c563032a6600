/** `quoin logs`: prints the logs of the nodes of a local cluster, with the node's name before each line. */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { StringDecoder } from 'node:string_decoder';
import type { Command } from 'commander';
import { QuoinError } from '../../base/errors.js';
import { integerOption } from '../connection.js';
import { type CliContext, type CliIo, printLine } from '../io.js';
import { readLocalLayout } from '../up/layout.js';

const POLL_MS = 200;
const CHUNK_BYTES = 256 * 1024;

interface LogsOptions {
  readonly dir: string;
  readonly lines: number;
  readonly follow?: boolean;
}

/** A log file that is read in steps. Each step continues where the last one ended. */
class LogFile {
  readonly #path: string;
  readonly #prefix: string;
  #inode = 0;
  #position = 0;
  #decoder = new StringDecoder('utf8');
  #unfinished = '';

  constructor(path: string, prefix: string) {
    this.#path = path;
    this.#prefix = prefix;
  }

  /** Yields complete new lines. A node may start a new file when it starts. */
  *read(): Iterable<string> {
    let file: number;
    try {
      file = openSync(this.#path, 'r');
    } catch {
      return;
    }
    try {
      const { ino, size } = fstatSync(file);
      if (ino !== this.#inode || size < this.#position) {
        this.#inode = ino;
        this.#position = 0;
        this.#decoder = new StringDecoder('utf8');
        this.#unfinished = '';
      }
      const chunk = Buffer.alloc(CHUNK_BYTES);
      for (;;) {
        const length = readSync(file, chunk, 0, CHUNK_BYTES, this.#position);
        if (length === 0) return;
        this.#position += length;
        const lines = (this.#unfinished + this.#decoder.write(chunk.subarray(0, length))).split('\n');
        this.#unfinished = lines.pop() ?? '';
        for (const line of lines) yield `${this.#prefix}${line}`;
      }
    } finally {
      closeSync(file);
    }
  }
}

function takeLast(lines: Iterable<string>, count: number): string[] {
  const kept: string[] = [];
  for (const line of lines) {
    kept.push(line);
    if (kept.length > 2 * count) kept.splice(0, kept.length - count);
  }
  return kept.slice(-count);
}

async function follow(files: readonly LogFile[], io: CliIo): Promise<void> {
  await new Promise<void>((resolve) => {
    const timer = setInterval(() => {
      for (const file of files) for (const line of file.read()) printLine(io.stdout, line);
    }, POLL_MS);
    const forgetSignals = io.onStop(() => {
      clearInterval(timer);
      forgetSignals();
      resolve();
    });
  });
}

export function addLogsCommand(program: Command, { io }: CliContext): void {
  program
    .command('logs')
    .description('print what the nodes of a local cluster have logged')
    .argument('[nodes...]', 'only these, such as n1')
    .option('--dir <dir>', 'directory of the cluster', '.quoin')
    .option('-n, --lines <count>', 'last lines of each node', integerOption(1, 1_000_000), 20)
    .option('-f, --follow', 'keep printing new lines until Ctrl-C')
    .addHelpText('after', '\nExamples:\n  $ quoin logs\n  $ quoin logs n2 --lines 100\n  $ quoin logs -f')
    .action(async (ids: string[], options: LogsOptions) => {
      const { nodes } = readLocalLayout(options.dir);
      const unknown = ids.find((id) => !nodes.some((node) => node.id === id));
      if (unknown !== undefined)
        throw new QuoinError(
          'USAGE',
          `no node '${unknown}'; there are ${nodes.map(({ id }) => id).join(', ')}`,
        );
      const files = nodes
        .filter(({ id }) => ids.length === 0 || ids.includes(id))
        .map(({ id, logPath }) => new LogFile(logPath, `${id} | `));
      for (const file of files)
        for (const line of takeLast(file.read(), options.lines)) printLine(io.stdout, line);
      if (options.follow === true) await follow(files, io);
    });
}
