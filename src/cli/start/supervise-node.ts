/**
 * Runs a node in a child process, and restarts it after a crash in native code. LMDB trusts the pages of its file, so a damaged
 * page may end the process instead of returning an error.
 *
 * At each start the node checks all pages and rebuilds a damaged store. If it soon crashes again, it is told to rebuild the store
 * in any case.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DAMAGED_STORE_FILE } from '../../recovery/damaged-store.js';
import type { CliIo } from '../io.js';
import { buildNodeEnvironment, NODE_FLAGS } from '../up/node-process.js';

/**
 * Signals of a process that aborted or accessed invalid memory. SIGKILL is not among them: it comes from users, or from Linux
 * when memory runs out.
 */
const CRASH_SIGNALS: ReadonlySet<string | null> = new Set([
  'SIGABRT',
  'SIGBUS',
  'SIGSEGV',
  'SIGILL',
  'SIGTRAP',
]);
/** A crash within this time after a start counts as a repetition of the previous one. */
const CRASH_WINDOW_MS = 10 * 60_000;
/** After this many repeated crashes the node is not started again. */
const MAX_CRASHES = 5;

export interface SuperviseOptions {
  readonly io: Pick<CliIo, 'onStop' | 'onHangUp'>;
  readonly dataDirectory: string;
  readonly args: readonly string[];
  readonly warn: (message: string) => void;
}

/** Resolves with the exit code of the last process. */
export async function superviseNode({ io, dataDirectory, args, warn }: SuperviseOptions): Promise<number> {
  let child: ChildProcess | undefined;
  let isStopped = false;
  const forget = io.onStop(() => {
    isStopped = true;
    child?.kill('SIGTERM');
  });
  const forgetHangUps = io.onHangUp(() => child?.kill('SIGHUP'));
  try {
    for (let crashes = 0; ; ) {
      const startedAtMs = performance.now();
      child = spawnNode(args);
      const { code, signal } = await waitForExit(child);
      if (isStopped || !CRASH_SIGNALS.has(signal)) return code ?? 1;
      crashes = performance.now() - startedAtMs < CRASH_WINDOW_MS ? crashes + 1 : 1;
      if (crashes >= MAX_CRASHES) {
        warn(
          `the node's process has ended with ${signal} ${crashes} times in a row, and is not started again`,
        );
        return 1;
      }
      warn(`the node's process has ended with ${signal}, and is started again`);
      if (crashes > 1) writeFileSync(join(dataDirectory, DAMAGED_STORE_FILE), `ended with ${signal}\n`);
    }
  } finally {
    forget();
    forgetHangUps();
  }
}

/**
 * Spawns the node with the runtime flags that it cannot set itself, followed by those that this process was started with. The
 * child stops when its IPC channel closes, so it does not outlive this process.
 */
function spawnNode(args: readonly string[]): ChildProcess {
  const script = process.argv[1] ?? '';
  return spawn(process.execPath, [...NODE_FLAGS, ...process.execArgv, script, ...args], {
    stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
    env: buildNodeEnvironment(),
  });
}

interface ProcessExit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

function waitForExit(child: ChildProcess): Promise<ProcessExit> {
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (code, signal) => resolve({ code, signal }));
  });
}
