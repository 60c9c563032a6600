/** A cluster on which a document's examples run as written, except that its ports differ from those in the text. */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { expect } from 'vitest';
import { QUOIN } from '../../../bench/support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { QuoinCluster } from '../../../bench/support/quoin-cluster.js';
import { type ConsoleExample, ConsoleShell, printsAsExpected } from '../console-examples.js';

/** Enough ports to round any free base port up to one that ends in 1, and to add nodes. */
const NODES_ASKED_FOR = 14;

export class DocumentedCluster {
  /** Where the commands run. */
  readonly directory: string;
  readonly #basePort: number;
  readonly #cluster: QuoinCluster;
  readonly #shell: ConsoleShell;
  #hasFailed = false;

  private constructor(directory: string, basePort: number, cluster: QuoinCluster) {
    this.directory = directory;
    this.#basePort = basePort;
    this.#cluster = cluster;
    // What a person has at hand: `quoin`, and a redis-cli that prints for a terminal.
    const commands = join(directory, 'commands');
    mkdirSync(commands);
    const redisCli = execFileSync('which', ['redis-cli'], { encoding: 'utf8' }).trim();
    const scripts = {
      quoin: `exec '${process.execPath}' '${QUOIN}' "$@"`,
      'redis-cli': `exec '${redisCli}' --no-raw "$@"`,
    };
    for (const [name, script] of Object.entries(scripts)) {
      writeFileSync(join(commands, name), `#!/bin/sh\n${script}\n`);
      chmodSync(join(commands, name), 0o755);
    }
    this.#shell = new ConsoleShell(directory, {
      PATH: `${commands}${delimiter}${process.env.PATH ?? ''}`,
      QUOIN_URL: `redis://127.0.0.1:${basePort}`,
    });
  }

  /** `words`: more arguments for `quoin up`; `folder`: its `--dir`. */
  static async start(
    nodes = 3,
    words: readonly string[] = [],
    folder = '.quoin',
  ): Promise<DocumentedCluster> {
    const directory = mkdtempSync(join(tmpdir(), 'quoin-examples-'));
    const free = await freeBasePort(quoinPortOffsets(NODES_ASKED_FOR));
    const basePort = free + ((11 - (free % 10)) % 10);
    const cluster = await QuoinCluster.start({
      directory: join(directory, folder),
      basePort,
      nodes,
      args: words,
    });
    return new DocumentedCluster(directory, basePort, cluster);
  }

  /** 7001 to 7009, 8000 to 8009 and 9001 to 9009 stand for this cluster's ports, also as 700$1 and 800$1. */
  #here(text: string): string {
    return text
      .replaceAll(/\b700(?=[1-9$])/g, String(this.#basePort).slice(0, -1))
      .replaceAll(/\b800(?=[1-9$]|0\/)/g, String(this.#basePort + 1000).slice(0, -1))
      .replaceAll(/(?<=:)900(?=[1-9])/g, String(this.#basePort + 2000).slice(0, -1));
  }

  /** What a command prints, and its exit code on a line of its own at the end. */
  async run(command: string, timeoutMs: number): Promise<string> {
    const lines = await this.#shell.run(`${this.#here(command)}\nprintf '\\n%s' "$?"`, timeoutMs);
    return lines.join('\n');
  }

  /** Ends the cluster that it was started with. The folder stays. */
  async stopNodes(): Promise<void> {
    await this.#cluster.stop();
  }

  /** Runs examples that build on each other and on those before. */
  async expectAll(examples: readonly ConsoleExample[], timeoutMs: number): Promise<void> {
    if (this.#hasFailed) throw new Error('an example above has failed');
    this.#hasFailed = true;
    for (const example of examples) {
      const command = this.#here(example.command);
      const expected = example.expected.map((line) => this.#here(line));
      const printed = await this.#shell.runExample({ ...example, command, expected }, timeoutMs);
      if (!printsAsExpected(expected, printed))
        expect(printed, `line ${example.line}: ${example.command}\n${printed.join('\n')}`).toEqual(expected);
    }
    this.#hasFailed = false;
  }

  /** Returns the logs of the nodes that the examples have restarted. */
  #logs(): string {
    return readdirSync(this.directory)
      .filter((name) => name.endsWith('.log'))
      .map((name) => `--- ${name}\n${readFileSync(join(this.directory, name), 'utf8')}`)
      .join('');
  }

  async stop(): Promise<void> {
    if (this.#hasFailed) process.stderr.write(this.#logs());
    await this.#shell.stop();
    await this.#cluster.stop();
    // What was killed just now may still hold its files.
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 20 });
  }
}
