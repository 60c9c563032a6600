/**
 * Examples of a document, run as they stand: fenced blocks of the kind `console`, where a line after `$ ` is a command for a shell
 * and the lines below it are what it prints.
 *
 * All commands of a document run in one bash, so that functions and variables last. In what is printed, a line `...` stands for
 * any lines, `...` within a line for any text, and how long a command took, as redis-cli tells of slow ones, does not count.
 *
 * What only the test needs stands in HTML comments, which a reader does not see. A block inside a comment runs like any other. Each
 * line `<!-- retry: TEXT -->` before a block names its commands that begin with TEXT. These are repeated until they print what is
 * expected, or time is up, so they must be safe to repeat.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';

export interface ConsoleExample {
  /** The command's line number, counted from 1. */
  readonly line: number;
  /** The heading above it. */
  readonly section: string;
  readonly command: string;
  readonly expected: readonly string[];
  readonly isRetried: boolean;
}

const RETRY = /^<!-- retry: (.+) -->$/;
/**
 * The minimum pause between two tries. A slow command pauses twice as long as it took, which leaves the processors to the awaited
 * work.
 */
const RETRY_MS = 100;

export function consoleExamples(document: string): ConsoleExample[] {
  const examples: ConsoleExample[] = [];
  let section = '';
  let fence: 'none' | 'console' | 'other' = 'none';
  let expected: string[] | undefined;
  let retried: string[] = [];
  let blockStart = 0;
  for (const [index, line] of document.split('\n').entries()) {
    if (line.startsWith('```')) {
      if (fence === 'none') blockStart = examples.length;
      else {
        checkRetries(retried, examples.slice(blockStart), index + 1);
        retried = [];
      }
      fence = fence !== 'none' ? 'none' : line === '```console' ? 'console' : 'other';
      expected = undefined;
    } else if (fence === 'none') {
      if (line.startsWith('#')) section = line.replace(/^#+ /, '');
      retried.push(...(RETRY.exec(line)?.slice(1) ?? []));
    } else if (fence === 'console' && line.startsWith('$ ')) {
      expected = [];
      const command = line.slice(2);
      const isRetried = retried.some((start) => command.startsWith(start));
      examples.push({ line: index + 1, section, command, expected, isRetried });
    } else if (fence === 'console') {
      if (expected === undefined) throw new Error(`line ${index + 1}: output without a command`);
      expected.push(line);
    }
  }
  return examples;
}

/** An edit that separates a command from its comment would otherwise make the test fail only now and then. */
function checkRetries(starts: readonly string[], block: readonly ConsoleExample[], line: number): void {
  const unused = starts.find((start) => !block.some(({ command }) => command.startsWith(start)));
  if (unused !== undefined) throw new Error(`line ${line}: no command of the block begins with '${unused}'`);
}

/** Returns whether the output matches the expected lines. */
export function printsAsExpected(expected: readonly string[], printed: readonly string[]): boolean {
  return matches(expected.filter(isNoDuration), printed.filter(isNoDuration));
}

const isNoDuration = (line: string): boolean => !/^\(\d+\.\d\ds\)$/.test(line);

function matches(expected: readonly string[], printed: readonly string[]): boolean {
  const [first, ...rest] = expected;
  if (first === undefined) return printed.length === 0;
  if (first === '...') {
    for (let skipped = 0; skipped <= printed.length; skipped++)
      if (matches(rest, printed.slice(skipped))) return true;
    return false;
  }
  return printed[0] !== undefined && matchesLine(first, printed[0]) && matches(rest, printed.slice(1));
}

function matchesLine(expected: string, printed: string): boolean {
  const literals = expected.split('...').map((text) => text.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&'));
  return new RegExp(`^${literals.join('.*')}$`, 's').test(printed);
}

/** A bash that carries out one command after the other. Whatever it has started ends with it. */
export class ConsoleShell {
  readonly #shell: ChildProcess;
  #output = '';
  #commands = 0;

  constructor(directory: string, environment: Readonly<Record<string, string>>) {
    // A process group of its own, so that what runs in the background can be ended too.
    this.#shell = spawn('bash', ['--noprofile', '--norc'], {
      cwd: directory,
      env: { ...process.env, ...environment },
      stdio: ['pipe', 'pipe', 'pipe'],
      detached: true,
    });
    const keep = (chunk: Buffer): void => {
      this.#output += chunk.toString();
    };
    this.#shell.stdout?.on('data', keep);
    this.#shell.stderr?.on('data', keep);
    this.#shell.stdin?.on('error', () => {});
    this.#write('exec 2>&1');
  }

  #write(line: string): void {
    this.#shell.stdin?.write(`${line}\n`);
  }

  /** The lines that a command prints. */
  async run(command: string, timeoutMs: number): Promise<string[]> {
    const end = `--- end of command ${++this.#commands} ---`;
    const deadline = performance.now() + timeoutMs;
    this.#output = '';
    // A command that reads its input must not consume the following commands.
    this.#write(`{ ${command}\n} < /dev/null; echo; echo '${end}'`);
    while (!this.#output.includes(`${end}\n`)) {
      if (performance.now() > deadline || this.#shell.exitCode !== null)
        throw new Error(`no end of '${command}'; it printed: ${this.#output}`);
      await delay(5);
    }
    // A program may leave its last line open, so one line end was added.
    const printed = this.#output.slice(0, this.#output.indexOf(end)).replace(/\n$/, '').replace(/\n$/, '');
    return printed === '' ? [] : printed.split('\n');
  }

  /** Runs an example, and returns the output of its last attempt. */
  async runExample({ command, expected, isRetried }: ConsoleExample, timeoutMs: number): Promise<string[]> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const begunMs = performance.now();
      const printed = await this.run(command, timeoutMs);
      const endedMs = performance.now();
      if (!isRetried || printsAsExpected(expected, printed) || endedMs > deadline) return printed;
      await delay(Math.max(RETRY_MS, 2 * (endedMs - begunMs)));
    }
  }

  async stop(): Promise<void> {
    const { pid } = this.#shell;
    const closed = new Promise((resolve) => this.#shell.once('close', resolve));
    if (pid !== undefined) process.kill(-pid, 'SIGKILL');
    await closed;
  }
}
