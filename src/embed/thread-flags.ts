/**
 * The flags and variables of a node's thread: those of the application, without its preloads. A preloaded script would run again in
 * the thread, where its port is taken and its timers keep the thread alive.
 */
import type { WorkerOptions } from 'node:worker_threads';
import { findHeapFlagMb } from '../base/memory/heap.js';
import { systemCode } from '../env/real/disk-errors.js';

/** A flag, and its value if that is an argument of its own. */
type Flag = readonly string[];
type ThreadOptions = Pick<WorkerOptions, 'execArgv' | 'env'>;

const PRELOAD = /^(-r|--(require|import|(experimental-)?loader))$/;
/** Without these files of Yarn, the thread would not find its own code. */
const PLUG_AND_PLAY = /\.pnp\.(c?js|loader\.mjs)$/;
/** These flags describe the application's entry, or name files that may list preloads. */
const APPLICATION_ONLY =
  /^(-e|-p|-pe|--(eval|print|input-type|env-file(-if-exists)?|experimental-(default-type|(default-)?config-file)))$/;
/** V8 applies these to all threads, and the node reads them to size its budget. */
const HEAP_FLAGS = ['max-old-space-size', 'max-semi-space-size'];

/** Splits as Node.js does: at spaces outside double quotes, within which a backslash escapes. */
function splitNodeOptions(text: string): string[] {
  const unquote = (_: string, quoted: string): string => quoted.replace(/\\(.)/gs, '$1');
  const words = text.match(/(?:[^ "]|"(?:\\.|[^"\\])*")+/gs) ?? [];
  return words.map((word) => word.replace(/"((?:\\.|[^"\\])*)"/gs, unquote));
}

function isForThread(flag: Flag): boolean {
  const name = flag[0]!.split('=', 1)[0]!.replaceAll('_', '-');
  return PRELOAD.test(name) ? PLUG_AND_PLAY.test(flag.at(-1)!) : !APPLICATION_ONLY.test(name);
}

/** The flags of NODE_OPTIONS come first, because the command line takes precedence. */
export function listThreadFlags(nodeOptions: string, execArgv: readonly string[]): Flag[] {
  const flags: string[][] = [];
  for (const argument of [...splitNodeOptions(nodeOptions), ...execArgv])
    if (argument.startsWith('-')) flags.push([argument]);
    else flags.at(-1)?.push(argument);
  return flags.filter(isForThread);
}

/**
 * Calls `start` with the options for a thread. Node.js rejects flags that apply to the whole process, such as `--expose-gc`, and
 * only its error says which those are. They are in effect anyway, so they are left out of the next attempt.
 */
export function startWithoutPreloads<Thread>(start: (options: ThreadOptions) => Thread): Thread {
  const heapFlags = HEAP_FLAGS.flatMap((name) => {
    const sizeMb = findHeapFlagMb(name);
    return sizeMb === undefined ? [] : [`--${name}=${sizeMb}`];
  });
  const env = { ...process.env, NODE_OPTIONS: heapFlags.join(' ') };
  for (let flags = listThreadFlags(process.env.NODE_OPTIONS ?? '', process.execArgv); ;) {
    try {
      return start({ execArgv: flags.flat(), env });
    } catch (error) {
      if (systemCode(error) !== 'ERR_WORKER_INVALID_EXEC_ARGV' || flags.length === 0) throw error;
      const named = new Set(String(error).split(/[\s,]+/));
      const others = flags.filter(([name]) => !named.has(name!.split(/[\s,]/, 1)[0]!));
      flags = others.length < flags.length ? others : [];
    }
  }
}
