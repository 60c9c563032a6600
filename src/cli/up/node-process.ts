/**
 * A node that runs as a child process. It has its own process group, so that Ctrl-C reaches only the parent, which then
 * stops the nodes in order. A channel tells the node when the parent is gone, so that no node keeps running without it.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, existsSync, openSync, readFileSync, statSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { ERRORS, type ErrorCode } from '../../base/errors.js';
import { computeHeapSizes, FULL_HEAP_BUDGET_BYTES } from '../../base/memory/budget.js';
import { findHeapFlagMb, OLD_SPACE_BYTES } from '../../base/memory/heap.js';
import { sourceUrl } from '../../base/source-folder.js';
import { computeDefaultBudget, readLocalNodeCount } from '../../env/real/memory.js';
import { inheritOwner } from '../../env/real/permissions.js';
import { renamePath, retryWhileBusy } from '../../env/real/platform/busy-files.js';
import { type NodeExit, signalChild, toNodeExit } from '../../env/real/platform/process-control.js';
import { loadConfiguration } from '../start/configuration.js';
import type { NodeLayout } from './layout.js';

/** A log larger than this is renamed when its node starts. One earlier log is kept. */
const MAX_LOG_BYTES = 16 * 1024 * 1024;
const TAIL_BYTES = 4096;

/** Returns the entry file of the command line: the built one, or the source under a loader in development. */
export function entryPath(): string {
  const built = fileURLToPath(sourceUrl('cli/main.js'));
  return existsSync(built) ? built : built.replace(/\.js$/, '.ts');
}

/**
 * A node creates many short-lived objects (requests, frames). A larger young generation is collected less often, which matters
 * most for pipelined writes, and costs some tens of megabytes.
 *
 * V8 marks the whole heap as soon as the free space of the old generation is smaller than the young generation. After each
 * collection it leaves some 40 MB to the small old generation of a node, so with a large young generation it would never stop
 * marking, which took a fifth of all CPU time under writes. The second flag prevents this.
 *
 * The third flag lets a node return memory when it is idle (`env/real/quiet-collection.ts`).
 *
 * V8's memory reducer takes a light load for idleness. It then compacts the heap and discards compiled code, on all nodes at about
 * the same time, which delays requests by a tenth of a second and more. Only a small node needs the memory that this saves.
 *
 * The sizes follow from the node's memory budget, unless this process was started with sizes of its own.
 */
export function buildNodeFlags(budgetBytes = computeDefaultBudget()): string[] {
  const sizes = computeHeapSizes(budgetBytes);
  const semiSpaceMb = findHeapFlagMb('max-semi-space-size') ?? sizes.semiSpaceMb;
  const isHeapLowered =
    findHeapFlagMb('max-old-space-size') === undefined && sizes.oldSpaceMb * 2 ** 20 < OLD_SPACE_BYTES;
  return [
    `--max-semi-space-size=${semiSpaceMb}`,
    `--initial-old-space-size=${findHeapFlagMb('initial-old-space-size') ?? Math.min(256, 8 * semiSpaceMb)}`,
    '--expose-gc',
    ...(budgetBytes >= FULL_HEAP_BUDGET_BYTES ? ['--no-memory-reducer'] : []),
    ...(isHeapLowered ? [`--max-old-space-size=${sizes.oldSpaceMb}`] : []),
  ];
}

export interface NodeMemory {
  /** The value of `limits.memory`, if it is set. */
  readonly configuredBytes: number | undefined;
  /** The number of nodes that this process runs. By default they divide its memory. */
  readonly nodeCount: number;
}

function readConfiguredMemory(
  { configurationPath }: NodeLayout,
  overrides: readonly string[],
): number | undefined {
  try {
    return loadConfiguration(configurationPath, overrides).configuration.limits.memoryBytes;
  } catch {
    // The node itself reports what is wrong with its configuration.
    return undefined;
  }
}

/**
 * Keys and values are outside the JavaScript heap, in memory of the C library, where almost every access misses the TLB with 4
 * KiB pages. This setting makes glibc (2.35 and later) ask Linux for pages of 2 MiB. Other C libraries ignore it.
 */
const LARGE_PAGES = 'glibc.malloc.hugetlb=1';

/**
 * Buffers of at least this size are mapped individually, and so return to the system as soon as they are free. By default glibc
 * raises the limit up to 32 MiB and keeps smaller buffers for reuse. After a busy period, free memory would then stay between
 * memory in use for good. Most buffers that a request needs are below this size.
 */
const MAPPED_BUFFERS = `glibc.malloc.mmap_threshold=${64 * 1024}`;

const MEMORY_SETTINGS = `${LARGE_PAGES}:${MAPPED_BUFFERS}`;

/** The parent's environment, with these settings for glibc. The parent's own settings come last, and so take precedence. */
export function buildNodeEnvironment(): NodeJS.ProcessEnv {
  const { GLIBC_TUNABLES: given } = process.env;
  return {
    ...process.env,
    GLIBC_TUNABLES: given === undefined ? MEMORY_SETTINGS : `${MEMORY_SETTINGS}:${given}`,
  };
}

function openLogFile(path: string): number {
  if (existsSync(path) && statSync(path).size > MAX_LOG_BYTES) renamePath(path, `${path}.1`);
  const log = retryWhileBusy(() => openSync(path, 'a'));
  inheritOwner(path);
  return log;
}

export class SpawnedNode {
  readonly exited: Promise<NodeExit>;
  readonly #child: ChildProcess;
  #exit: NodeExit | undefined;

  /** `output` is a file that the node's output is appended to, or `inherit`. */
  constructor(
    args: readonly string[],
    output: { readonly path: string } | 'inherit',
    { configuredBytes, nodeCount }: NodeMemory,
    variables?: Readonly<Record<string, string>>,
  ) {
    const localNodes = nodeCount * readLocalNodeCount();
    const flags = buildNodeFlags(configuredBytes ?? computeDefaultBudget(localNodes));
    const log = output === 'inherit' ? output : openLogFile(output.path);
    try {
      this.#child = spawn(process.execPath, [...process.execArgv, ...flags, entryPath(), ...args], {
        detached: true,
        windowsHide: true,
        env: { ...buildNodeEnvironment(), ...variables, QUOIN_LOCAL_NODES: String(localNodes) },
        stdio: ['ignore', log, log, 'ipc'],
      });
    } finally {
      if (log !== 'inherit') closeSync(log);
    }
    this.exited = new Promise((resolve) => {
      const ended = (exit: NodeExit): void => {
        this.#exit ??= exit;
        resolve(this.#exit);
      };
      this.#child.once('exit', (code, signal) => ended(toNodeExit(code, signal)));
      // A process that could not be started emits no exit event.
      this.#child.once('error', () => {
        if (this.#child.pid === undefined) ended({ code: 1, signal: null });
      });
    });
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  get exit(): NodeExit | undefined {
    return this.#exit;
  }

  kill(signal: NodeJS.Signals): void {
    if (this.#exit === undefined) signalChild(this.#child, signal);
  }

  /** Calls back for each message that the node sends with `process.send`. */
  onMessage(callback: () => void): void {
    this.#child.on('message', callback);
  }
}

/** A node with a configuration file and a log file of its own. */
export class NodeProcess extends SpawnedNode {
  readonly layout: NodeLayout;

  /** `overrides` are `key=value` texts for the node's configuration. */
  constructor(
    layout: NodeLayout,
    overrides: readonly string[] = [],
    nodeCount = 1,
    variables?: Readonly<Record<string, string>>,
  ) {
    const settings = overrides.length > 0 ? ['--set', ...overrides] : [];
    super(
      ['start', '--config', layout.configurationPath, ...settings],
      { path: layout.logPath },
      { configuredBytes: readConfiguredMemory(layout, overrides), nodeCount },
      variables,
    );
    this.layout = layout;
  }

  /** Returns why the node ended: the last error that it printed, or its last line, or the usual cause of a signal. */
  exitReason(): { readonly code: ErrorCode; readonly message: string } {
    const lines = readLogTail(this.layout.logPath);
    const signal = this.exit?.signal ?? undefined;
    if (signal !== undefined) return { code: 'INTERNAL', message: causeOfSignal(signal, lines) };
    return findLoggedError(lines) ?? { code: 'INTERNAL', message: lines.at(-1) ?? 'it left no log' };
  }
}

/** Returns the last lines of a node's log. */
export function readLogTail(logPath: string): string[] {
  try {
    const bytes = readFileSync(logPath);
    return bytes
      .subarray(Math.max(0, bytes.length - TAIL_BYTES))
      .toString('utf8')
      .trim()
      .split('\n');
  } catch {
    return [];
  }
}

/** Describes how a node has ended, with the reason from its log. */
export function describeDeath(child: NodeProcess): string {
  const { layout, pid, exit } = child;
  // With exit code 0 the node was asked to stop (SHUTDOWN, SIGTERM), so there is no error to show.
  const stopped = exit?.code === 0;
  const how = `${stopped ? 'stopped' : 'died'}, ${exit === undefined ? 'unknown' : describeExit(exit)}`;
  const reason = stopped ? '' : `: ${child.exitReason().message.replace(/\.$/, '')}`;
  return `node ${layout.id} (pid ${pid}) ${how}${reason}`;
}

/** Finds the last error in the lines of a node's log. */
export function findLoggedError(
  lines: readonly string[],
): { readonly code: ErrorCode; readonly message: string } | undefined {
  const printed = lines.findLast((line) => line.startsWith('quoin: '));
  const [, code = '', message = ''] = /^quoin: ([A-Z_]+): (.*)$/.exec(printed ?? '') ?? [];
  return Object.hasOwn(ERRORS, code) ? { code: code as ErrorCode, message } : undefined;
}

/** Returns the most likely cause of a signal, which the ended process cannot report itself. */
export function causeOfSignal(signal: NodeJS.Signals, lastLines: readonly string[]): string {
  switch (signal) {
    case 'SIGKILL':
      return 'killed from outside; Linux does so when memory runs out (see dmesg)';
    case 'SIGABRT':
    case 'SIGTRAP': {
      if (lastLines.some((line) => line.includes('heap out of memory')))
        return 'its JavaScript heap was full; give it more with NODE_OPTIONS=--max-old-space-size=MB';
      const assertion = lastLines.findLast((line) => /assert/i.test(line));
      if (assertion?.includes('mdb.c') === true)
        return `its data file store/data.mdb is damaged: ${assertion}`;
      return assertion === undefined ? 'aborted by native code; see its log' : `aborted: ${assertion}`;
    }
    case 'SIGBUS':
      return 'its data file could not be read: the disk fails, or the file was cut short';
    case 'SIGSEGV':
      return 'a fault in native code; its data file may be damaged';
    default:
      return 'ended by a signal from outside';
  }
}

export function describeExit(exit: NodeExit): string {
  return exit.signal === null ? `exit code ${exit.code}` : exit.signal;
}
