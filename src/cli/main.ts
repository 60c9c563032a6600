/**
 * The process `quoin`: passes the real stdin, stdout, stderr and signals to `run`, and sets the exit code. The process ends when
 * its event loop is empty, so that output to a pipe is complete. Whatever still keeps the loop busy after LINGER_MS is not waited
 * for, except for a transaction of the store.
 */
import type { CliIo } from './io.js';
import { onHangUp, onStop } from './start/stopping.js';

const LINGER_MS = 1000;
/** These commands only print, so they have nothing left to do once their reader is gone. */
const PRINTING_COMMANDS: ReadonlySet<string | undefined> = new Set(['get', 'scan', 'logs', 'table', 'top']);
/** Read before the other modules are loaded, because the parent may end in the meantime. */
const parentId = process.ppid;
/** Number of running commands that end only when they are asked to. */
let servers = 0;

const [{ QuoinError }, { formatFailure }, { run }, { isLoopHeld }] = await Promise.all([
  import('../base/errors.js'),
  import('./failure.js'),
  import('./run.js'),
  import('../env/real/exit-guard.js'),
]);

process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  // A node continues to serve when its output can no longer be written, because the reader is gone or the disk is full.
  if (servers > 0) return;
  if (error.code === 'EPIPE') {
    // `quoin scan | head` closes the pipe early, which is not a failure. Other commands finish, so that their exit code is true.
    if (PRINTING_COMMANDS.has(process.argv[2])) process.exit(0);
    return;
  }
  process.stderr.write(
    `${formatFailure(new QuoinError('DISK_FAILED', `cannot write the output: ${error.message}`))}\n`,
  );
  process.exit(1);
});
process.stderr.on('error', () => undefined);

const io: CliIo = {
  stdout: process.stdout,
  stderr: process.stderr,
  stdin: process.stdin,
  environment: process.env,
  interactive: process.stdout.isTTY === true,
  ...(process.stdout.isTTY === true
    ? { terminalSize: () => ({ columns: process.stdout.columns, rows: process.stdout.rows }) }
    : {}),
  onHangUp,
  onStop: (callback) => {
    servers++;
    const forget = onStop(parentId, process.env, callback);
    return () => {
      servers--;
      forget();
    };
  },
};

process.exitCode = await run(process.argv.slice(2), io);
setInterval(() => {
  if (!isLoopHeld()) process.exit();
}, LINGER_MS).unref();
