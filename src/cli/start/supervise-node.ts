/** `quoin start --restart`: runs a node in a child process, and restarts it after a crash in native code. */
import { type ChildProcess, spawn } from 'node:child_process';
import {
  CRASH_SIGNALS,
  type NodeExit,
  signalChild,
  toNodeExit,
} from '../../env/real/platform/process-control.js';
import type { CliIo } from '../io.js';
import { buildNodeEnvironment, buildNodeFlags } from '../up/node-process.js';
import { CrashCounter, MAX_CRASHES } from './crash-counter.js';

export interface SuperviseOptions {
  readonly io: Pick<CliIo, 'onStop' | 'onHangUp'>;
  readonly dataDirectory: string;
  readonly args: readonly string[];
  /** The value of `limits.memory`, if it is set. */
  readonly memoryBytes?: number | undefined;
  readonly warn: (message: string) => void;
}

/** Resolves with the exit code of the last process. */
export async function superviseNode({
  io,
  dataDirectory,
  args,
  memoryBytes,
  warn,
}: SuperviseOptions): Promise<number> {
  let child: ChildProcess | undefined;
  let isStopped = false;
  const forget = io.onStop((again) => {
    isStopped = true;
    if (again) child?.kill('SIGKILL');
    // Ctrl-C reaches the child too, and a second signal would end it at once.
    else if (child?.connected === true) child.disconnect();
  });
  const forgetHangUps = io.onHangUp(() => child && signalChild(child, 'SIGHUP'));
  try {
    for (const crashes = new CrashCounter(dataDirectory); ;) {
      crashes.noteStart();
      child = spawnNode(args, memoryBytes);
      const { code, signal } = await waitForExit(child);
      if (isStopped || !CRASH_SIGNALS.has(signal)) return code ?? 1;
      if (!crashes.noteExit(signal)) {
        warn(
          `the node's process has ended with ${signal} ${MAX_CRASHES} times in a row, and is not started again`,
        );
        return 1;
      }
      warn(`the node's process has ended with ${signal}, and is started again`);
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
function spawnNode(args: readonly string[], memoryBytes: number | undefined): ChildProcess {
  const script = process.argv[1] ?? '';
  return spawn(process.execPath, [...buildNodeFlags(memoryBytes), ...process.execArgv, script, ...args], {
    stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
    env: buildNodeEnvironment(),
  });
}

function waitForExit(child: ChildProcess): Promise<NodeExit> {
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (code, signal) => resolve(toNodeExit(code, signal)));
  });
}
