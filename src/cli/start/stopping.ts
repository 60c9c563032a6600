/**
 * Decides when a process that runs until it is asked to stop has to stop:
 *
 * - SIGINT and SIGTERM: always.
 * - SIGHUP: unless the process has no terminal and has files to reload (`onHangUp`), or is detached from its terminal, as with
 *   `nohup`. Node.js does not keep the setting that SIGHUP is ignored, so `nohup` is recognized by other traces: its name in the
 *   environment, and no standard stream that is a terminal.
 * - The channel to the parent process closes. `quoin up` opens one to each of its nodes.
 * - npm started the process, and the shell between them is gone. npm sends a signal only to that shell, which ends because of it.
 *
 * The end of any other parent does not matter: the parent of a service, or of a command under `nohup` or `setsid`, may end at any
 * time.
 */
import { closeSync, constants, openSync } from 'node:fs';
import { basename } from 'node:path';
import { isatty } from 'node:tty';
import { readSessionId } from '../../env/real/platform/processes.js';
import { hasSignals } from '../../env/real/platform/system.js';

export type Environment = Readonly<Record<string, string | undefined>>;

const PARENT_POLL_MS = 200;
const STANDARD_STREAMS = [0, 1, 2];

/** Returns whether the process has a controlling terminal that could close, even if no stream is connected to it. */
function hasTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', constants.O_RDONLY | constants.O_NOCTTY));
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns whether the process is the first of its session (`setsid`, `detached: true`), which means that it was started to run
 * independently.
 */
function leadsSession(): boolean {
  const session = readSessionId();
  // Where the system does not say, the first process of a session is known by having no terminal.
  return session === undefined ? !hasTerminal() : session === process.pid;
}

function isDetachedFromTerminal(environment: Environment): boolean {
  // Shells put the name of the command that they start into `_`. It still says `nohup` in the program that `nohup` runs.
  if (basename(environment._ ?? '') === 'nohup') return true;
  return !STANDARD_STREAMS.some((descriptor) => isatty(descriptor)) && hasTerminal();
}

/**
 * Calls back when the parent process is gone, unless `outlived` says that it ended with a closing terminal that this process is
 * meant to survive.
 */
function watchParent(parentId: number, outlived: () => boolean, callback: () => void): () => void {
  let gone = false;
  const timer = setInterval(() => {
    if (process.ppid === parentId) return;
    // The terminal may signal this process shortly after its parent has ended, so the decision waits for the next poll.
    if (!gone) gone = true;
    else {
      clearInterval(timer);
      if (!outlived()) callback();
    }
  }, PARENT_POLL_MS).unref();
  return () => clearInterval(timer);
}

const hangUpListeners = new Set<() => void>();

/** Calls back for each SIGHUP, the usual signal for a service to reload its files. Returns a function that stops listening. */
export function onHangUp(callback: () => void): () => void {
  hangUpListeners.add(callback);
  return () => hangUpListeners.delete(callback);
}

/**
 * Calls back each time the process is asked to stop. `again` is true from the second time on. Returns a function that stops
 * listening. `parentId` is the parent at the start of the process.
 */
export function onStop(
  parentId: number,
  environment: Environment,
  callback: (again: boolean) => void,
): () => void {
  let stopRequests = 0;
  const stop = (): void => {
    stopRequests++;
    callback(stopRequests > 1);
  };
  // A parent may close the channel before the same Ctrl-C has reached this process, so that request is not counted.
  const stopUncounted = (): void => {
    if (stopRequests === 0) callback(false);
  };
  // Events that follow from a signal, such as the end of a parent that received it too, do not count as a second request to stop.
  const stopOnce = (): void => {
    if (stopRequests === 0) stop();
  };
  const staysWithoutTerminal = isDetachedFromTerminal(environment);
  // Determined now, because a closing terminal is already gone when its signal arrives.
  const isService = hasSignals() && !hasTerminal();
  let terminalClosed = false;
  const hangUp = (): void => {
    for (const listener of hangUpListeners) listener();
    if (isService && hangUpListeners.size > 0) return;
    terminalClosed = true;
    if (!staysWithoutTerminal) stopOnce();
  };
  process.on('SIGINT', stop);
  process.on('SIGTERM', stop);
  process.on('SIGHUP', hangUp);
  process.on('disconnect', stopUncounted);
  process.channel?.unref();
  // The parent may have closed the channel before this listener existed. Bun also reports a process without a channel as disconnected.
  if (process.send !== undefined && process.connected === false) setImmediate(stopUncounted);
  const isStartedByNpm = environment.npm_lifecycle_event !== undefined && !leadsSession();
  const forgetParent = isStartedByNpm
    ? watchParent(parentId, () => terminalClosed && staysWithoutTerminal, stopOnce)
    : undefined;
  return () => {
    process.off('SIGINT', stop);
    process.off('SIGTERM', stop);
    process.off('SIGHUP', hangUp);
    process.off('disconnect', stopUncounted);
    forgetParent?.();
  };
}
