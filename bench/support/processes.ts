/**
 * Child processes of benchmarks and tests. Their output is kept. They are first asked to stop and then killed, and they always
 * end with this process, even if it is interrupted or fails.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { constants } from 'node:os';
import { promisify } from 'node:util';

/** Output kept for error messages; older output is dropped. */
const OUTPUT_KEPT_BYTES = 64 * 1024;
const STOP_TIMEOUT_MS = 15_000;

/** How long children may take to end when this process is asked to stop. */
const INTERRUPTED_TIMEOUT_MS = 5000;

const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

let listensToSignals = false;

/** When this process is asked to stop (Ctrl-C), it first stops its children, so that none outlives it and each can clean up. */
function listenToSignals(): void {
  if (listensToSignals) return;
  listensToSignals = true;
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.once(signal, () => {
      const end = (): void => process.exit(128 + constants.signals[signal]);
      setTimeout(end, INTERRUPTED_TIMEOUT_MS);
      for (const child of running) {
        child.once('exit', () => {
          if (running.size === 0) end();
        });
        child.kill('SIGTERM');
      }
      if (running.size === 0) end();
    });
  }
}

function trackChild(child: ChildProcess): void {
  listenToSignals();
  running.add(child);
  child.once('exit', () => running.delete(child));
  child.once('error', () => {
    // The process could not be started, so no exit event will follow.
    if (child.pid === undefined) running.delete(child);
  });
}

export interface RunningProcess {
  readonly pid: number;
  /** Recent output to stdout and stderr. */
  output(): string;
  /** Resolves with the first line of stdout, past or future, that `accept` accepts. Rejects when the process ends or the time is over. */
  line(accept: (line: string) => boolean, timeoutMs: number): Promise<string>;
  /** Calls `listener` for every later line of stdout. */
  onLine(listener: (line: string) => void): void;
  write(text: string): void;
  kill(signal: NodeJS.Signals): void;
  /** Resolves with the exit code when the process has ended (null: a signal ended it). */
  readonly exited: Promise<number | null>;
  /** Asks the process to stop, and kills it if it does not. */
  stop(signal?: NodeJS.Signals): Promise<void>;
}

/** Starts a program. Rejects when it cannot be started at all. */
export async function startProcess(
  command: string,
  args: readonly string[],
  options: { readonly directory?: string; readonly environment?: Readonly<Record<string, string>> } = {},
): Promise<RunningProcess> {
  const child = spawn(command, args, {
    cwd: options.directory,
    env: { ...process.env, ...options.environment },
    stdio: ['pipe', 'pipe', 'pipe'],
  });
  let output = '';
  const lines: string[] = [];
  let partialLine = '';
  const listeners = new Set<(line: string) => void>();
  const keep = (text: string): void => {
    output = (output + text).slice(-OUTPUT_KEPT_BYTES);
  };
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    keep(text);
    const parts = (partialLine + text).split('\n');
    partialLine = parts.pop() ?? '';
    for (const line of parts) {
      if (lines.length < 1000) lines.push(line);
      for (const listener of listeners) listener(line);
    }
  });
  child.stderr.setEncoding('utf8').on('data', keep);
  // If the program ends during a write, its exit event reports that.
  child.stdin.on('error', () => {});
  trackChild(child);
  const exited = new Promise<number | null>((resolve) => {
    // The last output may still be in the pipes, so one whole loop iteration passes. 'close' would also wait for grandchildren.
    child.once('exit', (code) => setImmediate(() => setImmediate(resolve, code)));
  });
  await new Promise<void>((resolve, reject) => {
    child.once('spawn', resolve);
    child.once('error', reject);
  });

  const line = (accept: (line: string) => boolean, timeoutMs: number): Promise<string> =>
    new Promise((resolve, reject) => {
      const earlier = lines.find(accept);
      if (earlier !== undefined) {
        resolve(earlier);
        return;
      }
      const finish = (): void => {
        clearTimeout(timer);
        listeners.delete(listener);
      };
      const fail = (reason: string): void => {
        finish();
        reject(new Error(`${command} ${args.join(' ')}: ${reason}; its output was:\n${output}`));
      };
      const timer = setTimeout(() => fail(`no expected line within ${timeoutMs} ms`), timeoutMs);
      const listener = (candidate: string): void => {
        if (!accept(candidate)) return;
        finish();
        resolve(candidate);
      };
      listeners.add(listener);
      void exited.then((code) => {
        if (listeners.has(listener)) fail(`ended with ${code ?? child.signalCode}`);
      });
    });

  return {
    pid: child.pid!,
    output: () => output,
    line,
    onLine: (listener) => listeners.add(listener),
    write: (text) => child.stdin.write(text),
    kill: (signal) => child.kill(signal),
    exited,
    stop: async (signal = 'SIGTERM') => {
      if (child.exitCode !== null || child.signalCode !== null) return;
      child.kill(signal);
      const timer = setTimeout(() => child.kill('SIGKILL'), STOP_TIMEOUT_MS);
      await exited;
      clearTimeout(timer);
    },
  };
}

const execute = promisify(execFile);

/** Runs a program to its end and returns its stdout. Rejects with its stderr when it fails. */
export async function runProcess(
  command: string,
  args: readonly string[],
  options: { readonly timeoutMs?: number; readonly environment?: Readonly<Record<string, string>> } = {},
): Promise<string> {
  const execution = execute(command, [...args], {
    timeout: options.timeoutMs ?? 600_000,
    killSignal: 'SIGKILL',
    maxBuffer: 256 * 1024 * 1024,
    env: { ...process.env, ...options.environment },
  });
  trackChild(execution.child);
  return (await execution).stdout;
}
