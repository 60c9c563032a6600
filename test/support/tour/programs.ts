/** The processes of the tour. Each is `process.execPath`, because a small image has no other program. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

const POLL_MS = 50;

export const QUOIN_BIN = join(
  dirname(createRequire(import.meta.url).resolve('quoin/package.json')),
  'bin',
  'quoin',
);

const running = new Set<Program>();

/** Prints what a step that has not ended in time is waiting for. If the test shows no such report, the step's thread was blocked. */
export function reportIfHanging(timeoutMs: number): void {
  setTimeout(() => {
    process.stdout.write(`the step still waits for: ${process.getActiveResourcesInfo().join(', ')}\n`);
    for (const { output } of running)
      process.stdout.write(`a child still runs, and has printed: ${output.slice(-1000)}\n`);
  }, timeoutMs).unref();
}

/** A child process, which is killed when the step ends. */
export class Program {
  output = '';
  readonly #child;
  readonly #closed: Promise<unknown>;
  #hasClosed = false;

  constructor(args: readonly string[], environment: NodeJS.ProcessEnv = {}) {
    const env = { ...process.env, ...environment };
    this.#child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'], env });
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.output += text;
      });
    const kill = (): void => void this.#child.kill('SIGKILL');
    process.once('exit', kill);
    running.add(this);
    this.#closed = once(this.#child, 'close').then(() => {
      this.#hasClosed = true;
      running.delete(this);
      process.off('exit', kill);
    });
  }

  /** Resolves with the first match in the output. */
  async waitForOutput(pattern: RegExp): Promise<string> {
    while (!pattern.test(this.output) && !this.#hasClosed) await delay(POLL_MS);
    return pattern.exec(this.output)?.[0] ?? this.#fail();
  }

  /** Resolves with the output, and rejects unless the exit code is 0. */
  async waitForSuccess(): Promise<string> {
    await this.#closed;
    return this.#child.exitCode === 0 ? this.output : this.#fail();
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#closed;
  }

  #fail(): never {
    const { spawnargs, exitCode, signalCode } = this.#child;
    throw new Error(`${spawnargs.join(' ')} ended with ${exitCode ?? signalCode}:\n${this.output}`);
  }
}

export const runQuoin = (...args: readonly string[]): Promise<string> =>
  new Program([QUOIN_BIN, ...args]).waitForSuccess();
