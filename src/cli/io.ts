/** Everything that the command line uses of its process, so that tests can call `run` as a shell does. */

import { once } from 'node:events';
import { relative } from 'node:path';
import { Writable } from 'node:stream';
import type { Command } from 'commander';
import { visibleLine } from '../base/visible-text.js';

/** A destination for text and bytes. */
export interface Output {
  write(chunk: string | Uint8Array): unknown;
}

export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

export interface CliIo {
  readonly stdout: Output;
  readonly stderr: Output;
  readonly stdin: AsyncIterable<Uint8Array | string>;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** True when stdout is a terminal, so that progress can be drawn and the user can be prompted. */
  readonly interactive: boolean;
  /** Returns the current size of the terminal. Absent if stdout is not a terminal. */
  readonly terminalSize?: () => TerminalSize;
  /**
   * Calls back when the process is asked to stop (`stopping.ts` lists the ways). `again` is true from the second time on. Returns
   * a function that stops listening.
   */
  onStop(callback: (again: boolean) => void): () => void;
  /** Calls back when the process is told to reload its files (SIGHUP). Returns a function that stops listening. */
  onHangUp(callback: () => void): () => void;
}

/** The context of a command: where to print, and where to set an exit code other than 0. */
export interface CliContext {
  readonly io: CliIo;
  /** Loads the program with all its commands. Usually only the command that runs is loaded. */
  readonly wholeProgram: () => Promise<Command>;
  exitCode: number;
}

/** Quotes a word for a shell if necessary. */
export function quoteForShell(text: string): string {
  return /^[\w./,:=@-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}

/** Writes one line. */
export function printLine(output: Output, text: string): void {
  output.write(`${text}\n`);
}

export function printJson(io: CliIo, value: unknown): void {
  printLine(io.stdout, visibleLine(JSON.stringify(value)));
}

/** Waits for a slow reader, because a stream keeps in memory all that it has not written yet. */
export async function untilDrained(output: Output): Promise<void> {
  if (output instanceof Writable && output.writableNeedDrain) await once(output, 'drain');
}

/** Reads stdin until its end. */
export async function readStdin(io: CliIo): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of io.stdin) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks);
}

/** Returns the shortest path that can be typed in the working directory. */
export function shortPath(path: string): string {
  const fromHere = relative(process.cwd(), path);
  return fromHere === '' || fromHere.startsWith('..') ? path : fromHere;
}
