/**
 * The package as its users get it: built, and imported by its name. Applications that must be blocked, be killed or exit by
 * themselves run as separate processes.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type RunningProcess, startProcess } from '../../../bench/support/processes.js';
import { waitFor } from '../../../bench/support/wait.js';

export const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
export const TIMEOUT_MS = 240_000;

// The names are in variables, so that the compiler does not need the build that it produces.
const PACKAGE = 'quoin';
const CLIENT = 'quoin/client';
export const quoin = (await import(PACKAGE)) as typeof import('../../../src/index.js');
export const { connect } = (await import(CLIENT)) as typeof import('../../../src/client/index.js');

const programs: RunningProcess[] = [];
const directories: string[] = [];

/** Runs Node.js with these arguments, until `cleanUp` at the latest. */
export async function runNode(
  args: readonly string[],
  options: Parameters<typeof startProcess>[2] = { directory: ROOT },
): Promise<RunningProcess> {
  const program = await startProcess(process.execPath, args, options);
  programs.push(program);
  return program;
}

/** Runs a program that imports the package, as an application would. */
export function run(
  code: string,
  environment: Readonly<Record<string, string>> = {},
): Promise<RunningProcess> {
  return runNode(['--input-type=module', '-e', code], { directory: ROOT, environment });
}

/** Resolves with the program's exit code; it must exit by itself. */
export function end(program: RunningProcess): Promise<number | null | undefined> {
  let code: number | null | undefined;
  void program.exited.then((exitCode) => {
    code = exitCode;
  });
  return waitFor('the program to end by itself', TIMEOUT_MS, () => code).catch((error: unknown) => {
    throw new Error(`${String(error)}\n${program.output()}`);
  });
}

/** A fresh directory, which `cleanUp` removes. */
export function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'quoin-embedding-'));
  directories.push(directory);
  return directory;
}

/** After each test: ends the programs that it has started, and removes its directories. */
export async function cleanUp(): Promise<void> {
  await Promise.all(programs.splice(0).map((program) => program.stop('SIGKILL')));
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true, force: true });
}

/** An idle store keeps no process alive. These lines keep a program with a `store` running until it closes that. */
export const STAY_UNTIL_CLOSED = `const staying = setInterval(() => {}, 60_000);
  const closeStore = store.close.bind(store);
  store.close = () => (clearInterval(staying), closeStore());`;
