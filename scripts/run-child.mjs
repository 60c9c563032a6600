/** Runs a program in the foreground: same terminal, signals handed on, its exit code returned. */
import { spawn } from 'node:child_process';
import { constants } from 'node:os';
import { isAbandoned, ROOT } from './ensure.mjs';

const FORWARDED_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'];
const PARENT_POLL_MS = 200;

/** Resolves to the child's exit code; 128 + the signal's number when a signal ended it. `environment` adds variables. */
export function runChild(command, args, environment = {}) {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, {
      cwd: ROOT,
      stdio: 'inherit',
      env: { ...process.env, ...environment },
    });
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
    child.on('exit', (code, signal) => {
      done();
      resolve(code ?? 128 + (constants.signals[signal] ?? 0));
    });
  });
}
