/**
 * A load generator process: `quoin bench --supervised`. It reports its measurements each second, and ends when it
 * is asked to, or when this process is gone.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { entryPath } from '../up/node-process.js';

/** How long the last responses may take after the process was asked to stop. */
const STOP_GRACE_MS = 10_000;
const MESSAGE_KEPT_CHARACTERS = 1000;

/** A report of the process, with the fields of `Load` in `supervisor.proto`. */
export interface LoadProgress {
  readonly seconds: number;
  readonly measured: readonly {
    readonly kind: string;
    readonly errors: number;
    readonly latencies: Uint8Array;
  }[];
}

export interface LoadReport extends LoadProgress {
  readonly id: string;
  readonly running: boolean;
  readonly problem: string;
}

export class LoadProcess {
  readonly id: string;
  readonly #child: ChildProcess;
  readonly #ended: Promise<void>;
  #running = true;
  #progress: LoadProgress = { seconds: 0, measured: [] };
  #problem = '';

  constructor(id: string, options: readonly string[], password: string) {
    this.id = id;
    // `--supervised` comes first, so that no option can select another benchmark.
    const args = ['bench', '--supervised', ...options];
    this.#child = spawn(process.execPath, [...process.execArgv, entryPath(), ...args], {
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      env: { ...process.env, QUOIN_PASSWORD: password },
      serialization: 'advanced',
    });
    this.#child.stderr?.on('data', (chunk: Buffer) => {
      this.#problem = (this.#problem + chunk.toString()).slice(-MESSAGE_KEPT_CHARACTERS);
    });
    this.#child.on('message', (progress) => {
      this.#progress = progress as LoadProgress;
    });
    this.#ended = new Promise((resolve) => {
      const ended = (): void => {
        this.#running = false;
        resolve();
      };
      this.#child.once('close', ended);
      this.#child.once('error', (error) => {
        this.#problem = error.message;
        ended();
      });
    });
  }

  report(): LoadReport {
    return { ...this.#progress, id: this.id, running: this.#running, problem: this.#problem.trim() };
  }

  /** Resolves with the last report when the process has ended. */
  async stop(): Promise<LoadReport> {
    if (this.#running) this.#child.kill('SIGTERM');
    const grace = setTimeout(() => this.#child.kill('SIGKILL'), STOP_GRACE_MS);
    await this.#ended;
    clearTimeout(grace);
    return this.report();
  }
}
