/** When a long-running process treats the end of its terminal or of its parent as a request to stop. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { onStop } from '../../src/cli/start/stopping.js';
import { until } from '../env/until.js';
import { buildProgram } from '../support/processes/program.js';
import { createTestDirectory } from '../support/test-directory.js';
import { requireTools } from '../support/tools.js';

requireTools('bash', 'linux', 'util-linux');

let directory: string;
let started: ChildProcess[];
let diaries: Diary[];

beforeEach(() => {
  directory = createTestDirectory();
  started = [];
  diaries = [];
});
afterEach(async () => {
  // After a failure some processes may be left without a parent.
  for (const left of diaries) if (!left.read().includes('stopped')) process.kill(await left.pid(), 'SIGKILL');
  for (const child of started) {
    if (child.exitCode !== null || child.signalCode !== null) continue;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }
});

/** The path of the built `diary-process.ts`. */
let diarist: string;
beforeAll(async () => {
  diarist = await buildProgram(new URL('./diary-process.ts', import.meta.url));
});

interface Diary {
  readonly path: string;
  read(): string;
  /** Resolves with the process id once the process is running. */
  pid(): Promise<number>;
}

function diary(name: string): Diary {
  const path = `${directory}/${name}`;
  const read = (): string => (existsSync(path) ? readFileSync(path, 'utf8') : '');
  const made: Diary = {
    path,
    read: () => read().replace(/^\d+ /, '').trim(),
    pid: async () => {
      await until(() => read().endsWith(' '));
      return Number.parseInt(read(), 10);
    },
  };
  diaries.push(made);
  return made;
}

/** Returns the shell command that starts the program; `PROGRAM`, its path, is in the environment. */
const command = (to: Diary, before = ''): string =>
  `DIARY=${to.path} ${before} ${process.execPath} "$PROGRAM"`;

function start(
  words: readonly string[],
  environment: Readonly<Record<string, string | undefined>>,
): ChildProcess {
  const [program = '', ...args] = words;
  const child = spawn(program, args, {
    env: { ...process.env, PROGRAM: diarist, ...environment },
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  started.push(child);
  return child;
}

describe('A server', () => {
  test('ends at once when it is told to stop again, not when its terminal closes meanwhile', () => {
    const told: boolean[] = [];
    // Earlier files of this worker may have left listeners that end the process, so only the new one is called.
    const deliver = (signal: NodeJS.Signals): void =>
      (process.listeners(signal).at(-1) as NodeJS.SignalsListener)(signal);
    const forget = onStop(process.ppid, {}, (again) => told.push(again));
    try {
      deliver('SIGTERM');
      deliver('SIGHUP');
      expect(told).toEqual([false]);
      deliver('SIGTERM');
      expect(told).toEqual([false, true]);
    } finally {
      forget();
      // This is the test runner's process: with its IPC channel unreferenced it would exit when idle.
      process.channel?.ref();
    }
  });

  test('does not count a signal as the second when its parent has closed the channel first', () => {
    const told: boolean[] = [];
    const forget = onStop(process.ppid, {}, (again) => told.push(again));
    process.listeners('disconnect').at(-1)!();
    process.listeners('SIGINT').at(-1)!('SIGINT');
    forget();
    process.channel?.ref();
    expect(told).toEqual([false, false]);
  });

  test('survives its terminal under nohup, and stops with it otherwise', async () => {
    const [detached, attached] = [diary('detached'), diary('attached')];
    const jobs = `${command(detached, 'nohup')} >/dev/null 2>&1 & ${command(attached)} & wait`;
    const terminal = start(['script', '--quiet', '--command', 'bash --norc -ic "$JOBS"', '/dev/null'], {
      JOBS: jobs,
    });
    const pid = await detached.pid();
    await attached.pid();
    terminal.kill('SIGKILL');
    await until(() => attached.read().includes('stopped') && detached.read() === 'hung-up');
    process.kill(pid, 'SIGTERM');
    await until(() => detached.read() === 'hung-up stopped');
  });

  test('stops when its parent shell exits, only if npm started it in that session', async () => {
    const [npms, script, session] = [diary('npm'), diary('script'), diary('session')];
    const shell = start(
      [
        'sh',
        '-c',
        `npm_lifecycle_event=start ${command(npms)} & ${command(script)} & npm_lifecycle_event=start ${command(session, 'setsid')} & wait`,
      ],
      { npm_lifecycle_event: undefined },
    );
    const pids = [await script.pid(), await session.pid()];
    await npms.pid();
    shell.kill('SIGTERM');
    await until(() => npms.read() === 'stopped');
    for (const pid of pids) process.kill(pid, 'SIGTERM');
    await until(() => script.read() === 'stopped' && session.read() === 'stopped');
    expect(shell.signalCode).toBe('SIGTERM');
  });
});
