/** Runs a program in the foreground: same terminal, signals handed on, its exit code returned. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { isAbandoned, ROOT } from './ensure.mjs';

const FORWARDED_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'];
const PARENT_POLL_MS = 200;

/** Kills the child and its descendants. */
function killGroup({ pid }) {
  try {
    process.kill(-pid, 'SIGKILL');
  } catch (error) {
    if (error.code !== 'ESRCH') throw error;
  }
}

/**
 * Runs a program without input until it ends or `abortSignal` fires, which kills its whole process group. Resolves to its
 * exit code, or to undefined if it was aborted.
 */
export async function runChildUntil(abortSignal, command, args, environment = {}) {
  if (abortSignal.aborted) return undefined;
  const env = { ...process.env, ...environment };
  const child = spawn(command, args, {
    cwd: ROOT,
    stdio: ['ignore', 'inherit', 'inherit'],
    env,
    detached: true,
  });
  const kill = () => killGroup(child);
  abortSignal.addEventListener('abort', kill);
  const [code] = await once(child, 'exit').finally(() => abortSignal.removeEventListener('abort', kill));
  return code ?? (abortSignal.aborted ? undefined : 1);
}

/**
 * Resolves to the child's exit code; 128 + the signal's number when a signal ended it. With `onOutput` the child does not get the
 * terminal, and that function receives what it prints.
 */
export function runChild(command, args, onOutput) {
  return new Promise((resolve, reject) => {
    const stdio = onOutput === undefined ? 'inherit' : ['ignore', 'pipe', 'pipe'];
    const child = spawn(command, args, { cwd: ROOT, stdio });
    child.stdout?.on('data', onOutput);
    child.stderr?.on('data', onOutput);
    // A terminal sends Ctrl-C to the whole process group, so the child has had it already; a second copy would mean
    // 'at once' to programs that stop gently on the first.
    const forward = (signal) => {
      if (signal === 'SIGINT' && process.stdin.isTTY) return;
      child.kill(signal);
    };
    for (const signal of FORWARDED_SIGNALS) process.on(signal, forward);
    // A signal to npm does not come this far.
    const watch = setInterval(() => {
      if (!isAbandoned()) return;
      clearInterval(watch);
      child.kill('SIGTERM');
    }, PARENT_POLL_MS);
    const done = () => {
      clearInterval(watch);
      for (const signal of FORWARDED_SIGNALS) process.off(signal, forward);
    };
    child.on('error', (error) => {
      done();
      reject(error);
    });
    child.on('close', (code, signal) => {
      done();
      resolve(code ?? 128 + (constants.signals[signal] ?? 0));
    });
  });
}
